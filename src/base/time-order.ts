/** Merges streams of timed records into one stream in the order of time. */

interface Run {
  readonly records: readonly { readonly atMs: number; readonly line: string }[];
}

export interface TimedSource<R> {
  /** No record is earlier. The source is not opened before the merge has reached this time. */
  readonly fromMs: number;
  open(): AsyncIterable<readonly R[]>;
}

/** A list is yielded when it has this many characters. Runs and records count for more than their lines. */
const WEIGHT = { most: 64 * 1024, run: 256, record: 32 } as const;

class Cursor<R extends Run> {
  readonly #lists: AsyncIterator<readonly R[]>;
  #runs: R[] = [];
  #at = 0;

  constructor(source: TimedSource<R>) {
    this.#lists = source.open()[Symbol.asyncIterator]();
  }

  get isEmpty(): boolean {
    return this.#runs.length === 0;
  }

  /** A run without records is due at once. */
  get nextMs(): number {
    const atMs = this.#runs.at(-1)?.records[this.#at]?.atMs ?? -Infinity;
    return Number.isFinite(atMs) ? atMs : -Infinity;
  }

  /** False at the end of the source. */
  async fill(): Promise<boolean> {
    while (this.isEmpty) {
      const next = await this.#lists.next();
      if (next.done === true) return false;
      this.#runs = next.value.toReversed();
    }
    return true;
  }

  /** The next record, and those after it in its run that are not later than `untilMs`. */
  take(untilMs: number): R {
    const run = this.#runs.at(-1) as R;
    const start = this.#at;
    let end = start + 1;
    while (end < run.records.length && (run.records[end]?.atMs ?? 0) <= untilMs) end++;
    this.#at = end < run.records.length ? end : 0;
    if (this.#at === 0) this.#runs.pop();
    return { ...run, records: run.records.slice(start, end) };
  }

  /** It does not wait: a source that is busy ends with its own signal. */
  close(): void {
    this.#lists.return?.().catch(() => {});
  }
}

/**
 * Splits runs where another source's record lies between two of theirs. The order within a source stays, even if its
 * clock went back. Only one list of each open source is in memory.
 */
export async function* inTimeOrder<R extends Run>(sources: readonly TimedSource<R>[]): AsyncGenerator<R[]> {
  // In both lists, the last is due first.
  const unopened = sources.toSorted((a, b) => b.fromMs - a.fromMs);
  const ready: Cursor<R>[] = [];
  const open = new Set<Cursor<R>>();
  const enqueue = (cursor: Cursor<R>): void => {
    const { nextMs } = cursor;
    ready.splice(ready.findLastIndex((other) => other.nextMs >= nextMs) + 1, 0, cursor);
  };
  const fill = async (cursor: Cursor<R>): Promise<void> => {
    open.add(cursor);
    if (await cursor.fill()) enqueue(cursor);
    else open.delete(cursor);
  };
  const readyMs = (): number => ready.at(-1)?.nextMs ?? Infinity;
  const unopenedMs = (): number => unopened.at(-1)?.fromMs ?? Infinity;
  try {
    while (ready.length + unopened.length > 0) {
      if (unopenedMs() <= readyMs()) {
        const fromMs = unopenedMs();
        const due = unopened.splice(unopened.findLastIndex((one) => one.fromMs > fromMs) + 1);
        await Promise.all(due.map((source) => fill(new Cursor(source))));
        continue;
      }
      const runs: R[] = [];
      let emptied: Cursor<R> | null = null;
      for (let weight = 0; emptied === null && weight < WEIGHT.most && readyMs() < unopenedMs();) {
        const cursor = ready.pop() as Cursor<R>;
        const run = cursor.take(Math.min(readyMs(), unopenedMs()));
        runs.push(run);
        weight += run.records.reduce<number>(
          (sum, { line }) => sum + WEIGHT.record + line.length,
          WEIGHT.run,
        );
        if (cursor.isEmpty) emptied = cursor;
        else enqueue(cursor);
      }
      yield runs;
      if (emptied !== null) await fill(emptied);
    }
  } finally {
    for (const cursor of open) cursor.close();
  }
}
