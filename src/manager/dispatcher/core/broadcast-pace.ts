/**
 * Rate limit for broadcasts to all nodes. Small clusters get each change at once. In large ones, changes are batched
 * for a while after each broadcast; otherwise a thousand new services would cost a million messages.
 */

/** Largest number of recipients for which urgent broadcasts are not delayed. */
const TOLD_AT_ONCE_MAX = 50;
/** Delay between broadcasts, per recipient, above that size. */
const TELL_APART_MS = 0.5;
/** Minimum delay for non-urgent changes (new services, which have no endpoints yet). They wait four times as long. */
const TELL_QUIET_MS = 100;

export class BroadcastPace {
  #urgentAtMs = 0;
  #quietAtMs = TELL_QUIET_MS;

  /** Records a broadcast to `nodes` recipients. A non-urgent broadcast does not delay urgent ones. */
  told(nowMs: number, nodes: number, wasUrgent: boolean): void {
    const apartMs = nodes > TOLD_AT_ONCE_MAX ? nodes * TELL_APART_MS : 0;
    if (wasUrgent) this.#urgentAtMs = nowMs + apartMs;
    this.#quietAtMs = nowMs + Math.max(TELL_QUIET_MS, 4 * apartMs);
  }

  /** The earliest time for the next broadcast. */
  nextMs(isUrgent: boolean): number {
    return isUrgent ? this.#urgentAtMs : this.#quietAtMs;
  }
}
