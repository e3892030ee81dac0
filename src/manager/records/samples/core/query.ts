/** The answers of `samples.usage` and `samples.traffic`. */
import type { Caller } from '../../../../model/access/caller.ts';
import { DURATION_BOUNDS_MS } from '../../../../model/routes/traffic.ts';
import {
  type Column,
  DEPLOYMENTS_MAX,
  type SampleFrame,
  type SampleNotice,
  type TrafficParams,
  type TrafficSamples,
  type UsageAmounts,
  type UsageColumns,
  type UsageMember,
  type UsageParams,
  type UsageSamples,
} from '../../../../model/samples/api.ts';
import type { StateView } from '../../../state/view.ts';
import type { Entry } from './catalog.ts';
import { type Selection, Selector } from './selection.ts';
import { routeId, seriesKey, type TableName } from './step.ts';
import type { StepStore } from './store.ts';
import { rowsOf, scoresOf, type Window, windowOf } from './window.ts';

export interface SampleSource {
  readonly store: StepStore;
  /** Resolves once the stored steps have been read. */
  readonly loaded: Promise<void>;
  /** Whether the last attempt to write to the disk succeeded. */
  readonly isStored: boolean;
}

export interface QueryContext extends Pick<SampleSource, 'store' | 'isStored'> {
  readonly view: StateView;
  readonly caller: Caller;
  readonly nowMs: number;
}

const noticeTexts: Readonly<Record<SampleNotice['kind'], string>> = {
  'not-kept': 'Some samples in this range were not kept, because a limit was reached.',
  partial: 'Only your stacks are counted.',
  'not-stored': 'This manager cannot write its samples to disk.',
};

const SHARED_ANSWERS_MAX = 32;
const sharedAnswers = new WeakMap<
  StepStore,
  { readonly state: string; readonly answers: Map<string, UsageSamples> }
>();

/**
 * Open pages ask the same in each step, so they share the answer. That of a caller with stack patterns is never kept,
 * because what it may see can change at any time.
 */
export function sharedUsageSamples(context: QueryContext, params: UsageParams): UsageSamples {
  const { store, caller, nowMs, isStored } = context;
  if (caller.stacks !== null) return usageSamples(context, params);
  const state = `${store.version} ${Math.floor(nowMs / (store.tiers[0]?.stepMs ?? 1))} ${isStored}`;
  let shared = sharedAnswers.get(store);
  if (shared?.state !== state || shared.answers.size >= SHARED_ANSWERS_MAX) {
    shared = { state, answers: new Map() };
    sharedAnswers.set(store, shared);
  }
  return shared.answers.getOrInsertComputed(JSON.stringify(params), () => usageSamples(context, params));
}

export function usageSamples(context: QueryContext, params: UsageParams): UsageSamples {
  const { store, view, caller, nowMs } = context;
  const { scope, members: count = 0, rankBy = 'cpu' } = params;
  const selection = new Selector(view, store.catalog, caller).select(scope);
  const window = ownPart(windowOf(store, params, nowMs), selection);
  const memberTable = scope.kind === 'cluster' || scope.kind === 'stack' ? 'groups' : 'tasks';
  const ranked = count === 0 ? [] : rank(window, memberTable, selection.members(), rankBy === 'cpu' ? 0 : 1);
  const members = ranked.slice(0, count).map(({ key, series: { kind, id, name } }) => ({
    kind: kind as UsageMember['kind'],
    id,
    name,
    ...usageColumns(window, memberTable, [key]),
  }));
  return {
    ...frameOf(context, window, selection, count === 0 ? [selection.table] : [selection.table, memberTable]),
    total: usageColumns(window, selection.table, selection.keys),
    members,
    memberCount: ranked.length,
    ...amountsOf(selection),
  };
}

export function trafficSamples(context: QueryContext, params: TrafficParams): TrafficSamples {
  const { store, view, caller, nowMs } = context;
  const { serviceId, route } = params;
  const selector = new Selector(view, store.catalog, caller);
  const selection = selector.select({ kind: 'service', id: serviceId });
  const keys =
    route === undefined
      ? selector.entries('route', (one) => one.serviceId === serviceId).map(({ key }) => key)
      : [seriesKey('route', routeId(serviceId, route))];
  const window = windowOf(store, params, nowMs);
  const rows = rowsOf(window, 'routes', new Float64Array(keys).sort());
  const histograms = rows.map((row) => row.slice(1));
  const quantiles = (quantile: number): Column => histograms.map((one) => rounded(quantileMs(one, quantile)));
  return {
    ...frameOf(context, window, selection, ['routes']),
    requestsPerSecond: histograms.map((one) => rounded(sumOf(one))),
    errorsPerSecond: rows.map(([errors]) => rounded(errors)),
    p50Ms: quantiles(0.5),
    p95Ms: quantiles(0.95),
    p99Ms: quantiles(0.99),
  };
}

