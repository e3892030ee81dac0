/** Tasks that a node is still stopping although its managers do not know them, as after a recovery of the cluster. */
import type { NodeDescription, Task } from '../objects.ts';
import { writtenVolumes } from '../placement/local-volumes.ts';
import { stopTimeMs } from '../pod.ts';

/** Two tasks can be rivals only if they have one of these in common. */
export function rivalryNames(task: Task): string[] {
  return [
    `service ${task.serviceAnnotations.name}`,
    ...writtenVolumes(task).map(({ name }) => `volume ${name}`),
  ];
}

export function withForgottenTasks(description: NodeDescription, tasks: readonly Task[]): NodeDescription {
  if (tasks.length === 0) return description;
  const names = [...new Set(tasks.flatMap(rivalryNames))].sort();
  const stopMs = Math.max(...tasks.map(({ spec }) => stopTimeMs(spec)));
  return { ...description, forgottenTasks: { names, stopMs } };
}
