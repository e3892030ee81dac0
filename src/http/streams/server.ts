/** Serves the streaming methods as WebSockets. It owns the upgraded sockets, which the HTTP server no longer tracks. */
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { WebSocketServer } from 'ws';
import { joinChannels } from '../../base/channel.ts';
import type { Clock } from '../../base/clock.ts';
import { invalidArgument, SwarmdError, toSwarmdError } from '../../base/errors.ts';
import { tally } from '../../base/tally.ts';
import type { TaskChannel } from '../../model/task-io.ts';
import { CHANNEL_METHOD } from '../socket-channel.ts';
import { LOGS_METHOD, STREAM_PROTOCOL } from '../wire.ts';
import { framesOf } from './frames.ts';
import type { StreamMethod } from './handshake.ts';
import { StreamSocket } from './socket.ts';

/** The largest message from a client, after decompression. */
export const STREAM_MESSAGE_BYTES_MAX = 1024 * 1024;
/** The most open WebSockets of one caller on one listener. */
export const CALLER_STREAMS_MAX = 512;
/** How long a client has to send the parameters. */
export const FIRST_MESSAGE_MS = 10_000;
/** How long a failed stream has to deliver its error. */
const LAST_WORDS_MS = 1_000;

/** The streams of one caller. The parameters have not been validated. */
export interface StreamSource {
  watch(params: unknown, signal: AbortSignal): AsyncIterable<unknown>;
  logs(params: unknown, signal: AbortSignal): AsyncIterable<unknown>;
  channel(params: unknown, signal: AbortSignal): TaskChannel | Promise<TaskChannel>;
}

/** The arguments of the `upgrade` event. */
export interface Upgrade {
  readonly request: IncomingMessage;
  readonly client: Duplex;
  readonly head: Buffer;
}

export interface StreamGrant {
  readonly method: StreamMethod;
  /** Streams are counted by this. */
  readonly caller: string;
  readonly source: StreamSource;
  /** Ends the stream with its reason. */
  readonly lost?: AbortSignal;
}

export class StreamServer {
  readonly #clock: Clock;
  readonly #counts = new Map<string, number>();
  readonly #open = new Map<StreamSocket, Duplex>();
  readonly #server = new WebSocketServer({
    noServer: true,
    clientTracking: false,
    autoPong: false,
    maxPayload: STREAM_MESSAGE_BYTES_MAX,
    // Never the other offer, which would echo the token.
    handleProtocols: (offers) => offers.has(STREAM_PROTOCOL) && STREAM_PROTOCOL,
    // Without a shared context, small messages skip zlib, and one message cannot be guessed from the size of another.
    perMessageDeflate: {
      serverNoContextTakeover: true,
      clientNoContextTakeover: true,
      threshold: 4_096,
      zlibDeflateOptions: { level: 1, memLevel: 6 },
    },
  });

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  serve(upgrade: Upgrade, grant: StreamGrant): void {
    this.#accept(upgrade, (socket) => {
      this.#run(socket, grant).then(
        () => socket.end(),
        (error: unknown) => socket.destroy(toSwarmdError(error)),
      );
    });
  }

  /** Completes the handshake only to send the error, because a browser cannot read the response to a failed one. */
  refuse(upgrade: Upgrade, error: SwarmdError): void {
    this.#accept(upgrade, (socket) => this.#drop(socket, error));
  }

  /** Ends every stream with the error, and accepts no more. */
  close(reason: SwarmdError): void {
    this.#server.close();
    for (const socket of this.#open.keys()) this.#drop(socket, reason);
  }

  #accept({ request, client, head }: Upgrade, then: (socket: StreamSocket) => void): void {
    this.#server.handleUpgrade(request, client, head, (accepted) => {
      const socket = new StreamSocket(accepted, this.#clock);
      this.#open.set(socket, client);
      void socket.closed.then(() => this.#open.delete(socket));
      then(socket);
    });
  }

  #drop(socket: StreamSocket, error: SwarmdError): void {
    socket.destroy(error);
    const timer = this.#clock.setTimer(LAST_WORDS_MS, () => this.#open.get(socket)?.destroy());
    void socket.closed.then(() => timer.cancel());
  }

  async #run(socket: StreamSocket, grant: StreamGrant): Promise<void> {
    const { method, caller, source, lost = new AbortController().signal } = grant;
    lost.throwIfAborted();
    this.#count(caller, socket);
    const ended = new AbortController();
    const onLost = (): void => {
      this.#drop(socket, toSwarmdError(lost.reason));
      ended.abort(lost.reason);
    };
    lost.addEventListener('abort', onLost);
    void socket.closed.then(() => {
      lost.removeEventListener('abort', onLost);
      ended.abort(new SwarmdError('CANCELLED', 'the client went away'));
    });
    const params = await this.#readParams(socket);
    if (method === CHANNEL_METHOD) {
      await joinChannels(framesOf(socket), await source.channel(params, ended.signal));
      return;
    }
    const messages = source[method === LOGS_METHOD ? 'logs' : 'watch'](params, ended.signal);
    socket.read().then(
      () => socket.destroy(invalidArgument(`${method} takes only acknowledgements`)),
      (error: unknown) => socket.destroy(toSwarmdError(error)),
    );
    for await (const message of messages) await socket.write(message);
  }

  #count(caller: string, socket: StreamSocket): void {
    const count = this.#counts.get(caller) ?? 0;
    if (count >= CALLER_STREAMS_MAX) {
      const message = `this caller has ${CALLER_STREAMS_MAX} open streams, which is the limit; close some pages`;
      throw new SwarmdError('RESOURCE_EXHAUSTED', message);
    }
    this.#counts.set(caller, count + 1);
    void socket.closed.then(() => {
      tally(this.#counts, caller, -1);
    });
  }

  async #readParams(socket: StreamSocket): Promise<unknown> {
    const timer = this.#clock.setTimer(FIRST_MESSAGE_MS, () =>
      this.#drop(
        socket,
        new SwarmdError('TIMEOUT', 'the first message, with the parameters, did not arrive'),
      ),
    );
    try {
      return await socket.read();
    } finally {
      timer.cancel();
    }
  }
}
