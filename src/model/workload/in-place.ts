/** Which tasks start their own containers again, and after which exits (ADR 139). */
import { defaultRestartPolicy } from '../defaults.ts';
import type { Service, Task } from '../objects.ts';
import type { RestartPolicy, ServiceSpec, TaskSpec } from '../spec.ts';
import type { OneShot } from './one-shot.ts';
import { restartDelayMs } from './rollout-limits.ts';
import { isJob } from './service-mode.ts';
import { traitsOf } from './traits.ts';

/** Docker's back-off: its first delay, and the length of a run after which it begins again. */
export const FIRST_DELAY_MS = 100;
export const GOOD_RUN_MS = 10_000;

/** What a node needs to know of the service, to tell a final exit from one that it restarts. */
export interface InPlace {
  /** Another service waits for it to complete. */
  readonly isAwaited?: true;
  readonly oneShot?: OneShot;
}

/** A task as its node gets it. Without `inPlace`, every exit ends the task. */
export type TaskInPlace = Task & { readonly inPlace?: InPlace };

/**
 * Whether the task restarts in place, given a cluster and a node at feature level 9. It goes by the service's
 * present labels, because a change of labels replaces no task.
 */
export function keepsItsContainer({ spec }: Pick<Service, 'spec'>, task: Pick<Task, 'spec'>): boolean {
  return hasLastingReplicas(spec) && canRunAgain(task.spec);
}

/** Whether a replica stays the same through exits and stops. Each run of a job is new. */
export function hasLastingReplicas(spec: ServiceSpec): boolean {
  return traitsOf(spec).keepsContainer && !isJob(spec);
}

/** Whether the task has containers that can start twice. With `pod`, each run gets a fresh copy. */
export function canRunAgain({ runtime, pod }: TaskSpec): boolean {
  return runtime === 'docker' && pod === undefined;
}

export function hasDefaultDelay({ delayMs, backoff }: RestartPolicy): boolean {
  return delayMs === defaultRestartPolicy.delayMs && backoff === undefined;
}

/**
 * The delay before a restart. A policy's own delay applies as it is; the default one only limits the back-off.
 * @param lastMs the delay before the run that has ended.
 */
export function delayInPlaceMs(policy: RestartPolicy, streak: number, lastMs: number, ranMs: number): number {
  const doubledMs = ranMs >= GOOD_RUN_MS ? 0 : Math.min(2 * lastMs, policy.delayMs);
  return Math.max(FIRST_DELAY_MS, hasDefaultDelay(policy) ? doubledMs : restartDelayMs(policy, streak));
}
