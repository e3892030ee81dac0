/** The service label with which a task may fail its health check until that first passes (ADR 98). */
import type { Task } from '../objects.ts';
import { isUnhealthyError } from '../status/texts.ts';
import { isStarting } from '../status/restarts.ts';

export const SLOW_START_LABEL = 'swarmd.slow-start';

/** Whether a failing health check leaves the task running. */
export function mayStartSlowly({ serviceAnnotations, spec }: Task, status: Task['status']): boolean {
  return isStarting(spec, status) && serviceAnnotations.labels[SLOW_START_LABEL] === 'true';
}

/** Whether the task's health check has used up its retries, and only the label keeps it running. */
export function isOverdue(task: Task): boolean {
  const { status } = task;
  return mayStartSlowly(task, status) && isUnhealthyError(status.error);
}
