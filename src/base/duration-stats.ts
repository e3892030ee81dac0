/** Latency histograms for metrics, kept as plain counters. */

/** Upper bounds of the buckets in seconds: those of Docker's metrics, which dashboards expect, plus 1 ms. */
export const durationBuckets: readonly number[] = [
  0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

/** A snapshot of a {@link DurationHistogram}. */
export interface DurationCounts {
  /** Observations per bucket, not cumulative. The last entry counts those above the highest bound. */
  readonly counts: readonly number[];
  readonly sumSeconds: number;
}

export class DurationHistogram {
  readonly #counts = Array.from({ length: durationBuckets.length + 1 }, () => 0);
  #sumSeconds = 0;

  observe(milliseconds: number): void {
    // A difference between two clocks can be negative, and the sum must never decrease.
    const seconds = Math.max(0, milliseconds / 1_000);
    const found = durationBuckets.findIndex((bound) => seconds <= bound);
    const bucket = found < 0 ? durationBuckets.length : found;
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + 1;
    this.#sumSeconds += seconds;
  }

  read(): DurationCounts {
    return { counts: [...this.#counts], sumSeconds: this.#sumSeconds };
  }
}
