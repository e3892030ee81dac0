/** What a chart shows, and how its values are written. */
import type { Column, DeploymentMark, SampleFrame } from '../../../../model/samples/api.ts';
import { bytesText, numberText } from '../../ui/format.ts';

export type Unit = 'cpu' | 'bytes' | 'bytes/s' | 'count' | 'requests/s' | 'ms';

export interface Series {
  readonly name: string;
  readonly values: Column;
  /** The name of a design token, such as `series-1`. */
  readonly color: string;
  readonly shape: 'line' | 'area' | 'bars';
}

/** A value to compare with, drawn as a horizontal line. */
export interface Level {
  readonly name: 'Limit' | 'Reserved' | 'Capacity';
  readonly value: number;
}

export interface ChartSpec {
  readonly title: string;
  readonly unit: Unit;
  readonly series: readonly Series[];
  readonly levels: readonly Level[];
  /** What to say if it has no value. */
  readonly empty: string;
}

/** CPU is in percent of one core, as `swarmd stats` and `top` have it. */
export function valueText(unit: Unit, value: number | null | undefined): string {
  if (value === null || value === undefined) return '–';
  const texts: Record<Unit, () => string> = {
    cpu: () => `${numberText(Math.round(value * 1e4) / 1e2)}%`,
    bytes: () => bytesText(value),
    'bytes/s': () => `${bytesText(value)}/s`,
    count: () => numberText(value),
    'requests/s': () => `${numberText(value)}/s`,
    ms: () => (value >= 1_000 ? `${numberText(value / 1_000)} s` : `${numberText(value)} ms`),
  };
  return texts[unit]();
}

export function measured(values: Column): number[] {
  return values.filter((value) => value !== null);
}

/** The least height of an axis, so that noise does not fill a chart. */
const LEAST: Readonly<Record<Unit, number>> = {
  cpu: 0.01,
  bytes: 1024,
  'bytes/s': 100,
  count: 2,
  'requests/s': 0.1,
  ms: 1,
};
/** A level further above the peak than this factor would flatten the lines. The legend still has it. */
const LEVEL_REACH = { Limit: 20, Reserved: 4, Capacity: 4 } as const;

/** The ticks of the value axis: from zero, in round steps, beyond the peak and the levels within reach. */
export function ticksOf({ unit, series, levels }: ChartSpec): number[] {
  const peak = Math.max(LEAST[unit], ...series.flatMap(({ values }) => measured(values)));
  const near = levels.filter(({ name, value }) => value <= peak * LEVEL_REACH[name]);
  const top = Math.max(peak, ...near.map(({ value }) => value));
  const steps = unit.startsWith('bytes')
    ? [2 ** Math.ceil(Math.log2(top / 4))]
    : [1, 2, 5, 10].map((factor) => factor * 10 ** Math.floor(Math.log10(top / 4)));
  const step = Math.max(unit === 'count' ? 1 : 0, steps.find((one) => one >= top / 4) ?? top);
  return Array.from({ length: Math.ceil(top / step - 1e-9) + 1 }, (_, index) => index * step);
}

/** The value of a legend without a cursor: the sum of a count, or else the latest, if it is recent. */
export function restingValue(unit: Unit, values: Column): number | null {
  if (unit === 'count') return measured(values).reduce((sum, value) => sum + value, 0);
  return measured(values.slice(-3)).at(-1) ?? null;
}

/** The text alternative of a chart. */
export function describeChart({ title, unit, series, levels }: ChartSpec): string {
  const parts = series.map(({ name, values }) => {
    const known = measured(values);
    if (known.length === 0) return `${name}: no data`;
    if (unit === 'count') return `${name}: ${valueText(unit, restingValue(unit, values))} in all`;
    const [least, most, last] = [Math.min(...known), Math.max(...known), known.at(-1)].map((value) =>
      valueText(unit, value),
    );
    return `${name}: ${least} to ${most}, last ${last}`;
  });
  return [title, ...parts, ...levels.map(({ name, value }) => `${name}: ${valueText(unit, value)}`)].join(
    '. ',
  );
}

/** The middle of a point's step. */
export function timeOfPoint({ startMs, stepMs }: SampleFrame, index: number): number {
  return startMs + (index + 0.5) * stepMs;
}

const VERBS = { create: 'created', update: 'updated', rollback: 'rolled back' } as const;
/** The services of one deployment change within this time. */
const TOGETHER_MS = 2_000;

export interface Deployment {
  readonly atMs: number;
  /** `shop_web updated`, or `5 services created`. */
  readonly text: string;
}

/** Joins the changes that were made together. */
export function deploymentsOf(marks: readonly DeploymentMark[]): Deployment[] {
  const groups: [DeploymentMark, ...DeploymentMark[]][] = [];
  for (const mark of marks) {
    const group = groups.findLast(
      ([first]) => first.kind === mark.kind && mark.atMs - first.atMs <= TOGETHER_MS,
    );
    if (group === undefined) groups.push([mark]);
    else group.push(mark);
  }
  return groups.map((group) => {
    const [{ atMs, kind }] = group;
    const names = group.length > 2 ? `${group.length} services` : group.map(({ name }) => name).join(' and ');
    return { atMs, text: `${names} ${VERBS[kind]}` };
  });
}

/** `14:05`, with the day or the seconds as a range needs them. */
export function clockText(ms: number, detail: 'minutes' | 'seconds' | 'day'): string {
  return new Date(ms).toLocaleString([], {
    hourCycle: 'h23',
    hour: '2-digit',
    minute: '2-digit',
    ...(detail === 'seconds' ? { second: '2-digit' } : {}),
    ...(detail === 'day' ? { month: 'short', day: 'numeric' } : {}),
  });
}
