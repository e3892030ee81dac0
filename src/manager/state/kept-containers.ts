/** Finds the container that a slot has kept for its next task. */
import { deepEqual } from '../../base/deep-equal.ts';
import type { Service, Task } from '../../model/objects.ts';
import {
  canPassOnContainer,
  containerIdOf,
  isKept,
  type TaskWithContainer,
  followsInterruption,
} from '../../model/slots/kept-container.ts';
import { predatesRestart, runSameTasks } from '../../model/task-currency.ts';
import { isLive } from '../../model/task-state.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { clusterSupports } from './feature-levels.ts';
import { hostnameOf } from './hostname.ts';
import { reverseIndex } from './reverse-index.ts';
import type { StateView } from './view.ts';
import { replicaKey } from '../../model/slots/slot.ts';
import { hasLastingReplicas } from '../../model/workload/in-place.ts';
import { hasOtherFiles } from '../../model/stack/file-copies.ts';

export function keepsStoppedTasks(view: StateView, { spec }: Service): boolean {
  return hasLastingReplicas(spec) && clusterSupports(view, 'keptContainers');
}

const keptIndex = reverseIndex('task', (task) => (isKept(task) ? [task.serviceId, replicaKey(task)] : []), [
  'kept',
  'desiredState',
]);

export function hasKeptContainers(view: StateView, { id }: Service): boolean {
  const [first] = view.derived(keptIndex).ids.get(id);
  return first !== undefined;
}

/** Whether the task's container is what the service would create now. */
export function fitsService({ spec }: Service, task: Task): boolean {
  if (hasOtherFiles(task, spec.task)) return false;
  return runSameTasks({ task: task.spec, endpoint: task.endpointSpec ?? spec.endpoint }, spec);
}

/** Whether only a dependency's update has outdated the task, and its successor can have its container. */
export function needsOnlyRestart(view: StateView, service: Service, task: Task): boolean {
  if (!predatesRestart(service, task) || !keepsStoppedTasks(view, service)) return false;
  const staysPlaced = deepEqual(task.spec.placement.constraints, service.spec.task.placement.constraints);
  return staysPlaced && canPassOnContainer(task) && fitsService(service, task);
}

/** The earlier task whose container `task` is to take over. */
export function keeperFor(view: StateView, task: Task): Task | undefined {
  if (!traitsOf(task.serviceAnnotations).keepsContainer || !isLive(task)) return undefined;
  const [id = ''] = view.derived(keptIndex).ids.get(replicaKey(task));
  const [keeper, service] = [view.get('task', id), view.get('service', task.serviceId)];
  if (keeper === undefined || service === undefined || hasLaterMate(view, service, task)) return undefined;
  return fitsService(service, keeper) && fitsService(service, task) ? keeper : undefined;
}

/** During a start-first update a slot has two tasks. If both wanted the container, one would wait for ever. */
function hasLaterMate(view: StateView, service: Service, task: Task): boolean {
  const isLater = (one: Task): boolean =>
    one.specVersion > task.specVersion && replicaKey(one) === replicaKey(task) && isLive(one);
  return task.specVersion < service.specVersion && view.tasksOfService(service.id).some(isLater);
}

export function withKeptContainer(view: StateView, task: Task): TaskWithContainer {
  const keeper = keeperFor(view, task);
  if (keeper === undefined) return task;
  const elsewhere = keeper.nodeId !== task.nodeId && { otherNode: hostnameOf(view, keeper.nodeId) };
  // A move to another node is the purpose of a drain or a failover, and deserves no warning.
  if (elsewhere && followsInterruption(task)) return task;
  return { ...task, inherits: { containerId: containerIdOf(keeper), ...elsewhere } };
}
