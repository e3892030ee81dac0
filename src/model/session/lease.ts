/**
 * The lease under which a node runs its fenced tasks (ADR 90). Nodes take its length from here and leaders their wait, so
 * the two cannot diverge.
 */
import { BASE_FEATURE_LEVEL, supports } from '../../base/feature-level.ts';
import { defaultClusterSpec, PARTITIONED_HEARTBEATS } from '../defaults.ts';
import type { Cluster } from '../objects.ts';
import { aliveUntil, type Liveness } from './liveness.ts';
import { BACKLOG_NODES_MIN } from './reconnect.ts';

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
  return supports(level, 'scaledHeartbeats') && heartbeatMs >= defaultClusterSpec.heartbeatMs
    ? LEASE_FLOOR_MS
    : 0;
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

/** From how many nodes on each heartbeat period applies, in rising order. */
export type HeartbeatSteps = readonly { readonly nodes: number; readonly heartbeatMs: number }[];

export const HEARTBEAT_STEPS: HeartbeatSteps = [
  { nodes: BACKLOG_NODES_MIN, heartbeatMs: 2_000 },
  { nodes: 1_000, heartbeatMs: 5_000 },
  { nodes: 3_000, heartbeatMs: 10_000 },
  { nodes: 6_000, heartbeatMs: 20_000 },
];

/**
 * The heartbeat period in force: the spec's, or in place of the default the one for the cluster's size (ADR
 * 165). Nodes with fenced tasks keep the spec's period, so no wait for a lease depends on the size.
 */
export function heartbeatMsOf(cluster: Cluster | undefined): number {
  const { heartbeatMs } = cluster?.spec ?? defaultClusterSpec;
  return heartbeatMs === defaultClusterSpec.heartbeatMs
    ? (cluster?.sizedHeartbeatMs ?? heartbeatMs)
    : heartbeatMs;
}

/** The longest heartbeat period on which a lease that is valid at wall time `atMs` may be based. */
export function leasePeriodMs(cluster: Cluster, atMs: number): number {
  const former = cluster.formerHeartbeat;
  return Math.max(
    cluster.spec.heartbeatMs,
    former !== undefined && atMs < former.until ? former.heartbeatMs : 0,
  );
}

/**
 * What the cluster must record when its period becomes `nextMs`: a partitioned node does not learn of a
 * shorter one. A connected node learns of it only with its next full heartbeat. Until then it may still
 * announce a restart, and take a restart's lease in the former period, so the record lasts for two such
 * leases.
 */
export function afterHeartbeatChange(
  cluster: Cluster,
  nextMs: number,
  nowMs: number,
): Pick<Cluster, 'formerHeartbeat'> {
  if (nextMs >= cluster.spec.heartbeatMs) return {};
  const heartbeatMs = leasePeriodMs(cluster, nowMs);
  return { formerHeartbeat: { heartbeatMs, until: nowMs + 2 * RESTART_PERIODS_MAX * heartbeatMs } };
}
