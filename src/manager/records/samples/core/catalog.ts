/** The series that the steps describe. Past a limit, the one described longest ago is forgotten first. */
import { type Series, seriesKey } from './step.ts';

/** The most series of each kind. Those that still exist are described again, so it is the ended ones that go. */
export const CATALOG_MAX = 40_000;
/** A description expires with its step, so it is repeated while its series lives. */
const DESCRIBE_AGAIN_MS = 12 * 3_600_000;

export interface Entry {
  readonly key: number;
  readonly series: Series;
  readonly describedMs: number;
}

export class Catalog {
  readonly #entries: Readonly<Record<Series['kind'], Map<string, Entry>>> = {
    node: new Map(),
    service: new Map(),
    task: new Map(),
    route: new Map(),
  };
  /** When the latest of the forgotten series was described. */
  forgottenMs = -Infinity;

  get(kind: Series['kind'], id: string): Entry | undefined {
    return this.#entries[kind].get(id);
  }

  all(kind: Series['kind']): Iterable<Entry> {
    return this.#entries[kind].values();
  }

  /** Whether a step at `atMs` should describe the series. */
  lacks(entry: Entry | undefined, stack: string, atMs: number): boolean {
    if (entry === undefined || entry.series.stack !== stack) return true;
    return Math.abs(atMs - entry.describedMs) > DESCRIBE_AGAIN_MS;
  }

  add(described: readonly Series[], describedMs: number): void {
    for (const series of described) {
      const entries = this.#entries[series.kind];
      const known = entries.get(series.id);
      if (known !== undefined && known.describedMs > describedMs) continue;
      entries.set(series.id, { key: known?.key ?? seriesKey(series.kind, series.id), series, describedMs });
    }
    for (const entries of Object.values(this.#entries)) {
      if (entries.size <= CATALOG_MAX) continue;
      // A tenth goes at once, so that the sorting is rare.
      const oldest = [...entries.values()].sort((a, b) => a.describedMs - b.describedMs);
      for (const { series, describedMs: atMs } of oldest.slice(0, entries.size - CATALOG_MAX * 0.9)) {
        entries.delete(series.id);
        this.forgottenMs = Math.max(this.forgottenMs, atMs);
      }
    }
  }
}
