/** PURE: how long a leader waits for a node that it does not hear. */
import { type Liveness, aliveUntil } from '../../../model/session/liveness.ts';
import { HEARTBEATS_MISSED_MAX } from '../../../model/defaults.ts';
import {
  CONNECT_TIMEOUT_MS,
  heartbeatTimeoutMs,
  noticeDelayMs,
  noticeTransitMs,
} from '../../../model/session/reconnect.ts';

/** What a leader knows of a node that is silent. */
export interface Silence {
  readonly contact: Liveness;
  readonly heartbeatMs: number;
  /** Time since it was heard of in which the leader itself did not run. */
  readonly excusedMs: number;
  /** Time that the node was given to reconnect. Heartbeats do not shorten it: they may have been sent before it gave up. */
  readonly grace: { readonly fromMs: number; readonly untilMs: number } | null;
}

/** Grace period of a new leader for a manager whose port accepts no connection, in heartbeat periods. */
const UNREACHABLE_MANAGER_PERIODS = 5;

/** How long a node keeps its tasks after it said that its daemon restarts, in heartbeat periods. */
export const RESTART_PERIODS_MAX = 30;

/** How long a new leader waits for a manager that it cannot connect to, such as a predecessor whose machine is lost. */
export function unreachableManagerMs(heartbeatMs: number): number {
  return Math.max(heartbeatMs * UNREACHABLE_MANAGER_PERIODS, CONNECT_TIMEOUT_MS);
}

/** When the node counts as gone, should nothing be heard of it. */
export function expiryOf({ contact, excusedMs, heartbeatMs, grace }: Silence): number {
  return Math.max(aliveUntil(contact) + excusedMs + heartbeatMs * HEARTBEATS_MISSED_MAX, grace?.untilMs ?? 0);
}

/**
 * By when the liveness notice has arrived of a node that lost only its path to the leader, and sends a keepalive byte by `dueMs`.
 * After a full heartbeat, a notice arrives by {@link expiryOf}.
 */
export function noticeDeadline({ excusedMs, heartbeatMs }: Silence, dueMs: number): number {
  return dueMs + excusedMs + noticeDelayMs(heartbeatMs, true) + noticeTransitMs(heartbeatMs);
}

/**
 * Extends a node's deadline after the leader stalled for at least `pausedMs`, and for at most a period more.
 *
 * Heartbeats may be waiting to be read, so the node gets the time back, at most as much again as it has anyway. If it may have
 * given up its session, it gets `reconnectMs` as from a new leader. Further stalls during the same silence only stop that
 * clock, so a leader that stalls again and again still detects a dead node.
 */
export function afterPause(
  { contact, heartbeatMs, excusedMs, grace }: Silence,
  { pausedMs, nowMs }: { readonly pausedMs: number; readonly nowMs: number },
  reconnectMs: number,
): Pick<Silence, 'excusedMs' | 'grace'> {
  const mayHaveGivenUp = pausedMs + heartbeatMs >= heartbeatTimeoutMs(heartbeatMs, false);
  const isSameSilence = grace !== null && contact.heardMs < grace.fromMs;
  return {
    excusedMs: Math.min(heartbeatMs * HEARTBEATS_MISSED_MAX, excusedMs + pausedMs),
    grace:
      mayHaveGivenUp && !isSameSilence
        ? { fromMs: nowMs, untilMs: nowMs + reconnectMs }
        : grace && { ...grace, untilMs: grace.untilMs + pausedMs },
  };
}

/** How long a node that arrives puts off the loss of any other, in heartbeat periods. */
const ARRIVAL_PERIODS = 0.05;
/** How far ahead such patience reaches at most, in heartbeat periods. */
export const GRACE_PERIODS_MAX = 10;

/**
 * Until when no node counts as gone, after one more has arrived. A crowd, as it comes to a new leader, keeps its own members
 * waiting; to replace their tasks would keep the rest waiting longer still. A few nodes make no difference.
 */
export function graceUntil(untilMs: number, nowMs: number, heartbeatMs: number): number {
  const longer = Math.max(untilMs, nowMs) + heartbeatMs * ARRIVAL_PERIODS;
  return Math.min(longer, nowMs + heartbeatMs * GRACE_PERIODS_MAX);
}