function ownPart(window: Window, selection: Selection): Window {
  const { startMs, stepMs, points } = window;
  const isOwn = (index: number): boolean => selection.isOwnAt?.(startMs + index * stepMs) !== false;
  return { ...window, points: points.map((steps, index) => (isOwn(index) ? steps : [])) };
}

function frameOf(
  { store, isStored }: QueryContext,
  { startMs, stepMs, points }: Window,
  { hasMark, isPartial }: Selection,
  tables: readonly TableName[],
): SampleFrame {
  const steps = points.flat();
  const isCut = steps.some(({ cut }) => cut.some((name) => tables.includes(name)));
  const isForgotten = tables.includes('tasks') && store.catalog.forgottenMs >= startMs;
  const applies = { 'not-kept': isCut || isForgotten, partial: isPartial, 'not-stored': !isStored };
  const kinds = (Object.keys(applies) as SampleNotice['kind'][]).filter((kind) => applies[kind]);
  const marks = steps.flatMap((step) => step.marks.filter(hasMark)).slice(-DEPLOYMENTS_MAX);
  return {
    startMs,
    stepMs,
    points: points.length,
    deployments: marks.map(({ atMs, kind, serviceId, name }) => ({ atMs, kind, serviceId, name })),
    notices: kinds.map((kind) => ({ kind, message: noticeTexts[kind] })),
  };
}

/** The members that have samples in the window, largest first. */
function rank(window: Window, table: TableName, members: readonly Entry[], column: number): Entry[] {
  const sorted = members.toSorted((a, b) => a.key - b.key);
  const scores = scoresOf(window, table, new Float64Array(sorted.map(({ key }) => key)), column);
  return sorted
    .map((entry, index) => ({ entry, score: scores[index] as number }))
    .filter(({ score }) => !Number.isNaN(score))
    .sort((a, b) => b.score - a.score)
    .map(({ entry }) => entry);
}

function usageColumns(window: Window, table: TableName, keys: readonly number[]): UsageColumns {
  const sorted = new Float64Array(keys).sort();
  const rows = rowsOf(window, table, sorted);
  const column = (index: number): Column => rows.map((row) => rounded(row[index]));
  return {
    cpu: column(0),
    memoryBytes: column(1),
    receivedBytesPerSecond: column(2),
    sentBytesPerSecond: column(3),
    restarts: rowsOf(window, 'restarts', sorted).map(([count]) => rounded(count)),
  };
}

/** Drops the digits that say nothing, which halves the size of an answer. */
function rounded(value: number | undefined): number | null {
  if (value === undefined || !Number.isFinite(value)) return null;
  const scale = value >= 1_000 ? 1 : value >= 1 ? 1_000 : 1_000_000;
  return Math.round(value * scale) / scale;
}

function sumOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0);
}

/** Interpolated within its bucket, and at most the last bound. NaN without requests. */
function quantileMs(histogram: readonly number[], quantile: number): number {
  let rank = quantile * sumOf(histogram);
  for (const [bucket, count] of histogram.entries()) {
    const from = DURATION_BOUNDS_MS[bucket - 1] ?? 0;
    if (count > 0 && rank <= count)
      return from + ((DURATION_BOUNDS_MS[bucket] ?? from) - from) * (rank / count);
    rank -= count;
  }
  return NaN;
}

function amountsOf({ tasks, nodes }: Selection): Pick<UsageSamples, 'reserved' | 'limit' | 'capacity'> {
  const reserved = { nanoCpus: 0, memoryBytes: 0 };
  const [limit, capacity] = [{ ...reserved }, { ...reserved }];
  const add = (sum: typeof reserved, one: Partial<typeof reserved> | undefined, absent: number): void => {
    sum.nanoCpus += one?.nanoCpus || absent;
    sum.memoryBytes += one?.memoryBytes || absent;
  };
  for (const { status, spec } of tasks) {
    if (status.state !== 'running') continue;
    add(reserved, spec.resources.reservations, 0);
    add(limit, spec.resources.limits, NaN);
  }
  for (const { description } of nodes) add(capacity, description.resources, 0);
  const shown = ({ nanoCpus, memoryBytes }: typeof reserved): UsageAmounts => ({
    ...(nanoCpus > 0 && { cpu: nanoCpus / 1e9 }),
    ...(memoryBytes > 0 && { memoryBytes }),
  });
  return { reserved: shown(reserved), limit: shown(limit), capacity: shown(capacity) };
}
