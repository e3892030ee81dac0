/**
 * One end of a bidirectional message stream with credit-based flow control.
 *
 * Invariants:
 * - A writer sends only while it has credit, which returns as messages are read. The reader therefore buffers at most
 *   the window plus one message.
 * - Messages arrive in order and exactly once, or the stream fails.
 * - Messages received before the peer ended, failed or disconnected are still delivered.
 */
import { failedPrecondition, SwarmdError, toSwarmdError } from '../base/errors.ts';
import { type Result, refuse } from '../base/result.ts';
import { encodeWithin } from './calls.ts';
import { type EncodedRecord, encodeRecord, type WireError } from './frame.ts';
import { streamMessageOverheadBytes } from './limits.ts';
import { decodeValue, encodeMessage } from './message-pack.ts';
import type { RpcStream } from './types.ts';
import { limitReached, cancelled, fromWireError, toWireError } from './wire-error.ts';

/** What a stream needs from its connection. */
export interface StreamLink {
  readonly windowBytes: number;
  readonly writesWaitingMax: number;
  readonly sendMessageBytesMax: number;
  /** Describes the stream and the peer in error messages. */
  readonly name: string;
  /** Whether the send queue is so full that stream writes must wait. */
  isBusy(): boolean;
  post(record: EncodedRecord): void;
  /** Called once the stream is closed in both directions. */
  onClosed(): void;
  /** Called when the peer violates the protocol. */
  onViolation(what: string): void;
}

interface WaitingWrite {
  readonly record: EncodedRecord;
  readonly cost: number;
  readonly done: (error: SwarmdError | null) => void;
}

interface WaitingRead {
  readonly resolve: (result: IteratorResult<unknown, undefined>) => void;
  readonly reject: (error: SwarmdError) => void;
}

function costOf(valueBytes: number): number {
  return valueBytes + streamMessageOverheadBytes;
}

export class PeerStream implements RpcStream {
  readonly id: number;
  readonly closed: Promise<void>;
  readonly #link: StreamLink;
  #resolveClosed: () => void = () => {};

  #credit: number;
  #writes: WaitingWrite[] = [];
  #closeRecord: 'none' | 'end' | 'finish' = 'none';
  #isCloseRecordSent = false;

  #unread: Uint8Array[] = [];
  #unreturnedBytes = 0;
  #readBytes = 0;
  #reader: WaitingRead | null = null;
  #remoteEnded = false;

  #isClosed = false;
  #failure: SwarmdError | null = null;

  constructor(id: number, link: StreamLink) {
    this.id = id;
    this.#link = link;
    this.#credit = link.windowBytes;
    this.closed = new Promise((resolve) => {
      this.#resolveClosed = resolve;
    });
  }

  async write(message: unknown, signal?: AbortSignal): Promise<void> {
    const { name, writesWaitingMax } = this.#link;
    if (signal?.aborted === true) throw cancelled(signal, `a write to ${name}`);
    if (this.#closeRecord !== 'none' || this.#isClosed) throw this.#notWritable();
    const encoded = this.#encode(message);
    if (!encoded.ok) throw encoded.reason;
    if (this.#writes.length >= writesWaitingMax) {
      throw limitReached(`a write to ${name} was refused`, 'streamWritesWaitingMax', writesWaitingMax);
    }
    await new Promise<void>((resolve, reject) => {
      const onAbort = (): void => {
        this.#writes = this.#writes.filter((waiting) => waiting !== write);
        write.done(cancelled(signal as AbortSignal, `a write to ${name}`));
        this.pump();
      };
      let isWatched = false;
      const write: WaitingWrite = {
        record: encoded.value.record,
        cost: encoded.value.cost,
        done: (error) => {
          if (isWatched) signal?.removeEventListener('abort', onAbort);
          if (error === null) resolve();
          else reject(error);
        },
      };
      this.#writes.push(write);
      this.pump();
      // Most writes are done by now, and a listener would cost more than they did.
      isWatched = this.#writes.at(-1) === write;
      if (isWatched && signal?.aborted === true) onAbort();
      else if (isWatched) signal?.addEventListener('abort', onAbort, { once: true });
    });
  }

  #encode(message: unknown): Result<{ record: EncodedRecord; cost: number }, SwarmdError> {
    const what = `a message on ${this.#link.name}`;
    let value: Uint8Array[];
    try {
      value = encodeMessage(message);
    } catch (cause) {
      return refuse(
        new SwarmdError('INVALID_ARGUMENT', `${what} is not plain data and cannot be sent`, { cause }),
      );
    }
    const encoded = encodeWithin(
      { kind: 'message', id: this.id, value },
      what,
      this.#link.sendMessageBytesMax,
    );
    if (!encoded.ok) return encoded;
    const bytes = value.reduce((sum, piece) => sum + piece.byteLength, 0);
    return { ok: true, value: { record: encoded.value, cost: costOf(bytes) } };
  }

  #notWritable(): SwarmdError {
    if (this.#failure !== null) return this.#failure;
    const who = this.#closeRecord === 'none' ? 'the peer finished it' : 'this side ended it';
    return failedPrecondition(`${this.#link.name} takes no more messages: ${who}`);
  }

