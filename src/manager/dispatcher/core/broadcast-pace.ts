/**
 * PURE: when the leader tells all nodes of changes that concern them alike.
 *
 * A few nodes are told at once. With more, such changes gather for a while after each time: a thousand new services would
 * otherwise be a million messages.
 */

/** Nodes that are told of every change of services and endpoints at once. */
const TOLD_AT_ONCE_MAX = 50;
/** How long changes gather for each node, where there are more, milliseconds. */
const TELL_APART_MS = 0.5;
/** New services without tasks, which nobody can reach yet, gather for four times as long, and for this long at least. */
const TELL_QUIET_MS = 100;

export class BroadcastPace {
  #urgentAtMs = 0;
  #quietAtMs = TELL_QUIET_MS;

  /** So many nodes were told now. What could have waited does not hold up what cannot. */
  told(nowMs: number, nodes: number, wasUrgent: boolean): void {
    const apartMs = nodes > TOLD_AT_ONCE_MAX ? nodes * TELL_APART_MS : 0;
    if (wasUrgent) this.#urgentAtMs = nowMs + apartMs;
    this.#quietAtMs = nowMs + Math.max(TELL_QUIET_MS, 4 * apartMs);
  }

  /** When all nodes may be told of changes. */
  nextMs(isUrgent: boolean): number {
    return isUrgent ? this.#urgentAtMs : this.#quietAtMs;
  }
}
