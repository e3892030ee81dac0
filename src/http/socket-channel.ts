/**
 * A channel to a task over an upgraded HTTP connection: `POST /swarmd/v1/task.channel`, `Upgrade: swarmd-channel`.
 *
 * Each message is `u8 kind | u32 length | body`. The client first sends `open` with the channel's purpose. Then both
 * sides send frames until each has sent `end`, or one has sent an error. A lost connection is always an error, never a
 * clean end.
 */
import type { Duplex } from 'node:stream';
import { escapeValue } from '../base/control-characters.ts';
import { errorMessage, invalidArgument, isErrorCode, SwarmdError } from '../base/errors.ts';
import { type ChannelFrame, isChannelFrame, type TaskChannel } from '../model/task-io.ts';

/** The method name for opening a channel. */
export const CHANNEL_METHOD = 'task.channel';
/** Value of the Upgrade header. */
export const CHANNEL_PROTOCOL = 'swarmd-channel';

const HEAD_BYTES = 5;
/** The largest message body. Senders split data into smaller frames. */
const BODY_BYTES_MAX = 8 * 1024 * 1024;

const kinds = { open: 0, data: 1, stderr: 2, control: 3, end: 4, error: 5 } as const;
type Kind = keyof typeof kinds;
const kindNames = Object.keys(kinds) as readonly Kind[];

/** One message as it crosses the socket. */
export interface SocketMessage {
  readonly kind: Kind;
  readonly body: Buffer;
}

/**
 * Parses the complete messages at the start of `buffer` and returns the `rest`. Throws CORRUPT on an invalid header.
 */
export function takeMessages(buffer: Buffer): { readonly messages: SocketMessage[]; readonly rest: Buffer } {
  const messages: SocketMessage[] = [];
  let at = 0;
  while (buffer.length - at >= HEAD_BYTES) {
    const kind = kindNames[buffer[at] as number];
    const length = buffer.readUInt32BE(at + 1);
    if (kind === undefined || length > BODY_BYTES_MAX) {
      throw new SwarmdError('CORRUPT', 'invalid channel message; the peer may be of another version');
    }
    const end = at + HEAD_BYTES + length;
    if (end > buffer.length) break;
    messages.push({ kind, body: buffer.subarray(at + HEAD_BYTES, end) });
    at = end;
  }
  return { messages, rest: buffer.subarray(at) };
}

/** Encodes a message with its header. */
export function encodeMessage(kind: Kind, body: Uint8Array): Buffer {
  const message = Buffer.allocUnsafe(HEAD_BYTES + body.byteLength);
  message[0] = kinds[kind];
  message.writeUInt32BE(body.byteLength, 1);
  message.set(body, HEAD_BYTES);
  return message;
}

function json(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value), 'utf8');
}

function encodeFrame(frame: ChannelFrame): Buffer {
  if (frame.kind === 'data') return encodeMessage(frame.stream ?? 'data', frame.bytes);
  return encodeMessage('control', json(frame));
}

/**
 * Parses a received error. A daemon's own message is one line, so any control characters come from user input and are
 * escaped.
 */
export function errorFrom(value: unknown): SwarmdError {
  const { code, message, details } = (value ?? {}) as {
    code?: unknown;
    message?: unknown;
    details?: unknown;
  };
  if (!isErrorCode(code) || typeof message !== 'string')
    return new SwarmdError('INTERNAL', 'the daemon sent a malformed error');
  const known = (details ?? {}) as Record<string, unknown>;
  // Only a list of problems has lines of its own.
  const lines = typeof known['problems'] === 'number' ? message.split('\n  ') : [message];
  return new SwarmdError(code, lines.map(escapeValue).join('\n  '), { details: known });
}

/** One end of a channel on a socket. Owns the socket. */
export class SocketChannel implements TaskChannel {
  readonly closed: Promise<void>;
  readonly #socket: Duplex;
  readonly #messages: AsyncGenerator<SocketMessage, undefined>;
  #ended = false;

