/** PURE: how long a leader waits for a node that it does not hear. */
import { type Contact, heardUntil } from '../../model/contact.ts';
import { HEARTBEATS_MISSED_MAX } from '../../model/defaults.ts';

/** What a leader knows of a node that is silent. */
export interface Silence {
  readonly contact: Contact;
  readonly heartbeatMs: number;
  /** Time since it was heard of in which the leader itself did not run. */
  readonly excusedMs: number;
}

/** Grace of a new leader for nodes it has not heard from yet, in heartbeat periods. */
export const NEW_LEADER_GRACE_PERIODS = 5;

/** How long a node keeps its tasks after it said that its daemon restarts, in heartbeat periods. */
export const RESTART_PERIODS_MAX = 30;

/** When the node counts as gone, should nothing be heard of it. */
export function expiryOf({ contact, excusedMs, heartbeatMs }: Silence): number {
  return heardUntil(contact) + excusedMs + heartbeatMs * HEARTBEATS_MISSED_MAX;
}

/**
 * The node's excuse after the leader did not run for `pausedMs`: heartbeats may be waiting to be read, so it gets the time
 * back, at most as much again as it has anyway. After a pause in which nodes gave the leader up, it is like a new one.
 */
export function excusedAfter(silence: Silence, pausedMs: number, nowMs: number): number {
  const { contact, heartbeatMs, excusedMs } = silence;
  const limitMs = heartbeatMs * HEARTBEATS_MISSED_MAX;
  const backMs = Math.min(limitMs, excusedMs + pausedMs);
  if (pausedMs < limitMs) return backMs;
  return Math.max(backMs, nowMs + heartbeatMs * NEW_LEADER_GRACE_PERIODS - limitMs - heardUntil(contact));
}

/** How long a node that arrives puts off the loss of any other, in heartbeat periods. */
const ARRIVAL_PERIODS = 0.05;
/** How far ahead such patience reaches at most, in heartbeat periods. */
export const PATIENCE_PERIODS_MAX = 10;

/**
 * Until when no node counts as gone, after one more has arrived. A crowd, as it comes to a new leader, keeps its own members
 * waiting; to replace their tasks would keep the rest waiting longer still. A few nodes make no difference.
 */
export function patientUntil(untilMs: number, nowMs: number, heartbeatMs: number): number {
  const longer = Math.max(untilMs, nowMs) + heartbeatMs * ARRIVAL_PERIODS;
  return Math.min(longer, nowMs + heartbeatMs * PATIENCE_PERIODS_MAX);
}
