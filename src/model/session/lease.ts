/**
 * The lease under which a node runs its fenced tasks (ADR 90). Nodes take its length from here and leaders their wait, so
 * the two cannot diverge.
 */
import { BASE_FEATURE_LEVEL, LEVEL_0_4 } from '../../base/feature-level.ts';
import { defaultClusterSpec, PARTITIONED_HEARTBEATS } from '../defaults.ts';
import type { Cluster } from '../objects.ts';
import { aliveUntil, type Liveness } from './liveness.ts';

/** Most periods between heartbeats. Only heartbeats reveal a hung daemon on a machine that answers TCP keepalives. */
export const HEARTBEAT_PERIODS_MAX = 8;
/** The longest lease that a heartbeat gives, in heartbeat periods. */
export const LEASE_PERIODS_MAX = HEARTBEAT_PERIODS_MAX - 1 + PARTITIONED_HEARTBEATS;
/** How long a node keeps its tasks and its lease after announcing a daemon restart, in heartbeat periods. */
export const RESTART_PERIODS_MAX = 30;

/**
 * The least lease of a node whose leader grants a floor (ADR 137). It must not exceed a restart's lease,
 * which is what a leader of any version waits for after a recovery.
 */
export const LEASE_FLOOR_MS: number = RESTART_PERIODS_MAX * defaultClusterSpec.heartbeatMs;
/** After a gap in its renewals that is this much longer than planned, a node doubts that its leader leads. */
export const RENEWAL_GAP_MS = 2_000;

/**
 * The floor that a leader grants and waits for. It is 0 while an older manager could lead, and for a period
 * below the default, with which a user asks for a quick failover.
 */
export function leaseFloorMs(heartbeatMs: number, level: number = BASE_FEATURE_LEVEL): number {
  return level >= LEVEL_0_4 && heartbeatMs >= defaultClusterSpec.heartbeatMs ? LEASE_FLOOR_MS : 0;
}

/** The last request that the leader answered. */
export interface Renewal {
  readonly sentMs: number;
  readonly floorMs: number;
}

/** When the lease ends, on the node's monotonic clock. */
export function leaseEndMs(liveness: Liveness, heartbeatMs: number, { sentMs, floorMs }: Renewal): number {
  return Math.max(aliveUntil(liveness) + PARTITIONED_HEARTBEATS * heartbeatMs, sentMs + floorMs);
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
