/** Reads that are repeated when what they show has changed. */
import { useEffect, useMemo, useState } from 'preact/hooks';
import { type SwarmdError, toSwarmdError } from '../../../base/errors.ts';
import type { ApiMethod, ApiParams, ApiResult } from '../../../model/api.ts';
import type { AtTime } from '../../../model/history/at-time.ts';
import type { Topic } from '../../../model/summary/api.ts';
import { call } from './client.ts';
import { Store, useStore } from './store.ts';
import { NOTHING_WATCHED, type Watched } from './watch.ts';

/** The pause between two reads of one query, as a multiple of a read's duration, and at least in milliseconds. */
const REST = { factor: 4, leastMs: 250 };

/** The nodes and services of now. The app watches them while someone is signed in. */
export const live: Store<Watched> = new Store(NOTHING_WATCHED);

export interface Query<T> {
  /** Undefined until the first result. It stays while the query is repeated, also if that fails. */
  readonly data: T | undefined;
  readonly error: SwarmdError | null;
}

const PENDING: Query<never> = { data: undefined, error: null };

/** Runs one read at a time. Requests that arrive meanwhile lead to one more. */
class Reader<T> {
  readonly result = new Store<Query<T>>(PENDING);
  readonly stop = new AbortController();
  #next: ((signal: AbortSignal) => Promise<T>) | null = null;
  #isBusy = false;
  #isUrgent = false;
  #endRest = (): void => {};

  /** Skips the pause before the next read, for which a person is waiting. */
  hurry(): void {
    this.#isUrgent = true;
    this.#endRest();
  }

  async request(read: (signal: AbortSignal) => Promise<T>): Promise<void> {
    this.#next = read;
    if (this.#isBusy) return;
    this.#isBusy = true;
    const { signal } = this.stop;
    while (this.#next !== null && !signal.aborted) {
      const next = this.#next;
      this.#next = null;
      this.#isUrgent = false;
      const begunMs = performance.now();
      try {
        this.result.set({ data: await next(signal), error: null });
      } catch (error) {
        this.result.set({ data: this.result.value.data, error: toSwarmdError(error) });
      }
      const restMs = Math.max(REST.leastMs, Math.min(5_000, REST.factor * (performance.now() - begunMs)));
      await this.#rest(restMs);
    }
    this.#isBusy = false;
  }

  #rest(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#endRest = resolve;
      setTimeout(resolve, this.#isUrgent ? 0 : ms);
    });
  }
}

/** A part of the live state. The component renders again only when that part changes. */
function useLive<T extends number>(select: (watched: Watched) => T): T {
  const [, setSeen] = useState(select(live.value));
  useEffect(() => live.subscribe(() => setSeen(select(live.value))));
  return select(live.value);
}

/** A number that changes with the objects of a topic, for the `versions` of a query. */
export function useTopic(topic: Topic): number {
  return useLive(({ changes }) => changes[topic] ?? 0);
}

/**
 * Runs `read`. A new `key` starts over without data; a null key reads nothing. New `versions` and a restored
 * connection repeat the read and keep the data until then. So does a new `choice`, a person's, without a pause.
 */
export function useRead<T>(
  key: string | null,
  read: (signal: AbortSignal) => Promise<T>,
  versions: readonly unknown[] = [],
  choice?: unknown,
): Query<T> {
  const epoch = useLive((watched) => watched.epoch);
  const reader = useMemo(() => new Reader<T>(), [key]);
  useEffect(() => () => reader.stop.abort(), [reader]);
  useEffect(() => reader.hurry(), [reader, choice]);
  useEffect(() => {
    if (key !== null) void reader.request(read);
  }, [reader, epoch, choice, ...versions]);
  return useStore(reader.result);
}

/** How many reads have yet to catch up with the time machine. It says so meanwhile. */
export const readsBehind: Store<number> = new Store(0);

/**
 * {@link useRead} for a moment, or the present. The data of the last moment stays while the next is read, so that the
 * page does not flicker, but never stands in for a moment that cannot be read.
 */
export function useReadAt<T>(
  key: string | null,
  at: number | undefined,
  read: (signal: AbortSignal) => Promise<T>,
  versions: readonly unknown[] = [],
): Query<T> {
  const { data, error } = useRead(key, async (signal) => ({ at, value: await read(signal) }), versions, at);
  const isOther = data?.at !== at;
  const isBehind = key !== null && isOther && error === null;
  useEffect(() => {
    if (!isBehind) return undefined;
    readsBehind.set(readsBehind.value + 1);
    return () => readsBehind.set(readsBehind.value - 1);
  }, [isBehind]);
  const value = isOther && error !== null ? undefined : data?.value;
  return useMemo(() => ({ data: value, error }), [value, error]);
}

/** {@link useReadAt} for one method. Null parameters read nothing. */
export function useQuery<M extends ApiMethod>(
  method: M,
  params: ApiParams<M> | null,
  versions: readonly unknown[] = [],
): Query<ApiResult<M>> {
  const { at, ...others } = (params ?? {}) as AtTime;
  const key = params === null ? null : JSON.stringify([method, others]);
  return useReadAt(key, at, (signal) => call(method, params as ApiParams<M>, { signal }), versions);
}
