/**
 * What several tasks of a node wait for is fetched once: an image, a download.
 *
 * Invariants: one fetch a key at a time; it ends with the last task that waits for it; each hears how far it is, at once
 * when it comes and then as the fetch tells.
 */
import { SwarmdError } from '../../base/errors.ts';

/** Hears how far a fetch is, in words. */
export type OnProgress = (text: string) => void;

interface Fetch<T> {
  readonly done: Promise<T>;
  readonly abort: AbortController;
  readonly listeners: Set<OnProgress>;
  told: string;
}

export class SingleFlight<T> {
  readonly #fetches = new Map<string, Fetch<T>>();

  /** The outcome of the fetch under way for `key`, or of one begun now. `fetch` must end when `abort` does. */
  async join(
    key: string,
    fetch: (abort: AbortController, tell: OnProgress) => Promise<T>,
    signal: AbortSignal,
    onProgress: OnProgress = () => {},
  ): Promise<T> {
    signal.throwIfAborted();
    const shared = this.#fetches.get(key) ?? this.#begin(key, fetch);
    // Callers may share a function: each has a place of its own.
    const listener: OnProgress = (text) => onProgress(text);
    shared.listeners.add(listener);
    if (shared.told !== '') onProgress(shared.told);
    const { promise, reject } = Promise.withResolvers<never>();
    const onAbort = (): void => reject(signal.reason as Error);
    signal.addEventListener('abort', onAbort, { once: true });
    try {
      return await Promise.race([shared.done, promise]);
    } finally {
      signal.removeEventListener('abort', onAbort);
      shared.listeners.delete(listener);
      if (shared.listeners.size === 0) {
        // Who comes now begins anew.
        if (this.#fetches.get(key) === shared) this.#fetches.delete(key);
        shared.abort.abort(new SwarmdError('CANCELLED', 'nobody waits for it any more'));
      }
    }
  }

  #begin(key: string, fetch: (abort: AbortController, tell: OnProgress) => Promise<T>): Fetch<T> {
    const abort = new AbortController();
    const listeners = new Set<OnProgress>();
    const tell = (text: string): void => {
      shared.told = text;
      for (const listener of listeners) listener(text);
    };
    // Begun a moment later, so that the first to wait hears all of it.
    const done = Promise.resolve()
      .then(() => fetch(abort, tell))
      .finally(() => {
        if (this.#fetches.get(key) === shared) this.#fetches.delete(key);
      });
    done.catch(() => {});
    const shared: Fetch<T> = { done, abort, listeners, told: '' };
    this.#fetches.set(key, shared);
    return shared;
  }
}
