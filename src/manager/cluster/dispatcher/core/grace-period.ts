/** Computes how long the leader waits for a silent node before it marks the node down. */
import { type Liveness, aliveUntil } from '../../../../model/session/liveness.ts';
import { HEARTBEATS_MISSED_MAX } from '../../../../model/defaults.ts';
import {
  CONNECT_TIMEOUT_MS,
  heartbeatTimeoutMs,
  noticeDelayMs,
  noticeTransitMs,
  retryCapMs,
} from '../../../../model/session/reconnect.ts';

/** The leader's liveness state for one node. */
export interface Silence {
  readonly liveness: Liveness;
  readonly heartbeatMs: number;
  /** Time since the last heartbeat during which the leader itself was stalled. */
  readonly stalledMs: number;
  /** The time to reconnect. Heartbeats do not shorten it: the node may have sent them before it gave up. */
  readonly grace: { readonly fromMs: number; readonly untilMs: number } | null;
}

/** Grace period of a new leader for a manager whose port accepts no connection, in heartbeat periods. */
const UNREACHABLE_MANAGER_PERIODS = 5;

/** How long a new leader waits for a manager that it cannot connect to. */
export function unreachableManagerMs(heartbeatMs: number): number {
  return Math.max(heartbeatMs * UNREACHABLE_MANAGER_PERIODS, CONNECT_TIMEOUT_MS);
}

/** Two election timeouts, after which a leader that is cut off has stepped down and renews no lease. */
const STEP_DOWN_MS = 2_000;

/** The same for a predecessor whose silence caused the election, which counts as one missed heartbeat. */
export function silentLeaderMs(heartbeatMs: number): number {
  return Math.max(heartbeatMs * (HEARTBEATS_MISSED_MAX - 1), STEP_DOWN_MS);
}

/** When the node expires unless a heartbeat arrives. */
export function expiryOf({ liveness, stalledMs, heartbeatMs, grace }: Silence): number {
  return Math.max(
    aliveUntil(liveness) + stalledMs + heartbeatMs * HEARTBEATS_MISSED_MAX,
    grace?.untilMs ?? 0,
  );
}

/**
 * The latest arrival time of the liveness notice from a node that lost only its path to the leader and whose next
 * keepalive byte is due at `dueMs`. After a full heartbeat, a notice arrives by {@link expiryOf}.
 */
export function noticeDeadline({ stalledMs, heartbeatMs }: Silence, dueMs: number): number {
  return dueMs + stalledMs + noticeDelayMs(heartbeatMs, true) + noticeTransitMs(heartbeatMs);
}

/**
 * Extends a node's deadline after the leader stalled for at least `pausedMs`, and for at most a period more.
 *
 * Heartbeats may be waiting to be read, so the node gets the time back, at most as much again as it has anyway. If it may have
 * given up its session, it gets `reconnectMs` as from a new leader. Further stalls during the same silence only stop that
 * clock, so a leader that stalls again and again still detects a dead node.
 */
export function afterPause(
  { liveness, heartbeatMs, stalledMs, grace }: Silence,
  { pausedMs, nowMs }: { readonly pausedMs: number; readonly nowMs: number },
  reconnectMs: number,
): Pick<Silence, 'stalledMs' | 'grace'> {
  const mayHaveGivenUp = pausedMs + heartbeatMs >= heartbeatTimeoutMs(heartbeatMs, false);
  const isSameSilence = grace !== null && liveness.lastSeenMs < grace.fromMs;
  return {
    stalledMs: Math.min(heartbeatMs * HEARTBEATS_MISSED_MAX, stalledMs + pausedMs),
    grace:
      mayHaveGivenUp && !isSameSilence
        ? { fromMs: nowMs, untilMs: nowMs + reconnectMs }
        : grace && { ...grace, untilMs: grace.untilMs + pausedMs },
  };
}

/** How long each newly connected node postpones the expiry of all others, in heartbeat periods. */
const ARRIVAL_PERIODS = 0.05;
/** Limit on that postponement, in heartbeat periods from now. */
export const GRACE_PERIODS_MAX = 10;

/**
 * Extends the time until which no node expires, after another node has connected. In a reconnect storm, such as after a
 * leader change, nodes queue behind one another, and replacing the tasks of the late ones would delay the rest further.
 * A few connections have no noticeable effect.
 */
export function graceUntil(untilMs: number, nowMs: number, heartbeatMs: number): number {
  const longer = Math.max(untilMs, nowMs) + heartbeatMs * ARRIVAL_PERIODS;
  return Math.max(untilMs, Math.min(longer, nowMs + heartbeatMs * GRACE_PERIODS_MAX));
}

/** Multiples of the backlog for which arrivals at a new leader count as its queue. Later ones may be a flapping node's. */
const QUEUE_BACKLOGS_MAX = 4;

/** An arrival at the new leader of a large cluster shows that its queue moves: the next node has time for one more try. */
export function queueMovesUntil(startedMs: number, nowMs: number, backlogMs: number): number {
  const isQueued = nowMs - startedMs < QUEUE_BACKLOGS_MAX * backlogMs;
  return isQueued ? nowMs + retryCapMs(backlogMs) + CONNECT_TIMEOUT_MS : 0;
}
