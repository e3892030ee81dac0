/** The `--timeout` of a command that stops tasks. It is a label of the service, because a task's spec cannot change. */
import type { Labels } from '../meta.ts';
import type { Task } from '../objects.ts';

export const STOP_TIMEOUT_LABEL = 'swarmd.stop-timeout';

/** Replaces the grace period of the tasks that existed at the command, so a label that stays affects no later one. */
export interface StopTimeout {
  readonly graceMs: number;
  readonly createdByMs: number;
}

export function stopTimeoutLabels(seconds: number, tasks: readonly Pick<Task, 'meta'>[]): Labels {
  const createdByMs = tasks.reduce((latest, { meta }) => Math.max(latest, meta.createdAt), 0);
  return { [STOP_TIMEOUT_LABEL]: `${seconds}@${Math.ceil(createdByMs)}` };
}

export function stopTimeoutOf({ labels }: { readonly labels: Labels }): StopTimeout | undefined {
  const match = /^(\d{1,5})@(\d{1,15})$/.exec(labels[STOP_TIMEOUT_LABEL] ?? '');
  return match === null ? undefined : { graceMs: Number(match[1]) * 1_000, createdByMs: Number(match[2]) };
}

/** The grace period of the task's main container; undefined if its own applies. */
export function stopTimeoutMs({ meta }: Pick<Task, 'meta'>, timeout?: StopTimeout): number | undefined {
  return timeout !== undefined && meta.createdAt <= timeout.createdByMs ? timeout.graceMs : undefined;
}
