/** The service label with which a task may fail its health check until that first passes (ADR 98). */
import type { Task } from '../objects.ts';

export const SLOW_START_LABEL = 'swarmd.slow-start';

/** Whether a failing health check leaves the task running. */
export function mayStartSlowly({ serviceAnnotations }: Task, { state }: Task['status']): boolean {
  return state === 'starting' && serviceAnnotations.labels[SLOW_START_LABEL] === 'true';
}
