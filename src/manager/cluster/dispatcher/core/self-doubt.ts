/**
 * How much longer a leader waits for overdue nodes when the fault may be its own (ADR 136). The ideas are the
 * local health of Lifeguard (Dadgar et al., 2018) and Kubernetes' rule for a zone that is mostly unhealthy.
 *
 * Invariant: the wait is bounded, so a leader that stays slow still finds a dead node.
 */
import {
  BACKLOG_MS_PER_NODE,
  BACKLOG_NODES_MIN,
  backlogMsOf,
  stallAllowanceMs,
} from '../../../../model/session/reconnect.ts';

/** The leader's stalls count half after this time. */
const HALF_LIFE_MS = 15_000;
/**
 * Stalls up to this many heartbeat periods in all are ordinary: a large cluster's leader pauses for seconds.
 * One stall counts for no more, because a single long one is a freeze, for which `afterPause` makes up.
 */
const HEALTHY_PERIODS = 2;
const HEALTHY_MS_MIN = 2_000;
/** A loss is suspicious from this many nodes on, if they are also more than half of all. */
const MANY_NODES = 3;

export interface Census {
  readonly nodes: number;
  /** Nodes that have missed a heartbeat. Nodes that fall silent together are not overdue together. */
  readonly late: number;
  readonly heartbeatMs: number;
}

const healthyMs = (heartbeatMs: number): number => Math.max(HEALTHY_MS_MIN, HEALTHY_PERIODS * heartbeatMs);

export class SelfDoubt {
  #stalls = { sumMs: 0, atMs: 0 };
  /** Since when nodes are overdue. The wait does not shrink as some return: the others are next in line. */
  #hold: { readonly sinceMs: number; readonly waitMs: number } | null = null;
  /** When the first node that is held expires; 0 if none is held. */
  untilMs = 0;

  stalled(pausedMs: number, nowMs: number, heartbeatMs: number): void {
    this.#stalls = {
      sumMs: this.#stalledMs(nowMs) + Math.min(pausedMs, healthyMs(heartbeatMs)),
      atMs: nowMs,
    };
  }

  #stalledMs(nowMs: number): number {
    return this.#stalls.sumMs / 2 ** ((nowMs - this.#stalls.atMs) / HALF_LIFE_MS);
  }

  #waitMs({ nodes, late, heartbeatMs }: Census, nowMs: number): number {
    const slowness = Math.min(1, this.#stalledMs(nowMs) / healthyMs(heartbeatMs) - 1);
    return Math.max(
      slowness * stallAllowanceMs(heartbeatMs, backlogMsOf(nodes)),
      late >= MANY_NODES && late > nodes / 2 ? stallAllowanceMs(heartbeatMs, 0) : 0,
      nodes < BACKLOG_NODES_MIN ? 0 : late * BACKLOG_MS_PER_NODE,
    );
  }

  /** Of the overdue nodes, each with its deadline, those that have had the extra time too. */
  expired<Id>(overdue: ReadonlyMap<Id, number>, census: Census, nowMs: number): Id[] {
    const sinceMs = this.#hold?.sinceMs ?? nowMs;
    const waitMs = Math.max(this.#hold?.waitMs ?? 0, this.#waitMs(census, nowMs));
    const gone: Id[] = [];
    this.#hold = { sinceMs, waitMs };
    this.untilMs = Infinity;
    for (const [id, deadlineMs] of overdue) {
      const endMs = Math.max(sinceMs, deadlineMs) + waitMs;
      if (nowMs >= endMs) gone.push(id);
      else this.untilMs = Math.min(this.untilMs, endMs);
    }
    if (gone.length === overdue.size) this.reset();
    return gone;
  }

  /** The next overdue node begins a new wait. */
  reset(): void {
    this.#hold = null;
    this.untilMs = 0;
  }
}
