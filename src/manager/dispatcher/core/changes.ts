/** Maps state changes to the nodes that they affect and the items that those nodes are sent. */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { NetworkId, NodeId, ServiceId } from '../../../model/ids.ts';
import type { ClusterNode, Service, Task } from '../../../model/objects.ts';
import { compareTaskStates, isLive, isTerminalState } from '../../../model/task-state.ts';
import { type AssignmentItem, awaitsUnrouting } from '../../../model/session/messages.ts';
import type { Change } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import type { OwnKind } from './session.ts';
import {
  assignedNetworkOf,
  endpointOf,
  isDispatchable,
  peerOf,
  sameAssignment,
  serviceItem,
  assignedTask,
} from './assignments.ts';
import { changedMembers } from './members.ts';
import { canaryWeightOf, isCanary } from '../../../model/canary/status.ts';
import { selectedTasks, selectorsOfTask } from '../../state/selector-index.ts';

/** Receives the effects of changes. A null item is a removal. */
export interface ChangeSink {
  /** An item for one node. */
  mark(nodeId: NodeId, kind: OwnKind, id: string, item: AssignmentItem | null): void;
  /** An item for all nodes. */
  broadcast(key: string, item: AssignmentItem | null, isUrgent: boolean): void;
  /** A task whose routes may have to be withdrawn. */
  withdraw(task: Task): void;
  memberChanged(id: NodeId, before: ClusterNode | null, after: ClusterNode | null): void;
}

/** Passes one applied batch to `sink`; `view` is the state after it. Returns the networks whose peers changed. */
export function routeChanges(view: StateView, changes: readonly Change[], sink: ChangeSink): Set<NetworkId> {
  const networks = new Set<NetworkId>();
  const selections = new Set<Task>();
  for (const change of changes) {
    switch (change.table) {
      case 'task':
        taskChanged(sink, view, change.before, change.after);
        break;
      case 'service':
        serviceChanged(sink, change.id, change.before, change.after);
        for (const task of reselected(view, change.before, change.after)) selections.add(task);
        if (change.before !== null && change.after !== null)
          canariesChanged(sink, view, change.before, change.after);
        break;
      case 'node':
        nodeChanged(sink, view, change.before, change.after, networks);
        break;
      case 'network':
        if (change.after !== null) networkChanged(sink, view, change.after.id);
        break;
      case 'credential':
        // Credentials are sent with tasks. Tasks that may still be pulling need the new one now.
        for (const task of view.tasksOfService(change.id as ServiceId))
          if (compareTaskStates(task.status.state, 'ready') < 0) taskChanged(sink, view, null, task);
        break;
      case 'cluster':
      case 'secret':
      case 'config':
      case 'volume':
      case 'stack':
      case 'revision':
      case 'part':
      case 'chunk':
      case 'image':
      case 'source':
      case 'identity':
      case 'provider':
      case 'grant':
      case 'volumeOrigin':
      case 'quota':
      case 'joinToken':
      case 'audit':
      case 'webhook':
      case 'certificate':
      case 'acmeAccount':
        break;
    }
  }
  for (const task of selections) selectionChanged(sink, view, task);
  for (const [id, item] of changedMembers(view, changes)) sink.broadcast(`member/${id}`, item, true);
  return networks;
}

/** The tasks whose records may follow from this change of a selector service, or of a service's exposed ports or identity. */
function reselected(view: StateView, before: Service | null, after: Service | null): Task[] {
  if (before?.spec === after?.spec && before?.pendingDelete === after?.pendingDelete) return [];
  const specs = [before?.spec, after?.spec].filter((spec) => spec !== undefined);
  if (specs.some(({ selector }) => selector !== undefined))
    return specs.flatMap((spec) => selectedTasks(view, spec));
  if (before === null || after === null) return [];
  const { exposed } = after.spec.endpoint;
  const tasks = [...view.tasksOfService(after.id)];
  if ((before.spec.identity === undefined) !== (after.spec.identity === undefined)) return tasks;
  const earlier = [
    before.spec.endpoint,
    before.previousSpec?.endpoint,
    ...tasks.map((one) => one.endpointSpec),
  ];
  if (earlier.every((one) => one === undefined || deepEqual(one.exposed, exposed))) return [];
  return tasks.filter((task) => selectorsOfTask(view, task).length > 0);
}

function selectionChanged(sink: ChangeSink, view: StateView, task: Task): void {
  if (task.nodeId === '') return;
  // Also for a task that has ended: it may have done so in this batch, with a record from the former selector.
  endpointChanged(sink, view, task.id, task);
  if (awaitsUnrouting(task) && isDispatchable(view, task))
    sink.mark(task.nodeId, 'task', task.id, { kind: 'task', id: task.id, value: assignedTask(view, task) });
}

function serviceChanged(sink: ChangeSink, id: string, before: Service | null, after: Service | null): void {
  const item = after && serviceItem(after);
  // Most changes, such as replica counts and update progress, are not in the record that nodes get.
  if (deepEqual(before && serviceItem(before), item)) return;
  sink.broadcast(`service/${id}`, item, before !== null);
}

