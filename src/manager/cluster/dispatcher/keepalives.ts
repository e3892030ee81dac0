/**
 * Responds to the keepalive bytes of all nodes in one round per period, so that a thousand heartbeats cost the leader
 * one wake-up and no TLS (ADR 16).
 *
 * Rounds lie on a fixed grid, one period apart like a node's keepalive bytes, so a single poll finds each byte. A node
 * whose byte is overdue is dropped, and falls back to a full heartbeat.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import { KEEPALIVE_BYTES_MAX } from '../../../model/session/liveness.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { KeepaliveConnection } from '../../../rpc/types.ts';

interface Expected {
  readonly nodeId: NodeId;
  readonly respond: () => boolean;
  /** Rounds between two keepalive bytes. */
  readonly periods: number;
  round: number;
  /** Consecutive rounds without a byte from the node. */
  misses: number;
}

/** Missed rounds after which a node is dropped. */
const LATE_PERIODS_MAX = 3;

/** Keepalive bytes allowed at a new interval. Few, since a growing cluster soon needs a longer one. */
const INITIAL_BYTES_MAX = 8;

export class KeepaliveResponder {
  readonly #clock: Clock;
  readonly #onHeartbeat: (nodeId: NodeId, nowMs: number) => number;
  readonly #expected = new Map<NodeId, Expected>();
  readonly #byRound = new Map<number, Set<Expected>>();
  /** The next round, which is due at this many periods on the monotonic clock. */
  #round = 0;
  #timer: Timer | null = null;

  /** `onHeartbeat` returns the current number of periods between the node's heartbeats. */
  constructor(clock: Clock, onHeartbeat: (nodeId: NodeId, nowMs: number) => number) {
    this.#clock = clock;
    this.#onHeartbeat = onHeartbeat;
  }

  /**
   * Expects a byte on `connection` every `everyMs`, a whole number of periods. The period, `heartbeatMs`, must stay the
   * same until {@link clear}.
   * @returns how many bytes the node may send before its next full heartbeat; 0 if the connection cannot carry them.
   */
  expect(
    nodeId: NodeId,
    connection: KeepaliveConnection | null | undefined,
    everyMs: number,
    heartbeatMs: number,
  ): number {
    if (connection?.echoPings === undefined) return 0;
    const before = this.#expected.get(nodeId);
    if (before !== undefined) this.#byRound.get(before.round)?.delete(before);
    const round = Math.ceil(this.#clock.monotonicMs() / heartbeatMs);
    const periods = Math.round(everyMs / heartbeatMs);
    const expected = { nodeId, respond: connection.echoPings, periods, round, misses: 0 };
    this.#expected.set(nodeId, expected);
    this.#postpone(expected, periods);
    if (this.#timer === null) {
      this.#round = round;
      this.#arm(heartbeatMs);
    }
    return before?.periods === periods ? KEEPALIVE_BYTES_MAX : INITIAL_BYTES_MAX;
  }

  /** Drops all nodes until they are expected again. */
  clear(): void {
    this.#expected.clear();
    this.#byRound.clear();
    this.#timer?.cancel();
    this.#timer = null;
  }

  #postpone(expected: Expected, rounds: number): void {
    expected.round += rounds;
    this.#byRound.getOrInsertComputed(expected.round, () => new Set()).add(expected);
  }

  #arm(heartbeatMs: number): void {
    const delayMs = Math.max(0, this.#round * heartbeatMs - this.#clock.monotonicMs());
    this.#timer = this.#clock.setTimer(delayMs, () => {
      this.#respondToRound();
      if (this.#expected.size > 0) this.#arm(heartbeatMs);
      else this.clear();
    });
  }

  #respondToRound(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const expected of this.#byRound.get(this.#round) ?? []) {
      if (expected.respond()) {
        // Drop a node that is much slower than its role and the cluster size require: a new leader would not wait for
        // it.
        const isTooSlow = this.#onHeartbeat(expected.nodeId, nowMs) < expected.periods - 1;
        if (isTooSlow) this.#expected.delete(expected.nodeId);
        // A late byte may only have been delayed in transit, with the node still on its schedule.
        else this.#postpone(expected, Math.max(1, expected.periods - Math.min(1, expected.misses)));
        expected.misses = 0;
      } else if (expected.misses++ < LATE_PERIODS_MAX) this.#postpone(expected, 1);
      else this.#expected.delete(expected.nodeId);
    }
    this.#byRound.delete(this.#round++);
  }
}
