/** The watchdog, which ends fenced tasks when the node's lease does, without the daemon or the engine (ADR 90). */
import type { TaskId } from '../../model/ids.ts';
import type { Task } from '../../model/objects.ts';

/** How long the watchdog leaves a task to the daemon after the lease has ended. Part of `FENCE_MARGIN_MS`. */
export const WATCHDOG_DELAY_MS = 1_000;

/** The agent's side. Times are on the agent's monotonic clock. Only `guard` throws. */
export interface Watchdog {
  /** Takes over tasks that may run already. Returns the end of the lease in force, or `firstLeaseEndMs` if none is. */
  adopt(tasks: readonly Task[], firstLeaseEndMs: number): number;
  renew(leaseEndMs: number): void;
  /** Guards a task that is about to be created or started. Idempotent. Throws if the task must not start. */
  guard(task: Task): void;
  /** The daemon is stopping the task, so the watchdog sends no stop signal of its own. It still kills in time. */
  stopping(taskId: TaskId): void;
  /** The task has ended. */
  release(taskId: TaskId): void;
  /** The task has been removed. */
  forget(taskId: TaskId): void;
}

/**
 * How the processes of one container are found in /proc. Neither form can match a later user of a pid.
 * `replaces` is the container of its previous run, which has exited.
 */
export type Target = { readonly stopSignal: string } & (
  | { readonly kind: 'cgroup'; readonly containerId: string; readonly replaces?: string }
  | { readonly kind: 'session'; readonly pid: number; readonly startTicks: number }
);

/** A runtime's side. Ids are those of single containers, also within a pod. */
export interface WatchdogTargets {
  /**
   * A directory that exists until the watchdog fires; null if the task is not guarded.
   * @param firstTask the task that created the container. Its path leads there from `beforeStart` on.
   */
  permitOf(id: TaskId, firstTask?: TaskId): string | null;
  /** Records a container that is about to start. Throws if it must not. */
  beforeStart(id: TaskId, target: Target, firstTask?: TaskId): void;
  /** Records a container that runs, since a daemon without a watchdog may have started it. */
  found(id: TaskId, target: Target): void;
}
