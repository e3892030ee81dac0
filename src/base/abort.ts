/** Listeners and time limits that end with their scope, so that a long-lived signal does not accumulate them. */
import type { Clock, Timer } from './clock.ts';

/** Calls `listener` when `signal` aborts, or at once if it has. */
export function onAbort(signal: AbortSignal, listener: () => void): Disposable {
  if (signal.aborted) listener();
  else signal.addEventListener('abort', listener, { once: true });
  return { [Symbol.dispose]: () => signal.removeEventListener('abort', listener) };
}

/** After `cancel`, the signal aborts only with its parent; after disposal, never. */
export interface TimeLimit extends Timer, Disposable {
  readonly signal: AbortSignal;
}

/** A signal that aborts with `reason` after `limitMs`, or earlier with `parent`. */
export function timeLimit(
  clock: Pick<Clock, 'setTimer'>,
  limitMs: number,
  reason?: () => Error,
  parent?: AbortSignal,
): TimeLimit {
  const abort = new AbortController();
  const link = parent && onAbort(parent, () => abort.abort(parent.reason));
  const timer = clock.setTimer(limitMs, () => abort.abort(reason?.()));
  return {
    signal: abort.signal,
    cancel: () => timer.cancel(),
    [Symbol.dispose]() {
      timer.cancel();
      link?.[Symbol.dispose]();
    },
  };
}

/** Runs `work`, but rejects with the signal's reason as soon as it aborts, even if the work ignores it. */
export async function abortable<T>(
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  using _listener = onAbort(signal, () => reject(signal.reason));
  Promise.try(work, signal).then(resolve, reject);
  return await promise;
}
