/**
 * Derives user-visible events from state changes.
 * Internal changes, such as address allocation, task placement and status reports, produce none.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import type { ClusterEvent } from '../../model/api.ts';
import { isAnonymousRecord, volumeName } from '../../model/placement/local-volumes.ts';
import { type ClusterNode, type Service, STACK_LABEL, type VolumeLocation } from '../../model/objects.ts';
import type { Change } from '../state/actions.ts';

type Difference = readonly [name: string, before: string | undefined, after: string | undefined];

/** The events of one applied batch. */
export function eventsOf(changes: readonly Change[], nowMs: number): ClusterEvent[] {
  return changes.flatMap((change) => {
    const event = eventOf(change, nowMs);
    return event === null ? [] : [event];
  });
}

function eventOf(change: Change, nowMs: number): ClusterEvent | null {
  const { table, id } = change;
  if (table === 'volume') return volumeEvent(change.before, change.after);
  if (
    table !== 'node' &&
    table !== 'service' &&
    table !== 'network' &&
    table !== 'secret' &&
    table !== 'config'
  )
    return null;
  const object = change.after ?? change.before;
  if (object === null) return null;
  const name = 'description' in object ? object.description.hostname : object.spec.name;
  const stack = table === 'node' ? undefined : object.spec.labels[STACK_LABEL];
  const base = {
    kind: table,
    id,
    name,
    ...(stack === undefined ? {} : { stack }),
    atMs: change.after?.meta.updatedAt ?? nowMs,
  };
  if (table === 'service') return serviceEvent(change.before, change.after, base);
  if (change.before === null) return { ...base, action: 'create', attributes: {} };
  if (change.after === null) return { ...base, action: 'remove', attributes: {} };
  if (table === 'node') return nodeEvent(change.before, change.after, base);
  return change.before.spec === change.after.spec ? null : { ...base, action: 'update', attributes: {} };
}

/** A task that is placed away from its data is an event of its service. */
function volumeEvent(before: VolumeLocation | null, after: VolumeLocation | null): ClusterEvent | null {
  if (after?.displaced === undefined || after.displaced.taskId === before?.displaced?.taskId) return null;
  // The abandoned record, which this one replaces, has had the event.
  if (before === null && isAnonymousRecord(after) && after.abandoned !== true) return null;
  const { serviceId, service, taskId, nodeId, warning } = after.displaced;
  const attributes = { volume: volumeName(after), 'task.id': taskId, 'node.id': nodeId, warning };
  return {
    kind: 'service',
    action: 'update',
    id: serviceId,
    name: service,
    attributes,
    atMs: after.meta.updatedAt,
  };
}

type Base = Omit<ClusterEvent, 'action' | 'attributes'>;

/** For users, a service is removed when its removal is requested, not when its last task ends. */
function serviceEvent(before: Service | null, after: Service | null, base: Base): ClusterEvent | null {
  const existed = before !== null && !before.pendingDelete;
  const exists = after !== null && !after.pendingDelete;
  if (!existed) return exists ? { ...base, action: 'create', attributes: {} } : null;
  if (!exists) return { ...base, action: 'remove', attributes: {} };
  const attributes = attributesOf([
    ['image', before.spec.task.container.image, after.spec.task.container.image],
    ['replicas', replicasOf(before), replicasOf(after)],
    ['updatestate', before.updateStatus?.state, after.updateStatus?.state],
  ]);
  const isSame =
    before.specVersion === after.specVersion &&
    before.repeatedUpdate?.at === after.repeatedUpdate?.at &&
    Object.keys(attributes).length === 0;
  return isSame ? null : { ...base, action: 'update', attributes };
}

function replicasOf({ spec: { mode } }: Service): string | undefined {
  return mode.kind === 'replicated' ? String(mode.replicas) : undefined;
}

function nodeEvent(before: ClusterNode, after: ClusterNode, base: Base): ClusterEvent | null {
  const attributes = attributesOf([
    ['availability', before.spec.availability, after.spec.availability],
    ['role', before.spec.role, after.spec.role],
    ['state', before.status.state, after.status.state],
  ]);
  // A write that changes nothing at all is a client's update with the same spec.
  const isUpdate = !deepEqual(before.spec, after.spec) || deepEqual({ ...before, meta: after.meta }, after);
  if (!isUpdate && Object.keys(attributes).length === 0) return null;
  return { ...base, action: 'update', attributes };
}

/** The attributes `NAME.old` and `NAME.new` of each value that changed. */
function attributesOf(differences: readonly Difference[]): ClusterEvent['attributes'] {
  const entries = differences
    .filter(([, before, after]) => before !== after && after !== undefined)
    .flatMap(([name, before, after]) => [
      ...(before === undefined ? [] : [[`${name}.old`, before]]),
      [`${name}.new`, after],
    ]);
  return Object.fromEntries(entries) as ClusterEvent['attributes'];
}
