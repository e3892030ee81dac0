/** When changes are sent. */

/** Largest number of recipients for which urgent broadcasts are not delayed. */
const UNDELAYED_NODES_MAX = 50;
/** Delay between broadcasts, per recipient, above that size. */
const DELAY_PER_NODE_MS = 0.5;
/** Minimum delay for non-urgent changes (new services, which have no endpoints yet). They wait four times as long. */
const NON_URGENT_DELAY_MIN_MS = 100;
/** Pause after tasks went to more than that many nodes at once: per node, and at most. */
const HOLD_PER_NODE_MS = 3;
export const HOLD_MAX_MS = 250;

/**
 * Rate limit for broadcasts, which send shared records to all the nodes that they concern. After one with few recipients
 * the next goes out at once. After one with many, changes are batched for a while;
 * otherwise a thousand new services would cost a million messages.
 */
export class BroadcastPace {
  #urgentAtMs = 0;
  #nonUrgentAtMs = NON_URGENT_DELAY_MIN_MS;
  /** Until then nothing is sent. */
  heldUntilMs = 0;

  /** Records that `nodes` were sent tasks. A large deployment then costs each node one message for many tasks. */
  recordTasks(nowMs: number, nodes: number): void {
    if (nodes > UNDELAYED_NODES_MAX)
      this.heldUntilMs = nowMs + Math.min(HOLD_MAX_MS, nodes * HOLD_PER_NODE_MS);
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
