/** Turns the cumulative counters of a service's routers into its traffic between two polls. */
import type { NodeId } from '../../../model/ids.ts';
import {
  addResponses,
  NO_RESPONSES,
  type Responses,
  type ServiceTraffic,
} from '../../../model/routes/traffic.ts';

/** A service's traffic since the previous sample, summed over the routers. */
export interface TrafficSample {
  readonly stable: Responses;
  readonly canary: Responses;
  readonly requestsPerSecond: number;
  /** The average number of open requests. */
  readonly concurrency: number;
  /** The time since any router that answered had an open request. */
  readonly idleMs: number;
  /** Whether there are routers, and all of them counted for the whole time. If not, the traffic may have been higher. */
  readonly isComplete: boolean;
}

/** The last counters of one service from each router. */
export type Readings = ReadonlyMap<NodeId, ServiceTraffic>;

/** A rate is taken over at least this time, so that the first requests of a new process do not look like a surge. */
const RATE_TIME_MIN_MS = 1_000;

/** `now` has an entry for each router: undefined if it did not answer. A router's first counters are only a baseline. */
export function sampleOf(
  before: Readings,
  now: ReadonlyMap<NodeId, ServiceTraffic | undefined>,
): { readonly sample: TrafficSample; readonly readings: Readings } {
  const readings = new Map<NodeId, ServiceTraffic>();
  let [stable, canary] = [NO_RESPONSES, NO_RESPONSES];
  let [requestsPerSecond, concurrency, idleMs, complete] = [0, 0, Infinity, 0];
  for (const [nodeId, to] of now) {
    const last = before.get(nodeId);
    const kept = to ?? last;
    if (kept !== undefined) readings.set(nodeId, kept);
    if (to === undefined) continue;
    idleMs = Math.min(idleMs, to.idleMs);
    if (last === undefined) continue;
    const from = last.epoch === to.epoch ? last : AT_START;
    if (!hasGrown(from, to)) continue;
    if (from === last) complete++;
    const tookMs = Math.max(to.ageMs - from.ageMs, RATE_TIME_MIN_MS);
    requestsPerSecond += ((to.requests - from.requests) / tookMs) * 1_000;
    concurrency += (to.busyMs - from.busyMs) / tookMs;
    stable = addResponses(stable, addResponses(to.stable, from.stable, -1));
    canary = addResponses(canary, addResponses(to.canary, from.canary, -1));
  }
  const isComplete = complete > 0 && complete === now.size;
  if (idleMs === Infinity) idleMs = 0;
  return { sample: { stable, canary, requestsPerSecond, concurrency, idleMs, isComplete }, readings };
}

type Counters = Pick<ServiceTraffic, 'ageMs' | 'requests' | 'busyMs' | 'stable' | 'canary'>;

const AT_START: Counters = { ageMs: 0, requests: 0, busyMs: 0, stable: NO_RESPONSES, canary: NO_RESPONSES };

function hasGrown(from: Counters, to: Counters): boolean {
  const groups = [addResponses(to.stable, from.stable, -1), addResponses(to.canary, from.canary, -1)];
  return [
    to.ageMs - from.ageMs,
    to.requests - from.requests,
    // Rounded, because it is a sum of fractions.
    Math.round(to.busyMs - from.busyMs),
    ...groups.flatMap(({ requests, errors, latency }) => [requests - errors, errors, ...latency]),
  ].every((increase) => increase >= 0);
}
