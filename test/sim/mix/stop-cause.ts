/**
 * Infers why the managers gave a task up from its circumstances, since the cause that they state is under
 * test.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Change } from '../../../src/manager/state/actions.ts';
import { isCanary } from '../../../src/model/canary/status.ts';
import type { Store } from '../../../src/manager/state/store.ts';
import type { Service, Task } from '../../../src/model/objects.ts';
import { TASK_DEADLINE_ERROR } from '../../support/released-sentences.ts';
import { isStackHeld } from '../model/volume-users.ts';
import { groupOf } from '../model/groups.ts';
import { suits } from '../model/rules.ts';
import { isWanted, readState, slotMates } from '../model/state.ts';
import { mountKey, mountKeys } from '../../../src/manager/state/volume-holds.ts';

/** The causes that a disruption budget limits. */
const voluntaryCauses = ['drain', 'rebalance', 'preemption', 'volume'] as const;

/** The promises on updates limit `update` and `engine`. No promise limits the causes after those. */
export type StopCause =
  | (typeof voluntaryCauses)[number]
  | 'update'
  | 'engine'
  | 'removal'
  | 'deadline'
  | 'stackRestore'
  | 'nodeLost'
  | 'nodeUnsuitable'
  | 'failure'
  | 'forcedDrain'
  | 'providerReplaced'
  | 'pairedAnew'
  | 'groupMoved'
  | 'updateOrDrain'
  | 'noSuccessor'
  | 'surplus';

export function isVoluntary(cause: StopCause): boolean {
  return voluntaryCauses.some((one) => one === cause);
}

/**
 * Whether the sharer now pairs with another slot of the provider's service. Sharers without a slot of their
 * own number take the provider's slots in turn. So `web.3` joins `vpn.1` of two, and must leave it once there
 * is a `vpn.3`.
 */
function isPairedAnew(store: Store, sharer: Service, task: Task, provider: Task): boolean {
  const mode = store.get('service', provider.serviceId)?.spec.mode;
  if (mode === undefined || [mode, sharer.spec.mode].some(({ kind }) => kind.startsWith('global')))
    return false;
  const firstSlot = (kind: string): number => (kind === 'replicated' ? 1 : 0);
  const occupies = (one: Task): boolean =>
    isWanted(one) || (one.desiredState !== 'remove' && (one.finished ?? one.desiredState !== 'shutdown'));
  const slots = new Set(
    [...store.tasksOfService(provider.serviceId)].filter(occupies).map(({ slot }) => slot),
  );
  const position = task.slot - firstSlot(sharer.spec.mode.kind);
  const same = position + firstSlot(mode.kind);
  const inTurn = [...slots].sort((a, b) => a - b)[position % slots.size];
  return provider.slot !== (slots.has(same) ? same : inTurn);
}

/** Whether the task is replaced to make way for a member of its sharing group that has no node. */
function followsGroup(store: Store, task: Task): boolean {
  const state = readState(store, 0);
  const next = slotMates(state, task).find((one) => isWanted(one) && one.origin?.kind === 'group');
  if (next?.meta.version !== task.meta.version) return false;
  return groupOf(state, next).some((member) => member !== next && member.nodeId === '');
}

/**
 * Whether these changes end the task's trial. That stops the canaries, whatever the state of the old tasks.
 */
export function isAbandonedCanary(changes: readonly Change[], task: Task): boolean {
  return changes.some(
    ({ table, before }) =>
      table === 'service' &&
      before?.id === task.serviceId &&
      before.canaryStatus?.state === 'abandoned' &&
      isCanary(before, task),
  );
}

function isUpdated({ spec, specVersion, updateStatus }: Service, task: Task): boolean {
  if (task.specVersion === specVersion) return false;
  return updateStatus?.state.endsWith('completed') === false || !isDeepStrictEqual(task.spec, spec.task);
}

function isUpdating(service: Service, task: Task): boolean {
  return isUpdated(service, task) && !service.updateStatus?.state.endsWith('paused');
}

/** @param known the causes of the tasks that were given up earlier. */
export function stopCause(store: Store, task: Task, known: ReadonlyMap<string, StopCause>): StopCause {
  const service = store.get('service', task.serviceId);
  const node = store.get('node', task.nodeId);
  if (service === undefined || service.pendingDelete || task.desiredState === 'remove') return 'removal';
  // withheld.ts verifies these two marks.
  if (task.removedAt !== undefined) return 'removal';
  if (isStackHeld(store.all('volumeOperation'), task)) return 'stackRestore';
  if (task.eviction === TASK_DEADLINE_ERROR) return 'deadline';
  if (node === undefined || node.status.state === 'down') return 'nodeLost';
  // A global service leaves a node that its latest spec excludes, whether or not it is being updated.
  const isExcluded = service.spec.mode.kind === 'global' && !suits(service.spec.task, node);
  if (isExcluded || !suits(task.spec, node)) return 'nodeUnsuitable';
  if (task.status.healthy === false || !['running', 'rejected'].includes(task.status.state)) return 'failure';
  if (task.preemptedBy !== undefined) return 'preemption';
  const isHeld = [...store.all('volumeOperation')].some(
    ({ phase, fromNode, volumes, meta }) =>
      phase === 'holding' &&
      fromNode === node.id &&
      meta.version === task.meta.version &&
      volumes.some(({ name }) => mountKeys(task).includes(mountKey(name))),
  );
  if (isHeld) return node.spec.forceDrain === true ? 'forcedDrain' : 'volume';
  const isDrained = node.spec.availability === 'drain';
  for (const { taskId } of task.providers ?? []) {
    const provider = store.get('task', taskId);
    if (provider !== undefined && store.get('service', provider.serviceId)?.pendingDelete) return 'removal';
    if (provider !== undefined && isWanted(provider)) {
      if (isPairedAnew(store, service, task, provider)) return 'pairedAnew';
      continue;
    }
    const cause = known.get(taskId) ?? (provider && stopCause(store, provider, known));
    // The sharer's own update may have stopped it, and so freed its provider to leave.
    if (cause === 'drain' && isUpdating(service, task)) return 'updateOrDrain';
    return cause === undefined || cause === 'update' ? 'providerReplaced' : cause;
  }
  if (!isDrained && followsGroup(store, task)) return 'groupMoved';
  const hasEngine = node.description.runtimes.includes(task.spec.runtime);
  if (!hasEngine && task.eviction !== undefined && isUpdated(service, task)) return 'engine';
  if (isUpdated(service, task) && !isDrained) return 'update';
  // Each of the two may have stopped it within its own limits, unless the update is paused.
  if (isUpdating(service, task)) return 'updateOrDrain';
  if (isDrained) return node.spec.forceDrain === true ? 'forcedDrain' : 'drain';
  const siblings = [...store.tasksOfService(service.id)];
  if (!siblings.some((one) => one.slot === task.slot && isWanted(one))) return 'noSuccessor';
  if (siblings.some(({ movedFrom }) => movedFrom === task.id)) return 'rebalance';
  return hasEngine ? 'surplus' : 'engine';
}
