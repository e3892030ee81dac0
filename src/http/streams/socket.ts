/** The server's end of one WebSocket stream: JSON messages with back-pressure in both directions (wire.ts). */
import type { WebSocket } from 'ws';
import type { Channel } from '../../base/channel.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';
import { type ErrorBody, STREAM_ACK, STREAM_ACK_MESSAGES, STREAM_WINDOW } from '../wire.ts';
import { jsonOnce } from '../json-once.ts';

/** A client that sends nothing for this long gets a ping, and is dropped if it does not answer in as long again. */
export const PING_MS = 25_000;
/** Reading pauses at this many messages that have not been processed. */
const QUEUED_MAX = 4;
const CLOSE_NORMAL = 1000;
/** In the range for applications. The last message has the reason. */
const CLOSE_FAILED = 4000;

export class StreamSocket implements Channel<unknown, unknown> {
  readonly closed: Promise<void>;
  readonly #socket: WebSocket;
  readonly #clock: Clock;
  readonly #received: string[] = [];
  #change = Promise.withResolvers<void>();
  #unacknowledged = 0;
  #hasAnswered = true;
  #ping: Timer;
  #isPongUnsent = false;

  constructor(socket: WebSocket, clock: Clock) {
    this.#socket = socket;
    this.#clock = clock;
    this.#ping = clock.setTimer(PING_MS, () => this.#checkAlive());
    // A close follows every error.
    socket.on('error', () => {});
    socket.on('pong', () => (this.#hasAnswered = true));
    socket.on('ping', (data) => this.#answerPing(data));
    socket.on('message', (data) => this.#receive((data as Buffer).toString('utf8')));
    this.closed = new Promise((resolve) => {
      socket.once('close', () => {
        this.#ping.cancel();
        this.#notify();
        resolve();
      });
    });
  }

  /** The next message. Throws if it is not JSON, or the stream has closed. */
  async read(): Promise<unknown> {
    while (this.#received.length === 0 && this.#isOpen) await this.#change.promise;
    const text = this.#received.shift();
    if (text === undefined) throw gone();
    if (this.#received.length === 0) this.#socket.resume();
    try {
      return JSON.parse(text);
    } catch (cause) {
      throw new SwarmdError('INVALID_ARGUMENT', 'every message of a stream must be JSON', { cause });
    }
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<unknown, undefined> {
    for (;;) yield await this.read();
  }

  async write(message: unknown): Promise<void> {
    // Acknowledgements are not read during a pause. Waiting for them would deadlock a command that echoes its input.
    while (this.#unacknowledged >= STREAM_WINDOW && this.#isOpen && !this.#socket.isPaused)
      await this.#change.promise;
    if (!this.#isOpen) throw gone();
    this.#unacknowledged++;
    await new Promise<void>((resolve, reject) => {
      this.#socket.send(jsonOnce(message), (error) => (error ? reject(gone()) : resolve()));
    });
  }

  end(): void {
    this.#close(CLOSE_NORMAL);
  }

  destroy({ code, message, details }: SwarmdError = gone()): void {
    const error: ErrorBody = { code, message, details };
    if (this.#isOpen) this.#socket.send(JSON.stringify({ error }));
    this.#close(CLOSE_FAILED);
  }

  get #isOpen(): boolean {
    return this.#socket.readyState === this.#socket.OPEN;
  }

  #close(code: number): void {
    if (!this.#isOpen) return;
    this.#received.length = 0;
    this.#socket.close(code);
    // The client's closing frame may be behind unread messages.
    this.#socket.resume();
    this.#notify();
  }

  #receive(text: string): void {
    if (!this.#isOpen) return;
    this.#hasAnswered = true;
    if (text === STREAM_ACK) this.#unacknowledged = Math.max(0, this.#unacknowledged - STREAM_ACK_MESSAGES);
    else if (this.#received.push(text) >= QUEUED_MAX) this.#socket.pause();
    this.#notify();
  }

  /** One at a time: they would pile up for a client that pings and does not read. */
  #answerPing(data: Buffer): void {
    if (this.#isPongUnsent || !this.#isOpen) return;
    this.#isPongUnsent = true;
    this.#socket.pong(data, false, () => (this.#isPongUnsent = false));
  }

  #checkAlive(): void {
    if (!this.#hasAnswered && !this.#socket.isPaused) {
      this.#socket.terminate();
      return;
    }
    this.#hasAnswered = false;
    this.#socket.ping();
    this.#ping = this.#clock.setTimer(PING_MS, () => this.#checkAlive());
  }

  #notify(): void {
    this.#change.resolve();
    this.#change = Promise.withResolvers();
  }
}

function gone(): SwarmdError {
  return new SwarmdError('CANCELLED', 'the client went away');
}
