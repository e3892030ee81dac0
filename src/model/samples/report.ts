/**
 * What a node reports for the charts, and how counters become rates.
 *
 * The node keeps the previous counters and divides by its own monotonic time. A new leader therefore needs no baseline,
 * and neither a lost answer nor a clock that jumps distorts a rate.
 */
import { invalidArgument } from '../../base/errors.ts';
import type { TaskId } from '../ids.ts';
import { DURATION_BOUNDS_MS, type RouteTraffic } from '../routes/traffic.ts';
import type { TaskStats } from '../task-io.ts';

/** The leader's call to a worker: {@link SampleRequest} in, {@link NodeReport} out. */
export const SAMPLE_METHOD = 'worker.sample';
/** The most tasks, and the most routes, in one request. */
export const REPORT_ROWS_MAX = 5_000;
/** The most tasks that a node reads in one round. With more, they take turns. */
export const READS_PER_ROUND_MAX = 100;
/** CPUs, bytes of memory, and bytes per second received and sent. */
export const USAGE_WIDTH = 4;
/** Errors per second, and requests per second in each bucket of {@link DURATION_BOUNDS_MS}. */
export const TRAFFIC_WIDTH = DURATION_BOUNDS_MS.length + 2;

/** No real value is larger, and sums of such values stay finite in 32 bits. */
const VALUE_MAX = 1e15;
/** Over a shorter time, the granularity of the counters would show as a spike. */
const RATE_TIME_MIN_MS = 200;

export interface SampleRequest {
  readonly taskIds: readonly TaskId[];
  /** The most routes to report, the busiest first; 0 for a node that serves none. */
  readonly routesMax: number;
}

/** Null is unknown. */
export type Usage = readonly (number | null)[];
export const UNKNOWN_USAGE: Usage = [null, null, null, null];

export type RouteRates = readonly [service: string, route: string, rates: readonly number[]];

export interface NodeReport {
  /** {@link USAGE_WIDTH} values for each requested task, in the order of the request. */
  readonly usage: Usage;
  /** The routes that had requests since the previous report; null if that is unknown. */
  readonly routes: readonly RouteRates[] | null;
  readonly hasMoreRoutes: boolean;
}

/** Counters, and the monotonic time at which they were read. */
export interface Reading<T> {
  readonly counters: T;
  readonly atMs: number;
}

export function parseSampleRequest(value: unknown): SampleRequest {
  const { taskIds, routesMax } = (value ?? {}) as Readonly<Record<string, unknown>>;
  const hasIds =
    Array.isArray(taskIds) &&
    taskIds.length <= REPORT_ROWS_MAX &&
    taskIds.every((id) => typeof id === 'string' && id.length <= 64);
  if (hasIds && isAmount(routesMax) && routesMax <= REPORT_ROWS_MAX) return { taskIds, routesMax };
  throw invalidArgument(`expected at most ${REPORT_ROWS_MAX} task ids and routes`);
}

function isAmount(value: unknown): value is number {
  return typeof value === 'number' && value >= 0 && value <= VALUE_MAX;
}

function isRouteRates(value: unknown): value is RouteRates {
  if (!Array.isArray(value) || typeof value[0] !== 'string' || typeof value[1] !== 'string') return false;
  const rates: unknown = value[2];
  return Array.isArray(rates) && rates.length === TRAFFIC_WIDTH && rates.every(isAmount);
}

/** Null if the answer is malformed. Written by hand, because the leader checks thousands of rows in each round. */
export function parseReport(answer: unknown, { taskIds, routesMax }: SampleRequest): NodeReport | null {
  const { usage, routes, hasMoreRoutes } = (answer ?? {}) as Readonly<Record<string, unknown>>;
  if (!Array.isArray(usage) || usage.length !== taskIds.length * USAGE_WIDTH) return null;
  if (!usage.every((value) => value === null || isAmount(value))) return null;
  if (routes === null || routesMax === 0) return { usage, routes: null, hasMoreRoutes: false };
  if (!Array.isArray(routes) || routes.length > routesMax || !routes.every(isRouteRates)) return null;
  return { usage, routes, hasMoreRoutes: hasMoreRoutes === true };
}

/** A task's usage between two readings. Without the first, or after a counter was reset, the rate is unknown. */
export function usageBetween(before: Reading<TaskStats> | undefined, now: Reading<TaskStats>): Usage {
  const tookMs = now.atMs - (before?.atMs ?? now.atMs);
  const rate = (read: (stats: TaskStats) => number | undefined): number | null => {
    if (before === undefined || tookMs < RATE_TIME_MIN_MS) return null;
    const perSecond = (((read(now.counters) ?? NaN) - (read(before.counters) ?? NaN)) / tookMs) * 1_000;
    return isAmount(perSecond) ? perSecond : null;
  };
  const { memoryBytes } = now.counters;
  return [
    rate(({ cpuNanos }) => cpuNanos / 1e9),
    isAmount(memoryBytes) ? memoryBytes : null,
    rate(({ network }) => network?.receivedBytes),
    rate(({ network }) => network?.sentBytes),
  ];
}

/** The rates of the routes that had requests between two readings, the busiest first. Null after a reset. */
export function routeRatesBetween(
  before: Reading<readonly RouteTraffic[]>,
  now: Reading<readonly RouteTraffic[]>,
): RouteRates[] | null {
  const tookMs = now.atMs - before.atMs;
  if (tookMs < RATE_TIME_MIN_MS) return null;
  const countsOf = ({ statuses, durations }: RouteTraffic): number[] => [statuses[4] ?? 0, ...durations];
  const earlier = new Map(before.counters.map((one) => [`${one.service} ${one.route}`, countsOf(one)]));
  const found: { readonly rates: RouteRates; readonly requests: number }[] = [];
  for (const one of now.counters) {
    if (one.route === '') continue;
    // A router lists a route from its first request on.
    const from = earlier.get(`${one.service} ${one.route}`);
    const rates = countsOf(one).map((count, column) => ((count - (from?.[column] ?? 0)) / tookMs) * 1_000);
    if (rates.some((rate) => rate < 0)) return null;
    const requests = rates.slice(1).reduce((sum, rate) => sum + rate, 0);
    if (requests > 0) found.push({ rates: [one.service, one.route, rates], requests });
  }
  return found.sort((a, b) => b.requests - a.requests).map(({ rates }) => rates);
}
