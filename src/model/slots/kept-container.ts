/** A project's container passes from a task that has ended to the next task of its slot (ADR 140). */
import type { Task } from '../objects.ts';
import { isPod } from '../pod.ts';
import { earlyPorts } from '../variables/node-ports.ts';
import { isFenced } from '../workload/exclusivity.ts';

/** On a container: the id of the task, or of the member of a pod, that created it. */
export const TASK_LABEL = 'swarmd.task';

/** A task as its node gets it. */
export type TaskWithContainer = Task & {
  /** The container that its slot has kept. `otherNode` is its node's host name, if the task runs elsewhere. */
  readonly inherits?: { readonly containerId: string; readonly otherNode?: string };
};

/** Ends the warning of a task that could not take the container over. */
export const NEW_CONTAINER = 'so it has a new one without the files outside its volumes';

/** '' if the task has had no container. */
export function containerIdOf({ status }: Pick<Task, 'status'>): string {
  return status.container?.containerId ?? '';
}

/** A pod's members, a fence's permit and a port that a variable names each belong to one task. */
export function canPassOnContainer(task: Task): boolean {
  const { spec, status, removedAt } = task;
  if (containerIdOf(task) === '' || status.state === 'orphaned' || removedAt !== undefined) return false;
  return spec.runtime === 'docker' && !isPod(spec) && !isFenced(spec) && earlyPorts(task).length === 0;
}

export function isKept({ kept, desiredState }: Task): boolean {
  return kept === true && desiredState === 'shutdown';
}

/** Whether the task's slot was stopped after it, or was finished and has been started again. */
export function isOfEarlierRun({ kept, finished, desiredState }: Task): boolean {
  return (
    desiredState === 'shutdown' && (finished === false || (finished === undefined && kept !== undefined))
  );
}
