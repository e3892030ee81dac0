/** Has a runtime give the volumes of a starting task to their groups. */
import type { Platform, Task } from '../../model/objects.ts';
import { containersOf } from '../../model/pod.ts';
import { compareTaskStates } from '../../model/task-state.ts';
import { taskTemplateData } from '../../model/task-template.ts';
import type { LocalTask } from '../core/local-task.ts';
import { splitPod } from '../core/pod.ts';
import { expandMounts } from '../core/task-expansion.ts';
import type { Runtime } from '../types.ts';

interface Node {
  readonly hostname: string;
  platform(): Platform;
  localTasks(): Iterable<LocalTask>;
}

export async function groupVolumes(
  node: Node,
  runtime: Runtime,
  task: Task,
  signal: AbortSignal,
): Promise<void> {
  if (!containersOf(task.spec).some(({ mounts }) => mounts.some(({ group }) => group !== undefined))) return;
  // A container that starts again must find the modes that it has set.
  const state = Array.from(node.localTasks()).find(({ id }) => id === task.id)?.status.state;
  if (compareTaskStates(state ?? 'new', 'running') >= 0) return;
  const data = taskTemplateData(task, { hostname: node.hostname, platform: node.platform() });
  const members = splitPod(task).map(({ task: one }) => {
    const container = { ...one.spec.container, mounts: expandMounts(one.spec.container.mounts, data) };
    return { ...one, spec: { ...one.spec, container } };
  });
  await runtime.groupVolumes?.(task.id, members, signal);
}
