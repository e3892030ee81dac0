/** The data in anonymous volumes that end with their task. Only the nodes know those of an image. */
import { isLive, keepsRunning } from '../../model/task-state.ts';
import { asVolumes } from '../../model/volumes/directories.ts';
import { mountAbove, type TransientVolume } from '../../model/volumes/hidden-paths.ts';
import { classifyMount, isNamedVolume } from '../../model/volumes/mounts.ts';
import { mountSource } from '../../model/volumes/policy-rules.ts';
import { expandTemplate, taskTemplateData } from '../../model/task-template.ts';
import type { ContainerPath, Task } from '../../model/objects.ts';
import { earlySidecars, isPod, podContainers, sharedMount } from '../../model/pod.ts';
import type { Mount, TaskSpec } from '../../model/spec.ts';
import { isOneOff } from '../../model/stack/one-off.ts';
import { isJob } from '../../model/workload/service-mode.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { type DataItem, listData } from './data-list.ts';
import { isMountedAs } from './mount-policies.ts';
import type { StateView } from './view.ts';
import { hostnameOf } from './hostname.ts';

export interface HiddenPart extends ContainerPath {
  readonly taskId: string;
}

function mountsOf(spec: TaskSpec, sidecar: string | undefined): readonly Mount[] {
  if (sidecar === undefined) return spec.container.mounts;
  const { mounts = [] } = podContainers(spec).find(({ name }) => name === sidecar)?.container ?? {};
  return mounts.map((own) => {
    const shared = sharedMount(own, spec.container);
    return shared?.source ? shared : own;
  });
}

function isBelow(view: StateView, task: Task, { path, sidecar }: ContainerPath, name: string): boolean {
  const [service, node] = [view.get('service', task.serviceId), view.get('node', task.nodeId)];
  const mount = mountAbove(mountsOf(asVolumes(task.spec), sidecar), path);
  if (!service || !node || !mount || mount.readOnly) return false;
  if (!isNamedVolume(mount)) return isMountedAs(service, mountSource(service.spec, mount), name);
  const source = expandTemplate(mount.source ?? '', taskTemplateData(task, node.description));
  return source.ok && source.value === name;
}

export function hiddenParts(view: StateView, { name, nodeId, serviceIds }: DataItem): HiddenPart[] {
  return [...view.tasksOfNode(nodeId)]
    .filter(
      (task) => task.status.container?.imageVolumes && isLive(task) && serviceIds.includes(task.serviceId),
    )
    .flatMap((task) =>
      (task.status.container?.imageVolumes ?? [])
        .filter((one) => isBelow(view, task, one, name))
        .map((one) => ({ ...one, taskId: task.id })),
    );
}

function isTransient(mount: Mount): boolean {
  const { kind, locality, isWritten } = classifyMount(mount);
  return kind === 'anonymous' && locality === 'node' && isWritten && !mount.volume?.driverOptions?.['device'];
}

/** The anonymous volumes that the spec itself asks for. A shared one counts once. */
function declaredPaths(spec: TaskSpec): ContainerPath[] {
  const own = spec.container.mounts.filter(isTransient);
  const ofSidecars = [...earlySidecars(spec), ...(spec.sidecars ?? [])].flatMap(({ name }) =>
    mountsOf(spec, name)
      .filter((one) => isTransient(one) && !own.includes(sharedMount(one, spec.container) ?? one))
      .map(({ target }) => ({ path: target, sidecar: name })),
  );
  return [...own.map(({ target }) => ({ path: target })), ...ofSidecars];
}

/**
 * It omits the {@link hiddenParts}, which go with the data above them.
 * @param shown gives a spec as the caller may see it.
 */
export function transientVolumes(
  view: StateView,
  shown: (spec: TaskSpec) => TaskSpec = (spec) => spec,
): TransientVolume[] {
  const needsWarning = view.count('backupTarget') > 0;
  const dataOn = Map.groupBy(listData(view), ({ nodeId }): string => nodeId);
  const isPart = (task: Task, place: ContainerPath): boolean =>
    (dataOn.get(task.nodeId) ?? []).some(
      ({ name, serviceIds }) => serviceIds.includes(task.serviceId) && isBelow(view, task, place, name),
    );
  return [...view.all('service')].flatMap(({ id, spec, pendingDelete }) => {
    if (pendingDelete || isJob(spec) || isOneOff(spec)) return [];
    const { keepsAnonymousVolumes } = traitsOf(spec);
    const tasks = [...view.tasksOfService(id)].filter(
      (task) => keepsRunning(task) && (!keepsAnonymousVolumes || isPod(task.spec)),
    );
    const declared = new Map<TaskSpec, ContainerPath[]>();
    const found = tasks.flatMap((task) =>
      [
        ...declared.getOrInsertComputed(task.spec, (one) =>
          declaredPaths(one).length > 0 ? declaredPaths(shown(one)) : [],
        ),
        ...(task.status.container?.imageVolumes?.filter((one) => !isPart(task, one)) ?? []),
      ].map((place) => ({ place, nodeId: task.nodeId })),
    );
    const byPlace = Map.groupBy(found, ({ place }) => `${place.sidecar ?? ''} ${place.path}`);
    return [...byPlace.values()].flatMap((all) => {
      const nodeIds = new Set(all.map(({ nodeId }) => nodeId));
      const nodes = Array.from(nodeIds, (nodeId) => ({ nodeId, hostname: hostnameOf(view, nodeId) }));
      return all[0] ? { ...all[0].place, serviceId: id, service: spec.name, nodes, needsWarning } : [];
    });
  });
}