  /** `head` is the data already read from the socket. */
  constructor(socket: Duplex, head: Buffer) {
    this.#socket = socket;
    if (head.length > 0) socket.unshift(head);
    socket.on('error', () => {});
    this.closed = new Promise((resolve) => {
      if (socket.destroyed) resolve();
      else socket.once('close', resolve);
    });
    this.#messages = readMessages(socket);
  }

  /** Sends the client's first message. */
  async sendRequest(request: unknown): Promise<void> {
    await this.#send(encodeMessage('open', json(request)));
  }

  /** Waits for the client's first message. */
  async readRequest(): Promise<unknown> {
    const { value } = await this.#messages.next();
    if (value?.kind === 'open') return parseJson(value.body);
    throw invalidArgument('the first message of a channel must be its request');
  }

  async write(frame: ChannelFrame): Promise<void> {
    if (this.#ended) throw new SwarmdError('CANCELLED', 'the channel is closed for writing');
    await this.#send(encodeFrame(frame));
  }

  end(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#send(encodeMessage('end', Buffer.alloc(0))).catch(() => {});
  }

  /** Closes gracefully: pending writes are delivered and further input is discarded. */
  finish(): void {
    this.end();
    this.#socket.end();
    void this.#discard();
  }

  /** Drains the socket until the peer closes it; unread input would keep it open. */
  async #discard(): Promise<void> {
    try {
      while ((await this.#messages.next()).done !== true);
    } catch {
      // The connection was lost, which also ends the drain.
    }
    this.#socket.destroy();
  }

  destroy(error?: SwarmdError): void {
    if (error === undefined || this.#ended || this.#socket.destroyed) {
      this.#socket.destroy();
      return;
    }
    this.#ended = true;
    const { code, message, details } = error;
    this.#socket.end(encodeMessage('error', json({ code, message, details })));
    // Drain instead of closing, or a peer that is still writing would get a reset before it reads the error.
    void this.#discard();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<ChannelFrame, undefined> {
    for (;;) {
      const { value: message } = await this.#messages.next();
      switch (message?.kind) {
        case 'data':
          yield { kind: 'data', bytes: message.body };
          break;
        case 'stderr':
          yield { kind: 'data', stream: 'stderr', bytes: message.body };
          break;
        case 'control': {
          const frame = parseJson(message.body);
          if (!isChannelFrame(frame)) throw invalidArgument('invalid channel frame');
          yield frame;
          break;
        }
        case 'end':
          return undefined;
        case 'error':
          throw errorFrom(parseJson(message.body));
        default:
          throw new SwarmdError('UNAVAILABLE', 'the connection to the task was lost');
      }
    }
  }

  #send(message: Buffer): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#socket.write(message, (error) => {
        if (error === null || error === undefined) resolve();
        else reject(new SwarmdError('UNAVAILABLE', `the connection was lost: ${error.message}`));
      });
    });
  }
}

function parseJson(body: Buffer): unknown {
  try {
    return JSON.parse(body.toString('utf8'));
  } catch (cause) {
    throw new SwarmdError('INVALID_ARGUMENT', 'invalid JSON in a channel message', { cause });
  }
}

async function* readMessages(socket: Duplex): AsyncGenerator<SocketMessage, undefined> {
  let pending: Buffer = Buffer.alloc(0);
  try {
    // The socket stays open for the other direction.
    for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
      const bytes = chunk as Buffer;
      const { messages, rest } = takeMessages(pending.length === 0 ? bytes : Buffer.concat([pending, bytes]));
      pending = rest;
      yield* messages;
    }
  } catch (error) {
    if (error instanceof SwarmdError) throw error;
    throw new SwarmdError('UNAVAILABLE', `the connection was lost: ${errorMessage(error)}`, {
      cause: error,
    });
  }
  return undefined;
}
