/**
 * Single-flight: tasks that need the same image or download share one fetch.
 *
 * A fetch is aborted when its last waiter leaves. Each waiter gets the latest progress on joining, and every update.
 */
import { SwarmdError } from '../../base/errors.ts';

/** Receives a progress message. */
export type OnProgress = (text: string) => void;

interface Fetch<T> {
  readonly done: Promise<T>;
  readonly abort: AbortController;
  readonly listeners: Set<OnProgress>;
  lastProgress: string;
}

export class SingleFlight<T> {
  readonly #fetches = new Map<string, Fetch<T>>();

  /** Joins the fetch in flight for `key`, or starts one. `fetch` must stop when `abort` fires. */
  async join(
    key: string,
    fetch: (abort: AbortController, report: OnProgress) => Promise<T>,
    signal: AbortSignal,
    onProgress: OnProgress = () => {},
  ): Promise<T> {
    signal.throwIfAborted();
    const shared = this.#fetches.get(key) ?? this.#begin(key, fetch);
    // Wrap it, so that callers that pass the same function are counted separately.
    const listener: OnProgress = (text) => onProgress(text);
    shared.listeners.add(listener);
    if (shared.lastProgress !== '') onProgress(shared.lastProgress);
    const { promise, reject } = Promise.withResolvers<never>();
    const onAbort = (): void => reject(signal.reason as Error);
    signal.addEventListener('abort', onAbort, { once: true });
    try {
      return await Promise.race([shared.done, promise]);
    } finally {
      signal.removeEventListener('abort', onAbort);
      shared.listeners.delete(listener);
      if (shared.listeners.size === 0) {
        // Later callers must start a new fetch.
        if (this.#fetches.get(key) === shared) this.#fetches.delete(key);
        shared.abort.abort(new SwarmdError('CANCELLED', 'all waiting tasks were cancelled'));
      }
    }
  }

  #begin(key: string, fetch: (abort: AbortController, report: OnProgress) => Promise<T>): Fetch<T> {
    const abort = new AbortController();
    const listeners = new Set<OnProgress>();
    const report = (text: string): void => {
      shared.lastProgress = text;
      for (const listener of listeners) listener(text);
    };
    // Start in a microtask, so that the first waiter is registered before any progress.
    const done = Promise.resolve()
      .then(() => fetch(abort, report))
      .finally(() => {
        if (this.#fetches.get(key) === shared) this.#fetches.delete(key);
      });
    done.catch(() => {});
    const shared: Fetch<T> = { done, abort, listeners, lastProgress: '' };
    this.#fetches.set(key, shared);
    return shared;
  }
}
