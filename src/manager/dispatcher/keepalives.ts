/**
 * Heartbeats of nodes over their watches, answered together once a period: a thousand of them cost the leader a wake-up, not
 * a thousand, and no TLS (ADR 16).
 *
 * Data owned: in which round each node is to have asked, and the timer while there is one. Rounds are a period apart on a fixed
 * grid, as the questions of a node are, so that one look finds each. Invariant: what is not asked in time is not waited for;
 * the node then sends a whole heartbeat.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { KEEPALIVE_BYTES_MAX } from '../../model/session/liveness.ts';
import type { NodeId } from '../../model/ids.ts';
import type { KeepaliveConnection } from '../../rpc/types.ts';

interface Expected {
  readonly nodeId: NodeId;
  readonly answer: () => boolean;
  /** Rounds from one question to the next. */
  readonly periods: number;
  round: number;
  /** Rounds in a row that found no question. */
  misses: number;
}

/** Periods after which a node that did not ask is expected no more. */
const LATE_PERIODS_MAX = 3;

/** Questions at a pace that is new to a node: in a cluster that grows, it is soon to be told a slower one. */
const FIRST_BEATS = 8;

export class KeepaliveResponder {
  readonly #clock: Clock;
  readonly #onBeat: (nodeId: NodeId, nowMs: number) => number;
  readonly #expected = new Map<NodeId, Expected>();
  readonly #byRound = new Map<number, Set<Expected>>();
  /** The next round. Its time is this many periods of the monotonic clock. */
  #round = 0;
  #timer: Timer | null = null;

  /** `onBeat` returns the periods that the node's heartbeats are to be apart by now. */
  constructor(clock: Clock, onBeat: (nodeId: NodeId, nowMs: number) => number) {
    this.#clock = clock;
    this.#onBeat = onBeat;
  }

  /**
   * Lets the node ask over `watch` every `everyMs`, a whole number of periods, from now on.
   * `heartbeatMs`, the period, stays the same until {@link clear}.
   * @returns how often it may until its next whole heartbeat; 0: it cannot be answered there.
   */
  expect(
    nodeId: NodeId,
    watch: KeepaliveConnection | null | undefined,
    everyMs: number,
    heartbeatMs: number,
  ): number {
    if (watch?.answer === undefined) return 0;
    const before = this.#expected.get(nodeId);
    if (before !== undefined) this.#byRound.get(before.round)?.delete(before);
    const round = Math.ceil(this.#clock.monotonicMs() / heartbeatMs);
    const periods = Math.round(everyMs / heartbeatMs);
    const expected = { nodeId, answer: watch.answer, periods, round, misses: 0 };
    this.#expected.set(nodeId, expected);
    this.#putOff(expected, periods);
    if (this.#timer === null) {
      this.#round = round;
      this.#arm(heartbeatMs);
    }
    return before?.periods === periods ? KEEPALIVE_BYTES_MAX : FIRST_BEATS;
  }

  /** Answers nobody until it is expected again. */
  clear(): void {
    this.#expected.clear();
    this.#byRound.clear();
    this.#timer?.cancel();
    this.#timer = null;
  }

  #putOff(expected: Expected, rounds: number): void {
    expected.round += rounds;
    const others = this.#byRound.get(expected.round);
    if (others === undefined) this.#byRound.set(expected.round, new Set([expected]));
    else others.add(expected);
  }

  #arm(heartbeatMs: number): void {
    const delayMs = Math.max(0, this.#round * heartbeatMs - this.#clock.monotonicMs());
    this.#timer = this.#clock.setTimer(delayMs, () => {
      this.#answerRound();
      if (this.#expected.size > 0) this.#arm(heartbeatMs);
      else this.clear();
    });
  }

  #answerRound(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const expected of this.#byRound.get(this.#round) ?? []) {
      if (expected.answer()) {
        // A new leader would not wait for one that is much slower than its role and the cluster's size call for.
        const isTooSlow = this.#onBeat(expected.nodeId, nowMs) < expected.periods - 1;
        if (isTooSlow) this.#expected.delete(expected.nodeId);
        // It may have been late on its way only, and keep to its pace.
        else this.#putOff(expected, Math.max(1, expected.periods - Math.min(1, expected.misses)));
        expected.misses = 0;
      } else if (expected.misses++ < LATE_PERIODS_MAX) this.#putOff(expected, 1);
      else this.#expected.delete(expected.nodeId);
    }
    this.#byRound.delete(this.#round++);
  }
}
