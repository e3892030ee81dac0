/**
 * Reusable buffers for bulk transfers. With a new buffer for each chunk, V8 marks the whole heap every few dozen
 * megabytes.
 */

/** A borrowed buffer. Nothing may use `bytes` after the loan is disposed of. */
export interface Loan extends Disposable {
  readonly bytes: Buffer;
}

export class BufferPool {
  readonly bufferBytes: number;
  /** Weak, so that an idle process keeps none. */
  readonly #spare: WeakRef<ArrayBufferLike>[] = [];
  #lent = 0;

  constructor(bufferBytes: number) {
    this.bufferBytes = bufferBytes;
  }

  /** The number of buffers in use. */
  get lent(): number {
    return this.#lent;
  }

  borrow(): Loan {
    let spare: ArrayBufferLike | undefined;
    while (spare === undefined && this.#spare.length > 0) spare = this.#spare.pop()?.deref();
    const bytes = Buffer.from(spare ?? new ArrayBuffer(this.bufferBytes));
    this.#lent += 1;
    return {
      bytes,
      [Symbol.dispose]: () => {
        this.#lent -= 1;
        this.#spare.push(new WeakRef(bytes.buffer));
      },
    };
  }
}
