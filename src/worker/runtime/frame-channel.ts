/**
 * Adapts a transport (a socket, a process, an archive stream) to a task channel.
 *
 * The transport is released exactly once, when its output ends or the channel is destroyed. Later writes are rejected.
 */
import type { Writable } from 'node:stream';
import { invalidArgument, SwarmdError, toSwarmdError } from '../../base/errors.ts';
import type { ChannelFrame, TaskChannel } from '../../model/task-io.ts';

/** The transport underneath a channel. */
export interface FrameTransport {
  /** The frames from the task. The channel closes when they end. */
  frames(): AsyncIterable<ChannelFrame>;
  /** Sends a frame from the client to the task. */
  write(frame: ChannelFrame): Promise<void>;
  /** The client has half-closed the channel. */
  end(): void;
  /** Frees all resources. `finished` is true if the task's side ended by itself. */
  release(finished: boolean): void;
}

export class FrameChannel implements TaskChannel {
  readonly closed: Promise<void>;
  readonly #transport: FrameTransport;
  #resolveClosed: () => void = () => {};
  #isClosed = false;
  #failure: SwarmdError | null = null;

  constructor(transport: FrameTransport) {
    this.#transport = transport;
    this.closed = new Promise((resolve) => {
      this.#resolveClosed = resolve;
    });
  }

  async write(frame: ChannelFrame): Promise<void> {
    if (this.#isClosed)
      throw this.#failure ?? new SwarmdError('CANCELLED', 'the channel to the task is closed');
    await this.#transport.write(frame);
  }

  end(): void {
    if (!this.#isClosed) this.#transport.end();
  }

  destroy(error?: SwarmdError): void {
    this.#finish(error ?? new SwarmdError('CANCELLED', 'the channel to the task was closed'), false);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<ChannelFrame, undefined> {
    try {
      for await (const frame of this.#transport.frames()) yield frame;
      if (this.#failure === null) this.#finish(null, true);
    } catch (error) {
      this.#finish(toSwarmdError(error, 'RUNTIME'), false);
    } finally {
      // Destroy the channel if the reader stops early.
      this.destroy();
    }
    if (this.#failure !== null) throw this.#failure;
    return undefined;
  }

  #finish(failure: SwarmdError | null, finished: boolean): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#failure = failure;
    this.#transport.release(finished);
    this.#resolveClosed();
  }
}

/** Writes bytes, and resolves once they are flushed and the buffer may be reused. */
export function writeBytes(to: Writable, bytes: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    to.write(bytes, (error) => {
      if (error === null || error === undefined) resolve();
      else reject(new SwarmdError('UNAVAILABLE', `the task takes no more input: ${error.message}`));
    });
  });
}

/** The error for a frame kind that this channel does not support. */
export function unexpectedFrame(frame: ChannelFrame, what: string): SwarmdError {
  return invalidArgument(`${what} does not accept "${frame.kind}" frames`);
}
