/**
 * Reads the location record of a slot's anonymous volumes. They stay together, so one record has their common
 * prefix as its id and name. The records exist from feature level 9 on, except for global services.
 */
import type { ServiceId, VolumeId } from '../../model/ids.ts';
import type { ClusterNode, Service, Task, VolumeLocation } from '../../model/objects.ts';
import { constraintsHold } from '../../model/placement/constraint.ts';
import { removedId, volumeName } from '../../model/placement/local-volumes.ts';
import { requiredOf } from '../../model/placement/requirements.ts';
import { anonymousPrefix, serviceOfPrefix } from '../../model/stack/project.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { reverseIndex } from './reverse-index.ts';
import type { StateView } from './view.ts';
import { holderOf } from './volume-locations.ts';

const byService = reverseIndex('volume', (record) => {
  const serviceId = serviceOfPrefix(volumeName(record));
  return serviceId === null ? [] : [serviceId];
});

export function anonymousRecordsOf(view: StateView, id: ServiceId): VolumeLocation[] {
  return [...view.derived(byService).ids.get(id)].flatMap((one) => view.get('volume', one) ?? []);
}

/** The slot's record, even if its node was removed or its data abandoned. */
export function anonymousRecord(view: StateView, prefix: string): VolumeLocation | undefined {
  return view.get('volume', prefix) ?? view.get('volume', removedId(prefix as VolumeId));
}

/** The node that has the slot's recorded data. */
export function recordedHome(view: StateView, prefix: string): ClusterNode | undefined {
  const record = anonymousRecord(view, prefix);
  return record && holderOf(view, record);
}

/** The slot's record, unless the task's constraints ask for another node. */
export function bindingRecord(view: StateView, task: Task): VolumeLocation | undefined {
  const record = anonymousRecord(view, anonymousPrefix(task));
  const holder = record && holderOf(view, record);
  return holder === undefined || constraintsHold(requiredOf(task), holder) ? record : undefined;
}

/** The recorded node, if a changed constraint has sent the task away from it and the record has yet to follow. */
export function homeLeftBy(view: StateView, service: Service, task: Task): ClusterNode | undefined {
  if (!traitsOf(service.spec).keepsAnonymousVolumes) return undefined;
  if (service.spec.task.placement.volumeAffinity === 'preferred') return undefined;
  const record = anonymousRecord(view, anonymousPrefix(task));
  const home = record && holderOf(view, record);
  if (home === undefined || home.id === task.nodeId) return undefined;
  // A node that has lost a label is no such change.
  const isChanged = task.spec.placement.constraints.some((one) => !record?.user?.constraints.includes(one));
  return isChanged && !constraintsHold(requiredOf(task), home) ? home : undefined;
}

/** Whether the service has dropped the constraint that sent the task away, before the record followed. */
export function isMoveUndone(view: StateView, service: Service, task: Task): boolean {
  const home = homeLeftBy(view, service, task);
  return home !== undefined && constraintsHold(requiredOf({ ...task, spec: service.spec.task }), home);
}
