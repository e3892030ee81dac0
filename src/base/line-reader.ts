/** Splits a stream of bytes into lines without reading ahead, so that a slow reader slows the source. */
export class LineReader {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #held: Buffer = Buffer.alloc(0);

  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#chunks = chunks[Symbol.asyncIterator]();
  }

  /** Null at the end. */
  async line(): Promise<string | null> {
    while (!this.#held.includes('\n')) {
      const next = await this.#chunks.next();
      if (next.done === true) return null;
      this.#held = Buffer.concat([this.#held, next.value]);
    }
    const end = this.#held.indexOf('\n');
    const line = this.#held.toString('utf8', 0, end);
    this.#held = this.#held.subarray(end + 1);
    return line;
  }

  /** The bytes after the last line that was read. */
  async *rest(): AsyncGenerator<Uint8Array> {
    if (this.#held.length > 0) yield this.#held;
    yield* { [Symbol.asyncIterator]: () => this.#chunks };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#chunks.return?.();
  }
}
