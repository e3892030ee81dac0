/** When changes are sent. */

/** Largest number of recipients for which urgent broadcasts are not delayed. */
const UNDELAYED_NODES_MAX = 50;
/** Delay between broadcasts, per recipient, above that size. */
const DELAY_PER_NODE_MS = 0.5;
/** Minimum delay for non-urgent changes (new services, which have no endpoints yet). They wait four times as long. */
const NON_URGENT_DELAY_MIN_MS = 100;
/** In a cluster above that size, so many sets with tasks go out at once, and further ones at this interval on average. */
const TASK_SET_INTERVAL_MS = 3;
const BURST_MS = UNDELAYED_NODES_MAX * TASK_SET_INTERVAL_MS;
/** The longest that a set waits for that. */
export const HOLD_MAX_MS = 250;

/**
 * Rate limit for broadcasts, which send shared records to all the nodes that they concern. After one with few recipients
 * the next goes out at once. After one with many, changes are batched for a while;
 * otherwise a thousand new services would cost a million messages.
 */
export class BroadcastPace {
  #urgentAtMs = 0;
  #nonUrgentAtMs = NON_URGENT_DELAY_MIN_MS;
  /** When the sets with tasks so far would have gone out at their interval. */
  #tasksUntilMs = 0;

  /** Until then nothing is sent, so that a large deployment costs each node one message for many tasks. */
  get heldUntilMs(): number {
    return this.#tasksUntilMs - BURST_MS;
  }

  /** Records that `nodes` of `connected` nodes were sent tasks. */
  recordTasks(nowMs: number, nodes: number, connected: number): void {
    if (connected <= UNDELAYED_NODES_MAX) return;
    const untilMs = Math.max(this.#tasksUntilMs, nowMs) + nodes * TASK_SET_INTERVAL_MS;
    this.#tasksUntilMs = Math.min(untilMs, nowMs + BURST_MS + HOLD_MAX_MS);
  }

  /** Records a broadcast to `nodes` recipients. A non-urgent broadcast does not delay urgent ones. */
  recordBroadcast(nowMs: number, nodes: number, wasUrgent: boolean): void {
    const delayMs = nodes > UNDELAYED_NODES_MAX ? nodes * DELAY_PER_NODE_MS : 0;
    if (wasUrgent) this.#urgentAtMs = nowMs + delayMs;
    this.#nonUrgentAtMs = nowMs + Math.max(NON_URGENT_DELAY_MIN_MS, 4 * delayMs);
  }

  /** The earliest time for the next broadcast. */
  nextMs(isUrgent: boolean): number {
    return isUrgent ? this.#urgentAtMs : this.#nonUrgentAtMs;
  }
}
