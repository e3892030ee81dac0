/**
 * A step: everything that was measured in the cluster during one interval. It is the unit that is kept in memory,
 * written to a file and copied between managers, and it does not change, except that it may be thinned.
 */
import {
  COARSE_SPAN_MS,
  COARSE_STEP_MS,
  type DeploymentMark,
  FINE_SPAN_MS,
  FINE_STEP_MS,
  MEDIUM_SPAN_MS,
  MEDIUM_STEP_MS,
} from '../../../../model/samples/api.ts';
import { TRAFFIC_WIDTH, USAGE_WIDTH } from '../../../../model/samples/report.ts';
import { EMPTY_TABLE, keyOf, meanOf, type Table, TableBuilder, tableBytes } from './table.ts';

/** A resolution. Its step is a multiple of that of the one before. */
export interface Tier {
  readonly stepMs: number;
  readonly spanMs: number;
  readonly bytesMax: number;
}

const MIB = 1024 * 1024;

export const TIERS: readonly Tier[] = [
  { stepMs: FINE_STEP_MS, spanMs: FINE_SPAN_MS, bytesMax: 88 * MIB },
  { stepMs: MEDIUM_STEP_MS, spanMs: MEDIUM_SPAN_MS, bytesMax: 48 * MIB },
  { stepMs: COARSE_STEP_MS, spanMs: COARSE_SPAN_MS, bytesMax: 56 * MIB },
];

/** The most rows of a table of one round. */
export const ROWS_MAX = 20_000;
/** The most series that one step describes, and the most deployments that it marks. */
export const DESCRIBED_MAX = 5_000;
export const MARKS_MAX = 2_000;
/** What a description or a mark is counted as, in memory and on disk. */
const ENTRY_BYTES = 256;

/** What a key stands for. It outlives the object, so that an ended task has a name and an owner. */
export interface Series {
  readonly kind: 'node' | 'service' | 'task' | 'route';
  /** For a route, its service's id and its key. */
  readonly id: string;
  readonly name: string;
  /** Each is '' if it does not apply. */
  readonly stack: string;
  readonly serviceId: string;
  readonly nodeId: string;
}

export interface Mark extends DeploymentMark {
  readonly stack: string;
}

/** `groups` has the sums for services, stacks, nodes and the cluster. `restarts` and `routes` omit rows of zeros. */
export const TABLE_WIDTHS = { tasks: USAGE_WIDTH, groups: USAGE_WIDTH, restarts: 1, routes: TRAFFIC_WIDTH };
export type TableName = keyof typeof TABLE_WIDTHS;
export const TABLE_NAMES = Object.keys(TABLE_WIDTHS) as readonly TableName[];

export interface Step {
  /** An index into the tiers. */
  readonly tier: number;
  readonly startMs: number;
  /** The last log entry whose restarts and deployments are in this step or an earlier one. */
  readonly logIndex: number;
  /** In the step of a round, the first entry that had any. */
  readonly firstLogIndex?: number;
  readonly tables: Readonly<Record<TableName, Table>>;
  /** The number of rounds that each table stands for; 0 if it says nothing. */
  readonly weights: Readonly<Record<TableName, number>>;
  /** The tables that have lost rows to a limit. */
  readonly cut: readonly TableName[];
  /** Series that are new, or were last described long ago. */
  readonly series: readonly Series[];
  readonly marks: readonly Mark[];
}

export function seriesKey(kind: Series['kind'] | 'cluster' | 'stack', id: string): number {
  return keyOf(`${kind} ${id}`);
}

export function routeId(serviceId: string, route: string): string {
  return `${serviceId} ${route}`;
}

export function stepBytes({ tables, series, marks }: Step): number {
  const entries = (series.length + marks.length) * ENTRY_BYTES;
  return TABLE_NAMES.reduce((sum, name) => sum + tableBytes(tables[name]), entries);
}

export function byTable<T>(valueOf: (name: TableName) => T): Record<TableName, T> {
  return Object.fromEntries(TABLE_NAMES.map((name) => [name, valueOf(name)])) as Record<TableName, T>;
}

/** The step without its single tasks. Their sums stay. */
export function withoutTasks(step: Step): Step {
  return {
    ...step,
    tables: { ...step.tables, tasks: EMPTY_TABLE },
    weights: { ...step.weights, tasks: 0 },
    cut: [...new Set<TableName>([...step.cut, 'tasks'])],
    series: step.series.filter(({ kind }) => kind !== 'task'),
  };
}

/** What is left of a dropped step, so that it is neither copied nor rolled up again. */
export function emptied(step: Step): Step {
  const [tables, weights] = [byTable(() => EMPTY_TABLE), byTable(() => 0)];
  return { ...step, tables, weights, cut: TABLE_NAMES, series: [], marks: [] };
}

/** The step of a coarser tier for `parts`, which are in the order of time. Restarts are summed, and the rest averaged. */
export function rollUp(tier: number, startMs: number, parts: readonly Step[]): Step {
  const cut = new Set(parts.flatMap((part) => part.cut));
  const tables = byTable((name) => {
    const known = parts.filter(({ weights }) => weights[name] > 0);
    const weighted = known.map((part) => ({ table: part.tables[name], weight: part.weights[name] }));
    const table = name === 'restarts' ? totalRestarts(known) : meanOf(weighted, TABLE_WIDTHS[name]);
    if (table.keys.length <= 2 * ROWS_MAX) return table;
    cut.add(name);
    const keys = table.keys.slice(0, 2 * ROWS_MAX);
    return { keys, values: table.values.slice(0, keys.length * TABLE_WIDTHS[name]) };
  });
  const described = new Map(parts.flatMap(({ series }) => series).map((one) => [one.id, one]));
  const isTask = ({ kind }: Series): number => Number(kind === 'task');
  if (described.size > ROWS_MAX) cut.add('tasks');
  return {
    tier,
    startMs,
    logIndex: parts.at(-1)?.logIndex ?? 0,
    tables,
    weights: byTable((name) => parts.reduce((sum, { weights }) => sum + weights[name], 0)),
    cut: [...cut],
    series: [...described.values()].sort((a, b) => isTask(a) - isTask(b)).slice(0, ROWS_MAX),
    marks: parts.flatMap(({ marks }) => marks).slice(-MARKS_MAX),
  };
}

function totalRestarts(parts: readonly Step[]): Table {
  const sums = new TableBuilder(1);
  for (const { tables } of parts)
    for (const [row, key] of tables.restarts.keys.entries()) sums.add(key, tables.restarts.values, row);
  return sums.build();
}
