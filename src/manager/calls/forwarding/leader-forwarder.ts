/**
 * Routes calls to the leader, and waits for one during an election.
 * Invariants:
 * - A call waits at most `LEADER_WAIT_MS` for a leader.
 * - A call that loses its leader is retried on the next one, for up to `CALL_RETRY_MS`.
 * - A finished call leaves no timer or listener behind.
 */
import type { Clock } from '../../../base/clock.ts';
import { type ErrorCode, SwarmdError } from '../../../base/errors.ts';
import type { RaftMember } from '../../../raft/types.ts';
import type { RpcConnection } from '../../../rpc/types.ts';

export interface LeaderForwarderDependencies {
  readonly clock: Clock;
  /** The known leader. This manager counts as leader only once it is ready to serve. */
  leader(): RaftMember | 'self' | null;
  /** The error for a call that finds no leader. */
  noLeader(): SwarmdError;
  connect(member: RaftMember, signal: AbortSignal): Promise<RpcConnection>;
}

/** How long a call waits for a leader. */
export const LEADER_WAIT_MS = 5_000;
/** How long after its start a call that lost its leader is still retried. */
export const CALL_RETRY_MS = 20_000;
/** Delay before retrying the same leader after it was unreachable or denied being leader. */
const RETRY_DELAY_MS = 100;

/** A call to run on the leader, locally or remotely. It must be a read, or carry an idempotency key. */
export interface AtLeader<T> {
  local(): Promise<T>;
  remote(connection: RpcConnection): Promise<T>;
}

/** The errors of a call during which the leader stopped, stepped down or was partitioned. */
const LEADER_LOST: ReadonlySet<ErrorCode> = new Set(['OUTCOME_UNKNOWN', 'UNAVAILABLE', 'CANCELLED']);

export class LeaderForwarder {
  readonly #dependencies: LeaderForwarderDependencies;
  readonly #waiting = new Set<() => void>();
  readonly #stop = new AbortController();

  constructor(dependencies: LeaderForwarderDependencies) {
    this.#dependencies = dependencies;
  }

  /** The number of callers waiting for a leader. */
  get waiting(): number {
    return this.#waiting.size;
  }

