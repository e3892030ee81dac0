/** The data that `listData` leaves out, because no schedule can take it. */
import { type ClusterNode, type Service, STACK_LABEL } from '../../model/objects.ts';
import { volumeName } from '../../model/placement/local-volumes.ts';
import { allMounts } from '../../model/pod.ts';
import { hasRun, isLive } from '../../model/task-state.ts';
import { expandTemplate, SETTINGS_BUDGET, taskTemplateData } from '../../model/task-template.ts';
import { isBindName } from '../../model/volumes/directories.ts';
import { classifyMount } from '../../model/volumes/mounts.ts';
import type { DataItem } from './data-list.ts';
import { liveVolumesOn } from './managed-volumes.ts';
import type { StateView } from './view.ts';
import { reportsVolume } from './volume-index.ts';
import { holderOf, namedRecords, ownerOf } from './volume-locations.ts';

/** Only a node's report tells where an external volume is stored. */
function isOfDriver({ description }: ClusterNode, name: string): boolean {
  return description.volumes?.other.includes(name) === true;
}

function* driverVolumes(view: StateView, { id, spec }: Service): Generator<[name: string, ClusterNode]> {
  for (const mount of allMounts(spec.task)) {
    const { source = '', volume } = mount;
    const { kind, isWritten, locality, nameDependsOn } = classifyMount(mount);
    const lasts = kind === 'named' && nameDependsOn !== 'task' && volume?.driverOptions?.['type'] !== 'tmpfs';
    if (!lasts || !isWritten) continue;
    const tasks = [...view.tasksOfService(id)].filter((task) => hasRun(task) && isLive(task));
    for (const node of tasks.length === 0 ? view.all('node') : [])
      if (isOfDriver(node, source)) yield [source, node];
    for (const task of tasks) {
      const node = view.get('node', task.nodeId);
      if (node === undefined) continue;
      const data = taskTemplateData(task, node.description);
      const name = expandTemplate(source, data, {}, { left: SETTINGS_BUDGET });
      if (name.ok && (locality === 'driver' || isOfDriver(node, name.value))) yield [name.value, node];
    }
  }
}

/** The written volumes on NFS or of a plugin, once for each use. */
export function driverData(view: StateView): DataItem[] {
  return [...view.all('service')].flatMap((service) => {
    if (service.pendingDelete) return [];
    const user = { stack: service.spec.labels[STACK_LABEL] ?? '', serviceIds: [service.id] };
    return Array.from(
      driverVolumes(view, service),
      ([name, { id }]): DataItem => ({ name, nodeId: id, kind: 'volume', ...user, isDefault: false }),
    );
  });
}

export type LeftData = DataItem & { readonly isOptedOut?: boolean };

/** Restored anonymous volumes that the next `up` mounts. It mounts none that a `down` has left. */
export function awaitingData(view: StateView): DataItem[] {
  return [...view.all('managedVolume')]
    .filter(({ awaitsService, removed, nodeId }) => awaitsService && !removed && view.get('node', nodeId))
    .map(({ name, nodeId, stack }) => ({
      name,
      nodeId,
      kind: 'anonymous',
      stack,
      serviceIds: [],
      isDefault: false,
    }));
}

/** The volumes that a service has used and that their nodes still have, mounted or not, once for each use. */
export function recordedData(view: StateView): LeftData[] {
  const leftovers = [...view.all('volume')].filter(({ isLeftover }) => isLeftover);
  return [...namedRecords(view), ...leftovers].flatMap((record): LeftData[] => {
    const [name, node] = [volumeName(record), holderOf(view, record)];
    if (record.unused || node === undefined || !reportsVolume(node, name)) return [];
    const stack =
      ownerOf(view, record)?.spec.labels[STACK_LABEL] ?? liveVolumesOn(view, name, node.id)[0]?.stack ?? '';
    const kind = isBindName(name) ? 'directory' : 'volume';
    const { isOptedOut = false } = record;
    return [{ name, nodeId: node.id, kind, stack, serviceIds: [], isDefault: false, isOptedOut }];
  });
}
