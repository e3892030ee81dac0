/**
 * PURE: how often the leader wants to hear of its nodes.
 *
 * A heartbeat costs it about 50 microseconds, most of that for waking up and TLS. So it wants a certain number a second:
 * with more nodes than that, those with a watch are heard of more rarely (ADR 16).
 */

/** What a node that was heard of is to do next. */
export interface NextHeartbeat {
  /** Time until its next heartbeat, milliseconds. */
  readonly nextMs: number;
  /** How much longer than a period it may be silent. */
  readonly restMs: number;
  /** Whether it should open a watch now. */
  readonly wantsWatch: boolean;
  /** Whether its next heartbeats may go over its watch. */
  readonly mayBeShort: boolean;
}

/** Heartbeats a second that a leader wants at most, unless it is told otherwise. */
export const HEARTBEATS_PER_SECOND = 100;
/** Periods between two heartbeats at most: they alone show that a daemon hangs while its machine answers. */
export const HEARTBEAT_PERIODS_MAX = 8;
/** The shortest period with watches: the loss of one shows after two seconds, so heartbeats that are closer see more. */
export const KEEPALIVE_HEARTBEAT_MS_MIN = 1_000;
/** Moments at which nodes are heard of, in the time from one heartbeat to the next. */
const BEATS_TOGETHER = 4;

/** Whether a watch shows more than heartbeats do. */
export function keepalivesHelp(heartbeatMs: number): boolean {
  return heartbeatMs >= KEEPALIVE_HEARTBEAT_MS_MIN;
}

/**
 * How much longer than a period a node may be silent whose machine answers, milliseconds: a daemon that is starved, and would be
 * more so by the work of replacing its tasks, is not lost.
 */
export function restOfWatched(heartbeatMs: number): number {
  return (HEARTBEAT_PERIODS_MAX - 1) * heartbeatMs;
}

/** Periods between the heartbeats of a node with a watch, in a cluster of so many nodes; 1: watches are of no use. */
export function heartbeatPeriods(
  nodes: number,
  heartbeatMs: number,
  beatsASecond = HEARTBEATS_PER_SECOND,
): number {
  if (!keepalivesHelp(heartbeatMs)) return 1;
  const wanted = Math.ceil((nodes * 1_000) / (heartbeatMs * beatsASecond));
  return Math.min(HEARTBEAT_PERIODS_MAX, Math.max(1, wanted));
}

/** Part of a period after which nodes are heard of where they are few. */
const SOON = 0.65;

/**
 * Time between the heartbeats of a node without a watch. In a small cluster it is shorter than a period: by that a node
 * that is cut off knows within a second that it does not hear of tasks that end (ADR 11).
 */
export function plainHeartbeat(
  nodes: number,
  heartbeatMs: number,
  beatsASecond = HEARTBEATS_PER_SECOND,
): number {
  const areFew = nodes * 1_000 <= (heartbeatMs * beatsASecond) / 2;
  return areFew && heartbeatMs >= KEEPALIVE_HEARTBEAT_MS_MIN ? heartbeatMs * SOON : heartbeatMs;
}

/**
 * Time until a node that is heard of now should send its next heartbeat: at most `intervalMs`, and together with many
 * others, since to wake up a thousand times costs the leader several times what a thousand heartbeats do.
 */
export function nextHeartbeat(nowMs: number, intervalMs: number): number {
  const apartMs = intervalMs / BEATS_TOGETHER;
  return Math.max(1, Math.floor((nowMs + intervalMs) / apartMs) * apartMs - nowMs);
}

/** Watches that nodes may open a second, so that a thousand that find a new leader do not all come to it twice at once. */
const OFFERS_A_SECOND = 100;

/** Says who may open a watch now. What was not used is kept for a moment, since heartbeats come in groups. */
export class KeepaliveOffers {
  #nextMs = 0;

  take(nowMs: number): boolean {
    const earliestMs = Math.max(this.#nextMs, nowMs - 1_000);
    if (earliestMs > nowMs) return false;
    this.#nextMs = earliestMs + 1_000 / OFFERS_A_SECOND;
    return true;
  }
}
