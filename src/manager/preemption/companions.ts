/** The tasks that cannot run without each other, and therefore yield together. */
import type { NodeId } from '../../model/ids.ts';
import type { Task } from '../../model/objects.ts';
import { countsAsLoad } from '../scheduler/node-info.ts';
import { holdsPlace } from '../scheduler/usage.ts';
import { sharerIndex } from '../state/sharer-index.ts';
import type { StateView } from '../state/view.ts';
import { isGang } from '../../model/workload/jobs.ts';

const isPlaced = (task: Task): boolean => countsAsLoad(task) && holdsPlace(task);

/** The task, and those that stop with it: its gang, or all that it shares namespaces or volumes with. */
export function withCompanions(view: StateView, task: Task): readonly Task[] {
  const service = view.get('service', task.serviceId);
  if (service === undefined) return [task];
  if (isGang(service.spec)) return [...view.tasksOfService(service.id)].filter(isPlaced);
  const sharers = view.derived(sharerIndex);
  if (sharers.isEmpty || !sharers.includes(service)) return [task];
  const neighbours = [...view.tasksOfNode(task.nodeId as NodeId)].filter(isPlaced);
  const uses = (a: Task, b: Task): boolean => a.providers?.some(({ taskId }) => taskId === b.id) === true;
  const linked = new Map([[task.id, task]]);
  for (const one of linked.values())
    for (const other of neighbours) if (uses(one, other) || uses(other, one)) linked.set(other.id, other);
  return [...linked.values()];
}
