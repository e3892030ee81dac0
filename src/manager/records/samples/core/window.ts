/** The steps of a range of time, and the columns that are read from them. */
import { FINE_SPAN_MS, type SampleRange } from '../../../../model/samples/api.ts';
import { type Step, TABLE_WIDTHS, type TableName, type Tier } from './step.ts';
import type { StepStore } from './store.ts';
import { eachRow } from './table.ts';

export interface Window {
  readonly startMs: number;
  readonly stepMs: number;
  /** For each point, the steps that cover it. */
  readonly points: readonly (readonly Step[])[];
}

export function windowOf(store: StepStore, range: SampleRange, nowMs: number): Window {
  const { rangeMs = FINE_SPAN_MS } = range;
  const untilMs = Math.min(range.untilMs ?? nowMs, nowMs);
  // The slack of one step keeps the resolution for a client that names the end by its own clock.
  const found = store.tiers.findIndex(({ spanMs, stepMs }) => untilMs - rangeMs >= nowMs - spanMs - stepMs);
  const tier = found === -1 ? store.tiers.length - 1 : found;
  const { stepMs } = store.tiers[tier] as Tier;
  let endMs = Math.ceil(untilMs / stepMs) * stepMs;
  const count = Math.ceil(rangeMs / stepMs);
  // The present is left out until it has been measured, so that a chart does not end in a gap.
  for (let skipped = 0; skipped < 2 && endMs > nowMs - stepMs; skipped++) {
    if (store.partsOf([tier, endMs - stepMs], 1).flat().length > 0) break;
    endMs -= stepMs;
  }
  const startMs = endMs - count * stepMs;
  return { startMs, stepMs, points: store.partsOf([tier, startMs], count) };
}

/**
 * For each point, the sum of the series with the sorted `keys`: one value for each column of the table, or NaN. Parts
 * of a point are combined as in a rollup.
 */
export function rowsOf({ points }: Window, name: TableName, keys: Float64Array): number[][] {
  const width = TABLE_WIDTHS[name];
  const omitsZeros = name === 'restarts' || name === 'routes';
  const sums = new Float64Array(width);
  return points.map((parts) => {
    const totals = Array<number>(width).fill(NaN);
    const weights = Array<number>(width).fill(0);
    for (const step of parts) {
      const [table, weight] = [step.tables[name], step.weights[name]];
      if (weight === 0) continue;
      let hasRow = false;
      sums.fill(omitsZeros ? 0 : NaN);
      eachRow(table, keys, (_, row) => {
        hasRow = true;
        for (let column = 0; column < width; column++) {
          const [sum, value] = [sums[column] as number, table.values[row * width + column] as number];
          if (omitsZeros) sums[column] = sum + value;
          else if (!Number.isNaN(value)) sums[column] = (sum || 0) + value;
        }
      });
      if (!hasRow && name === 'routes' && step.cut.includes(name)) continue;
      for (let column = 0; column < width; column++) {
        const sum = sums[column] as number;
        if (!Number.isNaN(sum))
          totals[column] = (totals[column] || 0) + sum * (name === 'restarts' ? 1 : weight);
        if (!Number.isNaN(sum) || !hasRow) weights[column] = (weights[column] as number) + weight;
      }
    }
    return name === 'restarts' ? totals : totals.map((total, column) => total / (weights[column] as number));
  });
}

/** For each of the sorted keys, the sum of one column over the window; NaN for a series without a row in it. */
export function scoresOf(
  { points }: Window,
  name: TableName,
  keys: Float64Array,
  column: number,
): Float64Array {
  const scores = new Float64Array(keys.length).fill(NaN);
  const width = TABLE_WIDTHS[name];
  for (const { tables, weights } of points.flat()) {
    const [{ values }, weight] = [tables[name], weights[name]];
    eachRow(tables[name], keys, (index, row) => {
      scores[index] = (scores[index] || 0) + (values[row * width + column] || 0) * weight;
    });
    eachRow(tables.restarts, keys, (index) => {
      scores[index] ||= 0;
    });
  }
  return scores;
}
