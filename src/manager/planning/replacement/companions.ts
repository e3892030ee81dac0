/** The tasks that cannot run without each other, and therefore yield together. */
import type { NodeId } from '../../../model/ids.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { holdsPlace, isDesired } from '../../../model/task-state.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import { isGang } from '../../../model/workload/jobs.ts';
import type { Rule } from './rules.ts';

const isPlaced = (task: Task): boolean => isDesired(task) && holdsPlace(task);
const uses = (a: Task, b: Task): boolean => a.providers?.some(({ taskId }) => taskId === b.id) === true;

/** The task, and those that stop with it: its gang, its sharers, in a `group` its providers too, and theirs in turn. */
export function withCompanions(
  view: StateView,
  task: Task,
  together: Rule['together'] = 'group',
): readonly Task[] {
  const sharers = view.derived(sharerIndex);
  const linked = new Map([[task.id, task]]);
  const gangs = new Set<Service>();
  for (const one of linked.values()) {
    const service = view.get('service', one.serviceId);
    if (service === undefined) continue;
    if (isGang(service.spec) && !gangs.has(service)) {
      gangs.add(service);
      for (const other of view.tasksOfService(service.id)) if (isPlaced(other)) linked.set(other.id, other);
    }
    if (!sharers.mayLink(one)) continue;
    for (const other of view.tasksOfNode(one.nodeId as NodeId))
      if (isPlaced(other) && (uses(other, one) || (together === 'group' && uses(one, other))))
        linked.set(other.id, other);
  }
  return [...linked.values()];
}
