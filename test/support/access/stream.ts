/** A client of the API's WebSocket streams that offers its token as a browser does. */
import { on } from 'node:events';
import { type ClientOptions, WebSocket } from 'ws';
import { type ErrorBody, streamProtocols } from '../../../src/http/wire.ts';

export class TestStream {
  readonly socket: WebSocket;
  /** Rejects if the handshake fails. */
  readonly ended: Promise<{ code: number; error: ErrorBody | undefined }>;
  readonly #messages: AsyncIterator<unknown[]>;

  /** Sends nothing if `params` is undefined. */
  constructor(url: string, token: string, params: unknown, options: ClientOptions = {}) {
    const socket = new WebSocket(url, streamProtocols(token), options);
    this.socket = socket;
    this.#messages = on(socket, 'message', { close: ['close'] });
    let error: ErrorBody | undefined;
    socket.on('message', (data: Buffer) => (error = JSON.parse(data.toString()).error));
    if (params !== undefined) socket.on('open', () => this.send(params));
    this.ended = new Promise((resolve, reject) => {
      socket.on('error', reject).on('close', (code) => resolve({ code, error }));
    });
  }

  send(message: unknown): void {
    this.socket.send(JSON.stringify(message));
  }

  /** The next message, which is not acknowledged; undefined after the last. */
  async next(): Promise<Record<string, unknown> | undefined> {
    const { value } = await this.#messages.next();
    return value === undefined ? undefined : JSON.parse(String(value[0]));
  }
}
