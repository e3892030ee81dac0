/** Finds the anonymous volumes of a project's task. Images declare some, so only the nodes' reports tell of them. */
import type { ClusterNode, Task } from '../../../model/objects.ts';
import { anonymousPrefix, isOfProject } from '../../../model/stack/project.ts';
import type { StateView } from '../../state/view.ts';
import { currentHolder, volumeIndex } from '../../state/volume-index.ts';

/** The nodes that report anonymous volumes of the task's slot. */
export function anonymousHolders(view: StateView, task: Task): readonly ClusterNode[] {
  if (!isOfProject(task.serviceAnnotations)) return [];
  const prefix = anonymousPrefix(task);
  return view
    .derived(volumeIndex)
    .reporters.get(prefix)
    .map((node) => currentHolder(view, node, prefix));
}

/** The newest other task of the slot that has had a container. */
export function lastUser(view: StateView, task: Task): Task | undefined {
  let last: Task | undefined;
  for (const other of view.tasksOfService(task.serviceId)) {
    const { state, container } = other.status;
    if (other.slot !== task.slot || other.id === task.id || (state !== 'running' && container === undefined))
      continue;
    if (last === undefined || other.meta.createdAt > last.meta.createdAt) last = other;
  }
  return last;
}
