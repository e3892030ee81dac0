/**
 * Reads the location record of a slot's anonymous volumes. They stay together, so one record has their common
 * prefix as its id and name. The records exist from feature level 9 on. A global service has one for each
 * node, which protects the data there and draws no task.
 */
import type { NodeId, ServiceId, VolumeId } from '../../model/ids.ts';
import type { ClusterNode, Service, Task, VolumeLocation } from '../../model/objects.ts';
import { perNodeId, removedId, volumeName } from '../../model/placement/local-volumes.ts';
import { anonymousPrefix, serviceOfPrefix } from '../../model/stack/project.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { reverseIndex } from './reverse-index.ts';
import type { StateView } from './view.ts';
import { holderOf, isSentAway, requiresAnonymous } from './volume-locations.ts';
import { nodesOfMachine } from './volume-index.ts';
import { isGlobal } from '../../model/workload/service-mode.ts';

const byService = reverseIndex('volume', (record) => {
  const serviceId = serviceOfPrefix(volumeName(record));
  return serviceId === null ? [] : [serviceId];
});

export function anonymousRecordsOf(view: StateView, id: ServiceId): VolumeLocation[] {
  return [...view.derived(byService).ids.get(id)].flatMap((one) => view.get('volume', one) ?? []);
}

export function anonymousRecordId(view: StateView, prefix: string, nodeId: string): VolumeId {
  const service = view.get('service', serviceOfPrefix(prefix) ?? '');
  return service && isGlobal(service) ? perNodeId(prefix, service.spec.name, nodeId) : (prefix as VolumeId);
}

/**
 * The slot's record, even if its node was removed or its data abandoned.
 * @param nodeId chooses among the records of a global service. Its machine may have had another id before.
 */
export function anonymousRecord(view: StateView, prefix: string, nodeId = ''): VolumeLocation | undefined {
  const id = anonymousRecordId(view, prefix, nodeId);
  const record = view.get('volume', id) ?? view.get('volume', removedId(id));
  if (record !== undefined || id === prefix || nodeId === '') return record;
  return anonymousRecordsOf(view, serviceOfPrefix(prefix) as ServiceId).find(
    (one) => volumeName(one) === prefix && nodesOfMachine(view, one).includes(nodeId as NodeId),
  );
}

export function slotRecord(view: StateView, task: Task): VolumeLocation | undefined {
  return anonymousRecord(view, anonymousPrefix(task), task.nodeId);
}

/** The node that has the slot's recorded data. */
export function recordedHome(view: StateView, prefix: string): ClusterNode | undefined {
  const record = anonymousRecord(view, prefix);
  return record && holderOf(view, record);
}

/** The slot's record, unless the task is asked to leave it. */
export function bindingRecord(view: StateView, task: Task): VolumeLocation | undefined {
  const record = slotRecord(view, task);
  return record && isSentAway(view, task, record) ? undefined : record;
}

/** Whether a new constraint has sent the task away from required data, and the record has yet to follow. */
export function isMoving(view: StateView, { spec }: Service, task: Task): boolean {
  if (!traitsOf(spec).keepsAnonymousVolumes || spec.task.placement.volumeAffinity === 'preferred')
    return false;
  const record = slotRecord(view, task);
  return record !== undefined && holderOf(view, record)?.id !== task.nodeId && isSentAway(view, task, record);
}

/** Whether the service has dropped that constraint again. */
export function isMoveUndone(view: StateView, service: Service, task: Task): boolean {
  return isMoving(view, service, task) && !isMoving(view, service, { ...task, spec: service.spec.task });
}

/** False for the first task after `up -V`, which is to get empty volumes. */
export function hasGeneration({ user }: VolumeLocation, { spec }: Task): boolean {
  return (user?.generations ?? [0]).includes(spec.volumeGeneration ?? 0);
}

/** Whether the task's node must find the slot's anonymous volumes, and may not create them. */
export function hasAnonymousData(view: StateView, task: Task): boolean {
  if (!traitsOf(task.serviceAnnotations).keepsAnonymousVolumes) return false;
  const record = slotRecord(view, task);
  if (record === undefined || record.abandoned === true || !requiresAnonymous(view, task)) return false;
  return hasGeneration(record, task) && nodesOfMachine(view, record).some((id) => id === task.nodeId);
}
