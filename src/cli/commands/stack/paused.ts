/** As under Compose, a command that starts services fails if a container of theirs stays paused. */
import { failedPrecondition } from '../../../base/errors.ts';
import type { Task } from '../../../model/objects.ts';
import { keyOf } from '../../../model/stack/compose-names.ts';
import { isLive } from '../../../model/task-state.ts';

export function isFrozen(task: Task): boolean {
  return isLive(task) && task.status.container?.paused === true;
}

/** @param services the full names of the services that should run. */
export function requireUnpaused(stack: string, services: readonly string[], tasks: readonly Task[]): void {
  const paused = new Set(tasks.filter(isFrozen).map(({ serviceAnnotations }) => serviceAnnotations.name));
  const keys = services.filter((name) => paused.has(name)).map((name) => keyOf(stack, name));
  if (keys.length > 0)
    throw failedPrecondition(
      `cannot start a paused container; use "swarmd compose -p ${stack} unpause ${keys.join(' ')}"`,
    );
}