  /** Sends waiting writes as far as credit and the send queue allow. Also called when the queue drains. */
  pump(): void {
    while (!this.#isClosed && this.#writes.length > 0 && this.#credit > 0 && !this.#link.isBusy()) {
      const write = this.#writes.shift() as WaitingWrite;
      this.#credit -= write.cost;
      this.#link.post(write.record);
      write.done(null);
    }
    if (this.#isClosed || this.#writes.length > 0 || this.#closeRecord === 'none' || this.#isCloseRecordSent)
      return;
    this.#isCloseRecordSent = true;
    this.#link.post(encodeRecord({ kind: this.#closeRecord, id: this.id }));
    if (this.#closeRecord === 'finish' || this.#remoteEnded) this.#close();
  }

  end(): void {
    if (this.#isClosed || this.#closeRecord !== 'none') return;
    this.#closeRecord = 'end';
    this.pump();
  }

  /** Called when the handler returns: flushes its writes, then closes both directions. */
  finish(): void {
    if (this.#isClosed) return;
    this.#closeRecord = 'finish';
    this.#isCloseRecordSent = false;
    this.pump();
  }

  destroy(error?: SwarmdError): void {
    this.#unread = [];
    if (this.#isClosed) return;
    const failure = error ?? new SwarmdError('CANCELLED', `${this.#link.name} was ended early`);
    this.#link.post(encodeRecord({ kind: 'destroy', id: this.id, error: toWireError(failure) }));
    this.fail(failure);
  }

  /** Called when the handler throws: destroys the stream, discarding unsent and unread messages. */
  destroyWith(error: unknown): void {
    this.destroy(toSwarmdError(error));
  }

  /** Fails the stream locally, without notifying the peer. */
  fail(error: SwarmdError): void {
    if (this.#isClosed) return;
    this.#failure = error;
    this.#close();
  }

  #close(): void {
    this.#isClosed = true;
    this.#remoteEnded = true;
    for (const write of this.#writes.splice(0)) write.done(this.#notWritable());
    this.#wakeReader();
    this.#link.onClosed();
    this.#resolveClosed();
  }

  onMessage(value: Uint8Array): void {
    if (this.#isClosed) return;
    if (this.#remoteEnded) return this.#link.onViolation('a stream message after its end');
    if (this.#unreturnedBytes >= this.#link.windowBytes) {
      return this.#link.onViolation('a stream message without credit');
    }
    this.#unreturnedBytes += costOf(value.byteLength);
    // Copy a small message, so that it does not retain its whole frame while it waits to be read.
    this.#unread.push(value.byteLength * 2 < value.buffer.byteLength ? new Uint8Array(value) : value);
    this.#wakeReader();
  }

  /** The peer half-closed the stream. */
  onEnd(): void {
    if (this.#isClosed) return;
    this.#remoteEnded = true;
    if (this.#isCloseRecordSent) this.#close();
    else this.#wakeReader();
  }

  /** The peer's handler returned. */
  onFinish(): void {
    if (!this.#isClosed) this.#close();
  }

  onDestroy(error: WireError): void {
    this.fail(fromWireError(error));
  }

  /** The peer consumed `bytes` more. */
  onCredit(bytes: number): void {
    if (this.#isClosed) return;
    this.#credit += bytes;
    if (this.#credit > this.#link.windowBytes)
      return this.#link.onViolation('more stream credit than was used');
    this.pump();
  }

  [Symbol.asyncIterator](): AsyncIterator<unknown, undefined> {
    return {
      next: () => this.#next(),
      return: () => {
        this.destroy();
        return Promise.resolve({ done: true, value: undefined });
      },
    };
  }

  #next(): Promise<IteratorResult<unknown, undefined>> {
    if (this.#reader !== null) {
      const message = `${this.#link.name} is already being read; read a stream from one place`;
      return Promise.reject(failedPrecondition(message));
    }
    return new Promise((resolve, reject) => {
      this.#reader = { resolve, reject };
      this.#wakeReader();
    });
  }

  #wakeReader(): void {
    const reader = this.#reader;
    if (reader === null) return;
    const bytes = this.#unread.shift();
    if (bytes !== undefined) {
      this.#reader = null;
      this.#deliver(bytes, reader);
    } else if (this.#failure !== null) {
      this.#reader = null;
      reader.reject(this.#failure);
    } else if (this.#remoteEnded) {
      this.#reader = null;
      reader.resolve({ done: true, value: undefined });
    }
  }

  #deliver(bytes: Uint8Array, reader: WaitingRead): void {
    this.#returnCredit(costOf(bytes.byteLength));
    const decoded = decodeValue(bytes);
    if (decoded.ok) {
      reader.resolve({ done: false, value: decoded.value });
      return;
    }
    this.#link.onViolation(`a stream message with ${decoded.reason}`);
    this.fail(new SwarmdError('CORRUPT', `${this.#link.name} received ${decoded.reason}`));
    reader.reject(
      this.#failure ?? new SwarmdError('CORRUPT', `${this.#link.name} received ${decoded.reason}`),
    );
  }

  /** Returns credit half a window at a time: this needs few records, and the writer never stalls meanwhile. */
  #returnCredit(cost: number): void {
    if (this.#remoteEnded) return;
    this.#readBytes += cost;
    if (this.#readBytes * 2 < this.#link.windowBytes) return;
    this.#link.post(encodeRecord({ kind: 'credit', id: this.id, bytes: this.#readBytes }));
    this.#unreturnedBytes -= this.#readBytes;
    this.#readBytes = 0;
  }
}
