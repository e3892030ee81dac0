/**
 * The daemon's metrics as a text, for whoever asks.
 *
 * Data owned: the last text. Invariant: whoever asks while it is made, or shortly after, is given the same one, so that
 * many who ask cost no more than one.
 */
import type { Clock } from '../../base/clock.ts';
import { metricsText } from '../../model/metrics-text.ts';
import type { MetricValues } from '../../model/metrics.ts';
import { processMetrics } from './process.ts';

/** A text is given out for this long, milliseconds. */
export const SCRAPE_TTL_MS = 1_000;
/** What does not answer in this time is left out, milliseconds: Prometheus waits for ten seconds. */
export const SCRAPE_PARTS_MS = 3_000;

export class ScrapeCache {
  readonly #clock: Clock;
  readonly #measure: (signal: AbortSignal) => Promise<MetricValues>;
  #text: Promise<Buffer> | null = null;
  /** When the text stops being given out; it is at no time while it is made. */
  #staleAtMs = Number.POSITIVE_INFINITY;

  /** `measure`: what the member of a cluster measures; without what does not answer before the signal aborts. */
  constructor(clock: Clock, measure: (signal: AbortSignal) => Promise<MetricValues>) {
    this.#clock = clock;
    this.#measure = measure;
  }

  read(): Promise<Buffer> {
    if (this.#text === null || this.#clock.monotonicMs() >= this.#staleAtMs) {
      this.#staleAtMs = Number.POSITIVE_INFINITY;
      this.#text = this.#make().finally(() => {
        this.#staleAtMs = this.#clock.monotonicMs() + SCRAPE_TTL_MS;
      });
    }
    return this.#text;
  }

  async #make(): Promise<Buffer> {
    const figures = await this.#measure(AbortSignal.timeout(SCRAPE_PARTS_MS));
    return Buffer.from(metricsText({ ...figures, ...(await processMetrics()) }));
  }
}
