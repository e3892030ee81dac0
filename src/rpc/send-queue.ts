/**
 * The send queue of one connection: batches records into frames and tracks the unsent bytes.
 *
 * Records are sent in order. Those queued in one event-loop iteration are flushed at its end, or earlier when a batch
 * is full. Only a frame with a single record can exceed the batch size.
 */
import { BufferPool } from '../base/buffer-pool.ts';
import { type EncodedRecord, joinRecords, recordHeadBytes } from './frame.ts';
import { batchBytes, defaultLimits } from './limits.ts';

/** Writes a frame to the socket; `done` is called once it has left the socket's buffer. */
export type SendFrame = (frame: Buffer, done: () => void) => void;

/** For the messages of file transfers, which nearly fill a stream's window. */
const largeFrames = new BufferPool(defaultLimits.streamWindowBytes);

export class SendQueue {
  readonly #sendFrame: SendFrame;
  readonly #onProgress: () => void;
  #records: EncodedRecord[] = [];
  #queuedBytes = 0;
  #heldBytes = 0;
  #immediate: NodeJS.Immediate | null = null;
  #stopped = false;

  /** `onProgress` is called whenever the socket has written a frame. */
  constructor(sendFrame: SendFrame, onProgress: () => void) {
    this.#sendFrame = sendFrame;
    this.#onProgress = onProgress;
  }

  /** Bytes in this queue plus those buffered by the socket. */
  get unsentBytes(): number {
    return this.#queuedBytes + this.#heldBytes;
  }

  /** Queues a record. Its bytes must not change until they are sent. */
  post(record: EncodedRecord): void {
    if (this.#stopped) return;
    const bytes = recordHeadBytes + record.bytes;
    if (this.#records.length > 0 && this.#queuedBytes + bytes > batchBytes) this.flush();
    this.#records.push(record);
    this.#queuedBytes += bytes;
    if (this.#queuedBytes >= batchBytes) this.flush();
    else this.#immediate ??= setImmediate(() => this.flush());
  }

  /** Sends what is queued now. */
  flush(): void {
    if (this.#immediate !== null) clearImmediate(this.#immediate);
    this.#immediate = null;
    if (this.#records.length === 0) return;
    const share = this.#queuedBytes / largeFrames.bufferBytes;
    const loan = share > 0.5 && share <= 1 ? largeFrames.borrow() : null;
    const frame = joinRecords(this.#records, loan?.bytes);
    this.#records = [];
    this.#queuedBytes = 0;
    this.#heldBytes += frame.byteLength;
    this.#sendFrame(frame, () => {
      loan?.[Symbol.dispose]();
      this.#heldBytes -= frame.byteLength;
      this.#onProgress();
    });
  }

  /** Discards queued records and ignores further ones. */
  stop(): void {
    this.#stopped = true;
    if (this.#immediate !== null) clearImmediate(this.#immediate);
    this.#immediate = null;
    this.#records = [];
    this.#queuedBytes = 0;
  }
}
