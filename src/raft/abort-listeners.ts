/**
 * Shares one abort listener among all callers waiting on the same signal, because adding a listener to an EventTarget
 * takes time linear in the listeners it already has.
 */

/** Calls `onAbort` for each item registered with a signal when that signal aborts. */
export class AbortListeners<T extends object> {
  readonly #onAbort: (item: T, reason: unknown) => void;
  readonly #watched = new Map<AbortSignal, { readonly items: Set<T>; readonly stop: () => void }>();

  constructor(onAbort: (item: T, reason: unknown) => void) {
    this.#onAbort = onAbort;
  }

  /** Registers `item` with `signal`, which must not be aborted yet. */
  add(signal: AbortSignal, item: T): void {
    const watched = this.#watched.get(signal);
    if (watched !== undefined) {
      watched.items.add(item);
      return;
    }
    const items = new Set([item]);
    const onAbort = (): void => {
      this.#watched.delete(signal);
      for (const each of items) this.#onAbort(each, signal.reason);
    };
    signal.addEventListener('abort', onAbort, { once: true });
    this.#watched.set(signal, { items, stop: () => signal.removeEventListener('abort', onAbort) });
  }

  remove(signal: AbortSignal, item: T): void {
    const watched = this.#watched.get(signal);
    if (watched === undefined || !watched.items.delete(item) || watched.items.size > 0) return;
    watched.stop();
    this.#watched.delete(signal);
  }
}
