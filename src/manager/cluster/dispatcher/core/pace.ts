/** When changes are sent. */

/** Largest number of recipients for which urgent broadcasts are not delayed. */
const UNDELAYED_NODES_MAX = 50;
/** Delay between broadcasts, per recipient, above that size. */
const DELAY_PER_NODE_MS = 0.5;
/** Minimum delay for non-urgent changes (new services, which have no endpoints yet). They wait four times as long. */
const NON_URGENT_DELAY_MIN_MS = 100;
/** In a cluster above that size, so many tasks go out at once, and further ones at this interval on average. */
const TASK_INTERVAL_MS = 3;
const BURST_MS = UNDELAYED_NODES_MAX * TASK_INTERVAL_MS;
/** The longest that a set waits for that, at first. */
export const HOLD_MAX_MS = 250;
/** While tasks keep coming faster, a set may wait for this share of the time that they have done so, up to a limit. */
const HOLD_SHARE = 0.25;
export const SUSTAINED_HOLD_MAX_MS = 1_000;

/**
 * Rate limit for broadcasts, which send shared records to all the nodes that they concern. After one with few recipients
 * the next goes out at once. After one with many, changes are batched for a while;
 * otherwise a thousand new services would cost a million messages.
 */
export class BroadcastPace {
  #urgentAtMs = 0;
  #nonUrgentAtMs = NON_URGENT_DELAY_MIN_MS;
  /** When the tasks so far would have gone out at their interval. */
  #tasksUntilMs = 0;
  /** When the current run of holds began, and when its last hold ended. */
  #load = { fromMs: 0, untilMs: -Infinity };

  /** Until then nothing is sent, so that a large deployment costs each node one message for many tasks. */
  get heldUntilMs(): number {
    return this.#tasksUntilMs - BURST_MS;
  }

  /** Records that `tasks` were sent, in a cluster of `connected` nodes. */
  recordTasks(nowMs: number, tasks: number, connected: number): void {
    if (connected <= UNDELAYED_NODES_MAX) return;
    const untilMs = Math.max(this.#tasksUntilMs, nowMs) + tasks * TASK_INTERVAL_MS;
    const fromMs = nowMs - this.#load.untilMs > SUSTAINED_HOLD_MAX_MS ? nowMs : this.#load.fromMs;
    const holdMs = Math.min(Math.max(HOLD_MAX_MS, (nowMs - fromMs) * HOLD_SHARE), SUSTAINED_HOLD_MAX_MS);
    this.#tasksUntilMs = Math.min(untilMs, nowMs + BURST_MS + holdMs);
    if (this.heldUntilMs > nowMs) this.#load = { fromMs, untilMs: this.heldUntilMs };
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
