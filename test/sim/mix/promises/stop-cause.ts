/** Infers why the managers gave a task up from its circumstances, since the cause that they state is under test. */
import { isDeepStrictEqual } from 'node:util';
import type { Store } from '../../../../src/manager/state/store.ts';
import type { ClusterNode, Service, Task } from '../../../../src/model/objects.ts';
import { TASK_DEADLINE_ERROR } from '../../../../src/model/status/texts.ts';
import { isWanted } from '../ledger.ts';
import { mountKey, mountKeys } from '../../../../src/manager/state/volume-holds.ts';

/** `forced` is whatever no promise limits: failures, scaling, removal, a forced drain, a node that no longer suits. */
export type StopCause = 'forced' | 'update' | 'drain' | 'rebalance' | 'preemption' | 'engine' | 'volume';

/** Understands the constraints and taints that the mix draws. */
function suits({ id, spec }: ClusterNode, task: Task): boolean {
  const { constraints, anyOf = [[]], tolerations = [] } = task.spec.placement;
  const holds = (constraint: string): boolean => {
    const [key, operator, value] = constraint.split(/([=!]=)/);
    if (key === 'node.id') return id === value;
    return ((key === 'node.role' ? spec.role : spec.labels['zone']) === value) === (operator === '==');
  };
  const isEvicted = tolerations.length === 0 && spec.taints?.some(({ effect }) => effect === 'no-execute');
  return !isEvicted && constraints.every(holds) && anyOf.some((list) => list.every(holds));
}

function isUpdated({ spec, specVersion, updateStatus }: Service, task: Task): boolean {
  if (task.specVersion === specVersion) return false;
  return updateStatus?.state.endsWith('completed') === false || !isDeepStrictEqual(task.spec, spec.task);
}

/** @param known the causes of the tasks that were given up earlier. */
export function stopCause(store: Store, task: Task, known: ReadonlyMap<string, StopCause>): StopCause {
  const service = store.get('service', task.serviceId);
  const node = store.get('node', task.nodeId);
  if (service === undefined || service.pendingDelete || task.desiredState === 'remove') return 'forced';
  if (task.removedAt !== undefined || task.eviction === TASK_DEADLINE_ERROR) return 'forced';
  if (node === undefined || node.status.state === 'down' || !suits(node, task)) return 'forced';
  if (task.status.healthy === false || !['running', 'rejected'].includes(task.status.state)) return 'forced';
  if (task.preemptedBy !== undefined) return 'preemption';
  const isHeld = [...store.all('volumeOperation')].some(
    ({ phase, fromNode, volumes, meta }) =>
      phase === 'holding' &&
      fromNode === node.id &&
      meta.version === task.meta.version &&
      volumes.some(({ name }) => mountKeys(task).includes(mountKey(name))),
  );
  if (isHeld) return node.spec.forceDrain === true ? 'forced' : 'volume';
  const isDrained = node.spec.availability === 'drain';
  for (const { taskId } of task.providers ?? []) {
    const provider = store.get('task', taskId);
    if (provider !== undefined && isWanted(provider)) continue;
    const cause = known.get(taskId) ?? (provider && stopCause(store, provider, known));
    return cause === undefined || cause === 'update' ? 'forced' : cause;
  }
  const hasEngine = node.description.runtimes.includes(task.spec.runtime);
  if (!hasEngine && task.eviction !== undefined && isUpdated(service, task)) return 'engine';
  if (isUpdated(service, task)) return isDrained ? 'forced' : 'update';
  if (isDrained) return node.spec.forceDrain === true ? 'forced' : 'drain';
  const siblings = [...store.tasksOfService(service.id)];
  if (!siblings.some((one) => one.slot === task.slot && isWanted(one))) return 'forced';
  if (siblings.some(({ movedFrom }) => movedFrom === task.id)) return 'rebalance';
  return hasEngine ? 'forced' : 'engine';
}