/** The endpoint of a canary also depends on its service. */
function canariesChanged(sink: ChangeSink, view: StateView, before: Service, after: Service): void {
  if ((before.canaryStatus ?? after.canaryStatus) === undefined) return;
  const roleOf = (service: Service, task: Task): string => {
    if (!isCanary(service, task)) return 'stable';
    return canaryWeightOf(service) === undefined ? 'canary' : 'set apart';
  };
  for (const task of view.tasksOfService(after.id)) {
    const mayHaveRecord = task.status.state === 'running' || selectorsOfTask(view, task).length > 0;
    if (mayHaveRecord && roleOf(before, task) !== roleOf(after, task))
      endpointChanged(sink, view, task.id, task);
  }
}

function taskChanged(sink: ChangeSink, view: StateView, before: Task | null, after: Task | null): void {
  const id = (after ?? before)?.id;
  if (id === undefined) return;
  const oldNode = before?.nodeId ?? '';
  const newNode = after?.nodeId ?? '';
  if (oldNode !== '' && oldNode !== newNode) sink.mark(oldNode, 'task', id, null);
  if (newNode !== '' && after !== null && isDispatchable(view, after)) {
    const known = before !== null && oldNode === newNode && sameAssignment(before, after);
    // A task below ASSIGNED was never sent, so reaching ASSIGNED is an update even if nothing else changed.
    const wasSent = known && before.status.state !== 'new' && before.status.state !== 'pending';
    if (!wasSent)
      sink.mark(newNode, 'task', id, { kind: 'task', id: after.id, value: assignedTask(view, after) });
  }
  if (after !== null && !(before !== null && isLeaving(before))) sink.withdraw(after);
  const was = before === null ? null : endpointOf(view, before);
  const is = after === null ? null : endpointOf(view, after);
  // A deleted task is always withdrawn: its node may be gone from the view too.
  if (after !== null && deepEqual(was, is)) return;
  if (after === null && before !== null && !mayHaveEndpoint(before)) return;
  endpointChanged(sink, view, id, after);
}

/** Whether the task could have a record, under any selector services and whatever became of its node. */
function mayHaveEndpoint(task: Task): boolean {
  return (
    task.status.state === 'running' || (isLive(task) && task.nodeId !== '' && task.spec.networks.length > 0)
  );
}

function endpointChanged(sink: ChangeSink, view: StateView, id: string, task: Task | null): void {
  const endpoint = task === null ? null : endpointOf(view, task);
  const item = endpoint && { kind: 'endpoint' as const, id: endpoint.taskId, value: endpoint };
  sink.broadcast(`endpoint/${id}`, item, true);
}

function nodeChanged(
  sink: ChangeSink,
  view: StateView,
  before: ClusterNode | null,
  after: ClusterNode | null,
  networks: Set<NetworkId>,
): void {
  const id = (after ?? before)?.id;
  if (id === undefined) return;
  sink.memberChanged(id, before, after);
  const attachmentsChanged = !deepEqual(before?.attachments, after?.attachments);
  const own = [...(before?.attachments ?? []), ...(after?.attachments ?? [])];
  if (attachmentsChanged || !deepEqual(before?.containers, after?.containers))
    for (const { networkId } of own) markNetwork(sink, view, id, networkId);
  const peer = peerOf(after);
  if (!deepEqual(peerOf(before), peer)) {
    sink.broadcast(`peer/${id}`, peer && { kind: 'peer', id, value: peer }, true);
    for (const { networkId } of own) networks.add(networkId);
  }
  const endpointsChanged =
    before?.status.address !== after?.status.address ||
    before?.description.networkRung !== after?.description.networkRung ||
    (before?.status.state === 'down') !== (after?.status.state === 'down');
  if (!attachmentsChanged && !endpointsChanged) return;
  for (const task of view.tasksOfNode(id)) {
    if (endpointsChanged) endpointChanged(sink, view, task.id, task);
    // A task is held back until its node is attached to its networks, which may be the case now.
    if (attachmentsChanged && isDispatchable(view, task)) {
      sink.mark(id, 'task', task.id, { kind: 'task', id: task.id, value: assignedTask(view, task) });
    }
  }
}

function networkChanged(sink: ChangeSink, view: StateView, id: NetworkId): void {
  for (const node of view.all('node'))
    if (node.attachments.some(({ networkId }) => networkId === id)) markNetwork(sink, view, node.id, id);
}

export function markNetwork(sink: ChangeSink, view: StateView, nodeId: NodeId, id: NetworkId): void {
  const node = view.get('node', nodeId);
  const network = node === undefined ? null : assignedNetworkOf(view, id, node);
  sink.mark(nodeId, 'network', id, network && { kind: 'network', id, value: network });
}

/** Whether a task waits for its routes to be withdrawn. */
export function isLeaving(task: Task): boolean {
  return awaitsUnrouting(task) && !isTerminalState(task.status.state);
}
