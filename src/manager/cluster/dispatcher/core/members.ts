/**
 * The records of the tasks that network policies concern (ADR 72).
 * Invariant: a task has one exactly while it is assigned and has not ended, and its service has a policy or is a peer in
 * one, or it is a pod with a second address (ADR 118). A one-off counts as a task of the service that it copies.
 */
import type { Service, Task } from '../../../../model/objects.ts';
import type { AssignmentItem } from '../../../../model/session/messages.ts';
import { holdsPlace } from '../../../../model/task-state.ts';
import { peerServices } from '../../../../model/network/network-policy.ts';
import type { Change } from '../../../state/actions.ts';
import { reverseIndex } from '../../../state/reverse-index.ts';
import type { StateView } from '../../../state/view.ts';
import { hasSecondAddress } from './reach-records.ts';
import { originOf } from '../../../../model/stack/one-off.ts';

/** By the name or id of a service, the services whose policies concern it. */
const policyIndex = reverseIndex('service', concernedBy, ['spec']);

/** By the name of a service, the tasks that bear it and those of its one-offs. They outlast a removed service's name. */
const nameIndex = reverseIndex(
  'task',
  ({ serviceAnnotations }) => [originOf(serviceAnnotations) ?? [], serviceAnnotations.name].flat(),
  ['serviceAnnotations'],
);

function concernedBy(service: Service | null): Set<string> {
  if (service?.spec.networkPolicy === undefined) return new Set();
  return peerServices(service.spec.networkPolicy).add(service.spec.name);
}

export function memberOf(view: StateView, task: Task | null): AssignmentItem | null {
  if (!holdsPlace(task)) return null;
  const { id, serviceId, nodeId, serviceAnnotations: own } = task;
  const service = originOf(own) ?? own.name;
  const { ids } = view.derived(policyIndex);
  const isConcerned = ids.has(service) || ids.has(own.name) || ids.has(serviceId);
  if (!isConcerned && !hasSecondAddress(view, task)) return null;
  const networks = task.networks.map(({ networkId, address, address6 }) => ({
    networkId,
    address,
    ...(address6 !== undefined && { address6 }),
  }));
  return { kind: 'member', id, value: { taskId: id, serviceId, service, nodeId, networks } };
}

/** The tasks whose records a batch's changes of policies add or remove. `view` is the state after it. */
export function changedMembers(view: StateView, changes: readonly Change[]): Task[] {
  const names = new Set<string>();
  for (const { table, before, after } of changes) {
    if (table !== 'service' || before?.spec.networkPolicy === after?.spec.networkPolicy) continue;
    for (const name of concernedBy(before).symmetricDifference(concernedBy(after))) names.add(name);
  }
  return [...names].flatMap((name) => {
    const service = view.byName('service', name) ?? view.get('service', name);
    const named = [...view.derived(nameIndex).ids.get(name)].flatMap((id) => view.get('task', id) ?? []);
    const own = service === undefined ? [] : view.tasksOfService(service.id);
    return [...new Set([...own, ...named])].filter(holdsPlace);
  });
}
