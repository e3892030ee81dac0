/** How long something took, many times over: plain counters that cost nothing while nobody reads them. */

/** Upper bounds of the buckets, seconds. Those of Docker's metrics, which dashboards name, and one below them. */
export const durationBuckets: readonly number[] = [
  0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

/** What {@link DurationHistogram} counted. */
export interface DurationCounts {
  /** How many fell between each bound and the one before it; last, those above all bounds. */
  readonly counts: readonly number[];
  readonly sumSeconds: number;
}

/** Counts durations since it was made. */
export class DurationHistogram {
  readonly #counts = Array.from({ length: durationBuckets.length + 1 }, () => 0);
  #sumSeconds = 0;

  note(milliseconds: number): void {
    // Times of two clocks may lie: a negative one would make a sum fall that must only rise.
    const seconds = Math.max(0, milliseconds / 1_000);
    const found = durationBuckets.findIndex((bound) => seconds <= bound);
    const bucket = found < 0 ? durationBuckets.length : found;
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + 1;
    this.#sumSeconds += seconds;
  }

  /** A copy of the counts so far. */
  read(): DurationCounts {
    return { counts: [...this.#counts], sumSeconds: this.#sumSeconds };
  }
}
