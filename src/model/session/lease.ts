/**
 * The lease under which a node runs its fenced tasks (ADR 90). Nodes take its length from here and leaders their wait, so
 * the two cannot diverge.
 */
import { PARTITIONED_HEARTBEATS } from '../defaults.ts';
import type { Cluster } from '../objects.ts';
import { aliveUntil, type Liveness } from './liveness.ts';

/** Most periods between heartbeats. Only heartbeats reveal a hung daemon on a machine that answers TCP keepalives. */
export const HEARTBEAT_PERIODS_MAX = 8;
/** The longest lease that a heartbeat gives, in heartbeat periods. */
export const LEASE_PERIODS_MAX = HEARTBEAT_PERIODS_MAX - 1 + PARTITIONED_HEARTBEATS;
/** How long a node keeps its tasks and its lease after announcing a daemon restart, in heartbeat periods. */
export const RESTART_PERIODS_MAX = 30;

/** When the lease ends, on the node's monotonic clock. */
export function leaseEndMs(liveness: Liveness, heartbeatMs: number): number {
  return aliveUntil(liveness) + PARTITIONED_HEARTBEATS * heartbeatMs;
}

/** The longest heartbeat period on which a lease that is valid at wall time `atMs` may be based. */
export function leasePeriodMs({ spec, formerHeartbeat: former }: Cluster, atMs: number): number {
  return Math.max(spec.heartbeatMs, former !== undefined && atMs < former.until ? former.heartbeatMs : 0);
}

/** What the cluster must record when its period becomes `nextMs`: a partitioned node does not learn of a shorter one. */
export function afterHeartbeatChange(
  cluster: Cluster,
  nextMs: number,
  nowMs: number,
): Pick<Cluster, 'formerHeartbeat'> {
  if (nextMs >= cluster.spec.heartbeatMs) return {};
  const heartbeatMs = leasePeriodMs(cluster, nowMs);
  return { formerHeartbeat: { heartbeatMs, until: nowMs + RESTART_PERIODS_MAX * heartbeatMs } };
}
