/**
 * Chooses heartbeat intervals. A heartbeat costs the leader about 50 microseconds, mostly for the wake-up and TLS, so
 * it has a budget per second. In clusters that exceed the budget, nodes with a keepalive connection send less often
 * (ADR 16).
 */
import { HEARTBEAT_PERIODS_MAX } from '../../../../model/session/lease.ts';

/** The leader's instructions to a node in response to a heartbeat. */
export interface NextHeartbeat {
  /** Time until its next heartbeat, milliseconds. */
  readonly nextMs: number;
  /** How much longer than one period the node may stay silent. */
  readonly extraSilenceMs: number;
  /** Whether the node should open a keepalive connection now. */
  readonly offersKeepalive: boolean;
  /** Whether its next heartbeats may be keepalive bytes on that connection. */
  readonly allowsKeepaliveBytes: boolean;
}

/** The leader's default heartbeat budget. */
export const HEARTBEATS_PER_SECOND = 100;
/** Shortest period with keepalive connections. Their loss shows after 2 s, so faster heartbeats detect more. */
export const KEEPALIVE_HEARTBEAT_MS_MIN = 1_000;
/** Number of points per interval to which heartbeats are aligned. */
const SLOTS_PER_INTERVAL = 4;

/** Whether a keepalive connection detects failures sooner than heartbeats do. */
export function keepalivesHelp(heartbeatMs: number): boolean {
  return heartbeatMs >= KEEPALIVE_HEARTBEAT_MS_MIN;
}

/**
 * How much longer than one period a node may stay silent while its keepalive connection is up. A daemon that is starved
 * of CPU is not dead, and replacing its tasks would starve it further.
 */
export function keepaliveExtraSilenceMs(heartbeatMs: number): number {
  return (HEARTBEAT_PERIODS_MAX - 1) * heartbeatMs;
}

/** Periods between the heartbeats of a node with a keepalive connection, in a cluster of `nodes` nodes. */
export function heartbeatPeriods(
  nodes: number,
  heartbeatMs: number,
  heartbeatsPerSecond = HEARTBEATS_PER_SECOND,
): number {
  if (!keepalivesHelp(heartbeatMs)) return 1;
  const needed = Math.ceil((nodes * 1_000) / (heartbeatMs * heartbeatsPerSecond));
  return Math.min(HEARTBEAT_PERIODS_MAX, Math.max(1, needed));
}

/** Heartbeat interval in small clusters, as a fraction of the period. */
const SMALL_CLUSTER_FRACTION = 0.65;

/**
 * Heartbeat interval of a node without a keepalive connection. In a small cluster it is shorter than a period, so that
 * a partitioned node learns within a second that it is missing endpoint withdrawals (ADR 11).
 */
export function plainHeartbeat(
  nodes: number,
  heartbeatMs: number,
  heartbeatsPerSecond = HEARTBEATS_PER_SECOND,
): number {
  const areFew = nodes * 1_000 <= (heartbeatMs * heartbeatsPerSecond) / 2;
  return areFew && heartbeatMs >= KEEPALIVE_HEARTBEAT_MS_MIN
    ? heartbeatMs * SMALL_CLUSTER_FRACTION
    : heartbeatMs;
}

/**
 * Delay until a node's next heartbeat: at most `intervalMs`, and aligned with those of other nodes, because a thousand
 * separate wake-ups cost the leader several times as much as a thousand heartbeats.
 */
export function nextHeartbeat(nowMs: number, intervalMs: number): number {
  const slotMs = intervalMs / SLOTS_PER_INTERVAL;
  return Math.max(1, Math.floor((nowMs + intervalMs) / slotMs) * slotMs - nowMs);
}

/** Keepalive connections offered per second, so that they do not double the reconnect storm at a new leader. */
const OFFERS_PER_SECOND = 100;

/** A token bucket for keepalive offers. It allows a one-second burst, since heartbeats arrive in groups. */
export class KeepaliveOffers {
  #nextMs = -Infinity;

  take(nowMs: number): boolean {
    const earliestMs = Math.max(this.#nextMs, nowMs - 1_000);
    if (earliestMs > nowMs) return false;
    this.#nextMs = earliestMs + 1_000 / OFFERS_PER_SECOND;
    return true;
  }
}
