/** A FIFO queue of at most `capacity` items, with one asynchronous consumer. */
export class BoundedQueue<T> {
  readonly #capacity: number;
  #items: T[] = [];
  #closed = false;
  #wake: (() => void) | null = null;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get size(): number {
    return this.#items.length;
  }

  /** Adds an item. Returns false, without adding it, when the queue is full or closed. */
  push(item: T): boolean {
    if (this.#closed || this.#items.length >= this.#capacity) return false;
    this.#items.push(item);
    this.#notify();
    return true;
  }

  /** Rejects further items. Those already queued are still delivered. */
  close(): void {
    this.#closed = true;
    this.#notify();
  }

  /** Takes everything queued, waiting for at least one item; an empty array means closed and drained. */
  async takeAll(signal: AbortSignal): Promise<T[]> {
    while (this.#items.length === 0 && !this.#closed) {
      signal.throwIfAborted();
      await new Promise<void>((resolve) => {
        const done = (): void => {
          signal.removeEventListener('abort', done);
          this.#wake = null;
          resolve();
        };
        this.#wake = done;
        signal.addEventListener('abort', done, { once: true });
      });
    }
    const items = this.#items;
    this.#items = [];
    return items;
  }

  #notify(): void {
    this.#wake?.();
  }
}
