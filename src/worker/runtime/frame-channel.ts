/**
 * A channel to a task over whatever carries it: a socket, a process, an archive on its way.
 *
 * Invariants: what is under it is let go of exactly once, when both directions are over or the channel is destroyed;
 * after that writes are refused.
 */
import type { Writable } from 'node:stream';
import { SwarmdError, toSwarmdError } from '../../base/errors.ts';
import type { ChannelFrame, TaskChannel } from '../../model/task-io.ts';

/** What a channel is made of. */
export interface FrameCarrier {
  /** Everything the task's side says. The channel is over when it ends. */
  frames(): AsyncIterable<ChannelFrame>;
  /** Takes a frame of the caller. */
  write(frame: ChannelFrame): Promise<void>;
  /** The caller writes no more. */
  end(): void;
  /** Lets go of everything; `finished` when the task's side had ended by itself. */
  release(finished: boolean): void;
}

/** A channel over `carrier`. */
export class FrameChannel implements TaskChannel {
  readonly closed: Promise<void>;
  readonly #carrier: FrameCarrier;
  #resolveClosed: () => void = () => {};
  #over = false;
  #failure: SwarmdError | null = null;

  constructor(carrier: FrameCarrier) {
    this.#carrier = carrier;
    this.closed = new Promise((resolve) => {
      this.#resolveClosed = resolve;
    });
  }

  async write(frame: ChannelFrame): Promise<void> {
    if (this.#over) throw this.#failure ?? new SwarmdError('CANCELLED', 'the channel to the task is over');
    await this.#carrier.write(frame);
  }

  end(): void {
    if (!this.#over) this.#carrier.end();
  }

  destroy(error?: SwarmdError): void {
    this.#finish(error ?? new SwarmdError('CANCELLED', 'the channel to the task was closed'), false);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<ChannelFrame, undefined> {
    try {
      for await (const frame of this.#carrier.frames()) yield frame;
      if (this.#failure === null) this.#finish(null, true);
    } catch (error) {
      this.#finish(toSwarmdError(error, 'RUNTIME'), false);
    } finally {
      // A reader that leaves early ends it.
      this.destroy();
    }
    if (this.#failure !== null) throw this.#failure;
    return undefined;
  }

  #finish(failure: SwarmdError | null, finished: boolean): void {
    if (this.#over) return;
    this.#over = true;
    this.#failure = failure;
    this.#carrier.release(finished);
    this.#resolveClosed();
  }
}

/** Writes bytes and resolves once they are on their way: they may be changed then. */
export function writeBytes(to: Writable, bytes: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    to.write(bytes, (error) => {
      if (error === null || error === undefined) resolve();
      else reject(new SwarmdError('UNAVAILABLE', `the task takes no more input: ${error.message}`));
    });
  });
}

/** Refuses a frame that makes no sense where it came. */
export function unexpectedFrame(frame: ChannelFrame, what: string): SwarmdError {
  return new SwarmdError('INVALID_ARGUMENT', `${what} takes no "${frame.kind}"`);
}
