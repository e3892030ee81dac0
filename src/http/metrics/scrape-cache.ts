/**
 * Caches the daemon's metrics text. Scrapes that arrive while it is being built, or shortly after, share the result, so
 * many scrapers cost no more than one.
 */
import type { Clock } from '../../base/clock.ts';
import { metricsText } from '../../model/metrics-text.ts';
import type { MetricValues } from '../../model/metrics.ts';
import { processMetrics } from './process.ts';

/** How long a text is served from the cache. */
export const SCRAPE_TTL_MS = 1_000;
/** Components that do not respond within this time are omitted. Prometheus's default timeout is ten seconds. */
export const SCRAPE_PARTS_MS = 3_000;

export class ScrapeCache {
  readonly #clock: Clock;
  readonly #measure: (signal: AbortSignal) => Promise<MetricValues>;
  #text: Promise<Buffer> | null = null;
  /** When the cached text expires; never while it is being built. */
  #staleAtMs = Number.POSITIVE_INFINITY;

  /** `measure` returns the member's metrics, omitting components that do not respond before the signal aborts. */
  constructor(clock: Clock, measure: (signal: AbortSignal) => Promise<MetricValues>) {
    this.#clock = clock;
    this.#measure = measure;
  }

  read(): Promise<Buffer> {
    if (this.#text === null || this.#clock.monotonicMs() >= this.#staleAtMs) {
      this.#staleAtMs = Number.POSITIVE_INFINITY;
      this.#text = this.#render().finally(() => {
        this.#staleAtMs = this.#clock.monotonicMs() + SCRAPE_TTL_MS;
      });
    }
    return this.#text;
  }

  async #render(): Promise<Buffer> {
    const metrics = await this.#measure(AbortSignal.timeout(SCRAPE_PARTS_MS));
    return Buffer.from(metricsText({ ...metrics, ...(await processMetrics()) }));
  }
}
