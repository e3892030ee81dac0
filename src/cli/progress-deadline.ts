/**
 * PURE: when waiting for a service makes no sense any more, and why.
 *
 * Invariants:
 * 1. An update that is under way decides about its failed tasks itself; they count here once it has ended.
 * 2. Tasks that had ended before the wait began are nobody's failure now.
 */
import type { ServiceView } from '../model/api.ts';
import type { Task } from '../model/objects.ts';
import { isTerminalState } from '../model/task-state.ts';
import { isUpToDate } from '../model/task-currency.ts';
import { findCondition } from '../model/conditions.ts';
import { type Problem, taskProblem } from './output/progress.ts';

/** Tasks of one slot that may fail while somebody waits. */
export const SLOT_FAILURES_MAX = 5;
/** Time a task may go without a node or its image while nothing else of the service gets on, milliseconds. */
export const UNSCHEDULABLE_MS = 60_000;
/** The same for a task that was started and is not ready, milliseconds. */
export const NOT_READY_MS = 600_000;

/** Looks at one service again and again while somebody waits for it. */
export class ProgressDeadline {
  readonly #endedBefore: ReadonlySet<string>;
  readonly #failures = new Map<string, Set<string>>();
  #stuckSince: number | null = null;
  #done = -1;

  /** `tasks` are the service's when the wait begins. */
  constructor(tasks: readonly Task[]) {
    this.#endedBefore = new Set(tasks.filter(hasFailed).map((task) => task.id));
  }

  /** Why the service will not come up by waiting; null while it may. `done` counts its tasks that are as wanted. */
  lostBecause(service: ServiceView, tasks: readonly Task[], done: number, nowMs: number): Problem | null {
    const own = tasks.filter((task) => isOfNow(service, task) && task.desiredState !== 'remove');
    const failing = this.#countFailures(service, own);
    const { state } = service.updateStatus ?? {};
    if (state !== 'updating' && state !== 'rollback_started') {
      const alive = new Set(
        own.filter((task) => !isTerminalState(task.status.state)).map((task) => slotOf(service, task)),
      );
      const given = own.find(
        (task) => task.finished === true && hasFailed(task) && !alive.has(slotOf(service, task)),
      );
      if (given !== undefined)
        return taskProblem(
          given,
          `task ${given.id.slice(0, 12)} ${given.status.state} and is not started again: ${given.status.error}`,
        );
      if (failing !== undefined) {
        return taskProblem(
          failing,
          `${SLOT_FAILURES_MAX} tasks in a row ended, the last one (${failing.id.slice(0, 12)}) with: ${failing.status.error}`,
        );
      }
    }
    return this.#stuckBecause(own, done, nowMs);
  }

  /** A task that just failed as the last of too many of its slot. */
  #countFailures(service: ServiceView, own: readonly Task[]): Task | undefined {
    let last: Task | undefined;
    for (const task of own) {
      if (!hasFailed(task) || this.#endedBefore.has(task.id)) continue;
      const slot = slotOf(service, task);
      const failed = this.#failures.get(slot) ?? new Set();
      this.#failures.set(slot, failed);
      if (failed.has(task.id)) continue;
      failed.add(task.id);
      if (failed.size >= SLOT_FAILURES_MAX) last = task;
    }
    return last;
  }

  #stuckBecause(own: readonly Task[], done: number, nowMs: number): Problem | null {
    const stuck = own.filter((task) => patienceMs(task) !== null);
    const goesOn = own.some((task) => isJobAtWork(task));
    if (stuck.length === 0 || goesOn || done !== this.#done) this.#stuckSince = null;
    this.#done = done;
    if (stuck.length === 0 || goesOn) return null;
    this.#stuckSince ??= nowMs;
    const waited = nowMs - this.#stuckSince;
    const lost = stuck.find((task) => waited >= (patienceMs(task) ?? 0));
    return lost === undefined ? null : taskProblem(lost, lost.status.error);
  }
}

function hasFailed({ status: { state } }: Task): boolean {
  return isTerminalState(state) && state !== 'complete' && state !== 'shutdown';
}

/** Made from what the service asks now; of a job, by its present run. */
function isOfNow(service: ServiceView, task: Task): boolean {
  return isUpToDate(service, task) && task.jobIteration === service.jobIteration;
}

function slotOf({ spec: { mode } }: ServiceView, task: Task): string {
  return mode.kind === 'global' || mode.kind === 'global-job' ? task.nodeId : String(task.slot);
}

/** Others of a job wait until this one is done. */
function isJobAtWork({ jobIteration, status: { state } }: Task): boolean {
  return jobIteration !== undefined && state === 'running';
}

/** How long a task may stay as it is; null: it gets on. */
function patienceMs(task: Task): number | null {
  const blocked = task.desiredState === 'shutdown' ? undefined : findCondition(task, 'Blocked');
  if (blocked === undefined) return null;
  return blocked.reason === 'NotReady' ? NOT_READY_MS : UNSCHEDULABLE_MS;
}