  /** Wakes the waiting callers, because the leader may have changed. */
  notify(): void {
    for (const wake of [...this.#waiting]) wake();
  }

  /** Ends every wait with UNAVAILABLE. */
  stop(): void {
    this.#stop.abort();
    this.notify();
  }

  /** Resolves at the next `notify`, or when `signal` aborts. */
  changed(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        signal.removeEventListener('abort', done);
        this.#waiting.delete(done);
        resolve();
      };
      if (signal.aborted) {
        resolve();
        return;
      }
      signal.addEventListener('abort', done, { once: true });
      this.#waiting.add(done);
    });
  }

  /**
   * Runs a call on the leader. Rejects with the call's own error, with NO_LEADER after {@link LEADER_WAIT_MS} without a
   * leader, or with CANCELLED. If a leader was lost during the call and no retry settled the outcome, rejects with that
   * original error, because NO_LEADER would imply that nothing was done.
   */
  async atLeader<T>(signal: AbortSignal, call: AtLeader<T>): Promise<T> {
    const { clock } = this.#dependencies;
    const beganMs = clock.monotonicMs();
    let deadlineMs = beganMs + LEADER_WAIT_MS;
    let leaderLostError: unknown = null;
    for (;;) {
      const reached = await this.#connectToLeader(signal, deadlineMs - clock.monotonicMs()).catch(
        (error: unknown) => {
          throw leaderLostError ?? error;
        },
      );
      const leader = this.#leaderName();
      try {
        return await (reached === 'self' ? call.local() : call.remote(reached));
      } catch (error) {
        const code = error instanceof SwarmdError ? error.code : 'INTERNAL';
        const wasLost = LEADER_LOST.has(code);
        const nowMs = clock.monotonicMs();
        if (wasLost && nowMs < beganMs + CALL_RETRY_MS) deadlineMs = nowMs + LEADER_WAIT_MS;
        if (wasLost) leaderLostError = error;
        else if (code !== 'NO_LEADER') throw error;
        if (signal.aborted || nowMs >= deadlineMs) throw leaderLostError ?? error;
      }
      await this.#anotherLeader(leader, signal);
    }
  }

  /** Runs `work` with a signal that also aborts when `leader` no longer leads, so a dead one is not awaited. */
  async whileLeads<T>(
    leader: RaftMember,
    signal: AbortSignal,
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const abort = new AbortController();
    const check = (): void => {
      if (signal.aborted || this.#stop.signal.aborted || this.#leaderName() !== leader.nodeId)
        abort.abort(new SwarmdError('UNAVAILABLE', `node ${leader.nodeId} no longer leads`));
    };
    signal.addEventListener('abort', check, { once: true });
    this.#waiting.add(check);
    check();
    try {
      return await work(abort.signal);
    } finally {
      signal.removeEventListener('abort', check);
      this.#waiting.delete(check);
    }
  }

  /** Resolves when `leader` is no longer the leader, or after {@link RETRY_DELAY_MS} at the latest. */
  async #anotherLeader(leader: string | null, signal: AbortSignal): Promise<void> {
    const enough = new AbortController();
    const end = (): void => enough.abort();
    const timer = this.#dependencies.clock.setTimer(RETRY_DELAY_MS, end);
    signal.addEventListener('abort', end, { once: true });
    while (!enough.signal.aborted && this.#leaderName() === leader) await this.changed(enough.signal);
    timer.cancel();
    signal.removeEventListener('abort', end);
  }

  #leaderName(): string | null {
    const leader = this.#dependencies.leader();
    return leader === null || leader === 'self' ? leader : leader.nodeId;
  }

  /** Connects to the leader, retrying for `waitMs`. */
  async #connectToLeader(signal: AbortSignal, waitMs: number): Promise<RpcConnection | 'self'> {
    const { clock, connect } = this.#dependencies;
    if (this.#dependencies.leader() === 'self' && !signal.aborted && !this.#stop.signal.aborted)
      return 'self';
    const giveUp = new AbortController();
    const end = (): void => giveUp.abort(new SwarmdError('CANCELLED', 'the call was cancelled'));
    const timer = clock.setTimer(waitMs, end);
    signal.addEventListener('abort', end, { once: true });
    try {
      for (;;) {
        const leader = await this.#await(signal, giveUp.signal);
        if (leader === 'self') return leader;
        try {
          return await this.whileLeads(leader, giveUp.signal, (abort) => connect(leader, abort));
        } catch (error) {
          if (signal.aborted) throw error;
          if (giveUp.signal.aborted) throw this.#unreachable(leader, error);
          await this.#anotherLeader(leader.nodeId, giveUp.signal);
        }
      }
    } finally {
      timer.cancel();
      signal.removeEventListener('abort', end);
    }
  }

  async #await(signal: AbortSignal, giveUp: AbortSignal): Promise<RaftMember | 'self'> {
    for (;;) {
      if (this.#stop.signal.aborted)
        throw new SwarmdError('UNAVAILABLE', 'the daemon is stopping; try another manager');
      if (signal.aborted) throw new SwarmdError('CANCELLED', 'the call was cancelled');
      const leader = this.#dependencies.leader();
      if (leader !== null) return leader;
      if (giveUp.aborted) throw this.#dependencies.noLeader();
      await this.changed(giveUp);
    }
  }

  #unreachable(leader: RaftMember, cause: unknown): SwarmdError {
    return new SwarmdError(
      'UNAVAILABLE',
      `the leader (node ${leader.nodeId} at ${leader.address}) cannot be reached from this manager; check that it runs, and the network between the two`,
      { cause, details: { nodeId: leader.nodeId, address: leader.address } },
    );
  }
}
