/**
 * The API method `volume.list`, from the mounts of services, the scheduler's records and the reports of nodes.
 * Invariant: a scoped caller gets only the volumes of its services, on the nodes where those have used them, and the
 * managed volumes that it may reach, with their kept data.
 */
import { type Authority, isInScope } from '../../../model/access/caller.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import { type Service, STACK_LABEL } from '../../../model/objects.ts';
import { isRequiredData, localVolumeSources, volumeName } from '../../../model/placement/local-volumes.ts';
import { allMounts, containersOf } from '../../../model/pod.ts';
import type { Mount } from '../../../model/spec.ts';
import { parseAnonymous } from '../../../model/stack/project.ts';
import { taskSpecsInUse } from '../../../model/status/dependency-status.ts';
import { expandTemplate, SETTINGS_BUDGET, taskTemplateData } from '../../../model/task-template.ts';
import { LISTED_HOLDERS_MAX, LISTED_VOLUMES_MAX } from '../../../model/resource-api.ts';
import { keptFrom } from '../../../model/volumes/kept.ts';
import type { ManagedVolumeView, Unprotected } from '../../../model/volumes/views.ts';
import { ProposedState } from '../../admission/proposed-state.ts';
import { reachesName } from '../../admission/volume-access.ts';
import type { StateView } from '../../state/view.ts';
import { managedViews } from './views.ts';
import { isLocalStorage, isNamedVolume } from '../../../model/volumes/mounts.ts';
import { locatesData, namedRecords } from '../../state/volume-locations.ts';
import { lastNodeOf } from '../../state/anonymous-volumes.ts';
import { recordedHome } from '../../state/anonymous-records.ts';
import { mountKey } from '../../state/volume-holds.ts';
import { asVolumes, directoryAmong } from '../../../model/volumes/directories.ts';
import { transientVolumes } from '../../state/hidden-data.ts';
import { listData } from '../../state/data-list.ts';
import { compact } from '../../../base/compact.ts';
import { maskTaskSpec } from '../../../model/access/masks.ts';
import { whyUnprotected, unlistedGaps } from '../../state/unprotected-data.ts';
import { isBoundOn } from '../../state/directories.ts';

interface Found {
  isLocal: boolean;
  driver: string;
  requiredReplicas?: number;
  managed?: ManagedVolumeView[];
  formerNodes?: string[];
  path?: string;
  awayNodes?: string[];
  isHostPath?: true;
  unprotected?: Unprotected[];
  keptFrom?: string;
  keptAs?: string[];
  readonly services: Set<string>;
  readonly nodes: Set<string>;
}

/** The entry of a name, which is created if it is missing. Undefined if the name was not asked for. */
type Entry = (name: string) => Found | undefined;

function namedMounts(service: Service): Mount[] {
  return taskSpecsInUse(service).map(asVolumes).flatMap(allMounts).filter(isNamedVolume);
}

function addMounts(view: StateView, service: Service, entry: Entry): void {
  for (const { source = '', volume = {} } of namedMounts(service)) {
    const use = (name: string): Found | undefined => {
      const found = entry(name);
      found?.services.add(service.id);
      return (
        found &&
        Object.assign(found, { isLocal: isLocalStorage(volume), driver: volume.driver ?? found.driver })
      );
    };
    if (!source.includes('{{')) use(source);
    for (const task of view.tasksOfService(service.id)) {
      const node = view.get('node', task.nodeId);
      if (node === undefined || task.status.state !== 'running') continue;
      const data = taskTemplateData(task, node.description);
      const name = expandTemplate(source, data, {}, { left: SETTINGS_BUDGET });
      // During an update, an old task may not have the mount.
      const isMounted = containersOf(task.spec).some(({ mounts }) =>
        mounts.some((one) => one.source === source),
      );
      if (name.ok && isMounted) use(name.value)?.nodes.add(node.id);
    }
  }
}

/** Kept data belongs to whoever has the volume that it was. */
function addKeptData(
  view: StateView,
  caller: Authority,
  entry: Entry,
  all: ReadonlyMap<string, Found>,
): void {
  const state = new ProposedState(view);
  for (const { id, description } of view.all('node')) {
    for (const name of description.volumes?.local ?? []) {
      const origin = keptFrom(name);
      if (origin === null || !reachesName(state, caller, origin)) continue;
      const [kept, current] = [entry(name), all.get(origin)];
      if (kept !== undefined) Object.assign(kept, { keptFrom: origin }).nodes.add(id);
      if (current !== undefined) current.keptAs = [...new Set(current.keptAs).add(name)];
    }
  }
}

/** Those that have the anonymous volume of a slot which has gone on elsewhere. */
function nodesLeft(view: StateView, service: Service, name: string, { nodes }: Found): string[] {
  if (service.spec.mode.kind !== 'replicated') return [];
  const current = lastNodeOf(view, name);
  // A move that has yet to succeed may return there.
  const home = recordedHome(view, mountKey(name));
  return current === undefined ? [] : [...nodes].filter((id) => id !== current.id && id !== home?.id);
}

/** The data of a slot stays required for the same slot of a later service. */
function addRequiredReplicas(view: StateView, all: ReadonlyMap<string, Found>): void {
  const required = namedRecords(view).filter((one) => isRequiredData(one) && locatesData(view, one));
  for (const [name, records] of Map.groupBy(required, volumeName)) {
    const found = all.get(name);
    if (found !== undefined) found.requiredReplicas = new Set(records.map(({ user }) => user?.slot)).size;
  }
}

/** A path may have the value of a variable, which viewers do not see. */
function showsPath({ role }: Authority, { spec }: Service, path: string): boolean {
  return (
    role !== 'viewer' || allMounts(maskTaskSpec(spec.task)).some((one) => directoryAmong([{ path }], one))
  );
}

export function listVolumes(
  view: StateView,
  caller: Authority,
  { name: only, allNodes = only !== null }: ApiParams<'volume.list'>,
  nowMs: number,
): ApiResult<'volume.list'> {
  const all = new Map<string, Found>();
  const entry: Entry = (name) => {
    if (only !== null && name !== only) return undefined;
    if (!all.has(name)) all.set(name, { isLocal: true, driver: '', services: new Set(), nodes: new Set() });
    return all.get(name);
  };
  const isOwn = (service: Service | undefined): service is Service =>
    service?.pendingDelete === false && isInScope(caller, service.spec.labels[STACK_LABEL]);
  for (const service of view.all('service')) if (isOwn(service)) addMounts(view, service, entry);
  // The records also know the data of slots that have no running task.
  for (const record of namedRecords(view)) {
    const [name, service] = [volumeName(record), view.byName('service', record.user?.service ?? '')];
    if (!isOwn(service) || record.unused === true || view.get('node', record.nodeId) === undefined) continue;
    if (record.abandoned === true) continue;
    const isPerSlot =
      record.id === name && localVolumeSources(service.spec.task).some((one) => one.includes('{{'));
    const found = isPerSlot ? entry(name) : all.get(name);
    if (isPerSlot) found?.services.add(service.id);
    if (found?.services.has(service.id) === true) found.nodes.add(record.nodeId);
  }
  for (const data of listData(view)) {
    const { name, nodeId, kind, path, serviceIds } = data;
    const users = serviceIds.map((id) => view.get('service', id)).filter(isOwn);
    const isShown = path !== undefined && users.some((one) => showsPath(caller, one, path));
    const isIdleClaim = serviceIds.length === 0 && isInScope(caller, data.stack);
    const found = isIdleClaim || (kind === 'host' ? isShown : users.length > 0) ? entry(name) : undefined;
    if (found === undefined) continue;
    Object.assign(
      found,
      compact({ path: isShown ? path : undefined, isHostPath: kind === 'host' || undefined }),
    );
    const directory = users[0]?.spec.task.placement.directories?.find((one) => one.name === name);
    if (directory && !isBoundOn(view, directory, view.get('node', nodeId)))
      (found.awayNodes ??= []).push(nodeId);
    for (const { id } of users) found.services.add(id);
    const gap = whyUnprotected(view, { ...data, serviceIds: users.map(({ id }) => id) });
    if (gap !== null) (found.unprotected ??= []).push(isIdleClaim ? { ...gap, stack: data.stack } : gap);
    if (view.get('node', nodeId) !== undefined) found.nodes.add(nodeId);
  }
  for (const [name, managed] of managedViews(view, caller, only, nowMs)) {
    const found = entry(name) as Found;
    (found.managed ??= []).push(managed);
    if (!managed.isRemoved && view.get('node', managed.nodeId) !== undefined) found.nodes.add(managed.nodeId);
  }
  for (const { id, description } of caller.stacks === null ? view.all('node') : []) {
    for (const name of description.volumes?.local ?? []) entry(name)?.nodes.add(id);
    for (const name of description.volumes?.other ?? []) {
      const found = entry(name);
      found?.nodes.add(id);
      if (found?.services.size === 0) found.isLocal = false;
    }
  }
  for (const [name, found] of all) {
    const service = view.get('service', parseAnonymous(name)?.serviceId ?? '');
    if (!isOwn(service)) continue;
    found.services.add(service.id);
    const former = nodesLeft(view, service, name, found);
    if (former.length > 0) found.formerNodes = former;
  }
  for (const [{ name, nodeId, stack }, gap] of unlistedGaps(view, (id) => isOwn(view.get('service', id)))) {
    const found = all.get(name);
    if (found?.nodes.has(nodeId) && isInScope(caller, stack)) (found.unprotected ??= []).push(gap);
  }
  addKeptData(view, caller, entry, all);
  addRequiredReplicas(view, all);
  const volumes = [...all].slice(0, LISTED_VOLUMES_MAX).map(([name, { services, nodes, ...storage }]) => ({
    name,
    ...storage,
    serviceIds: [...services],
    nodeIds: [...nodes].slice(0, allNodes ? undefined : LISTED_HOLDERS_MAX),
    nodes: nodes.size,
  }));
  const mask = caller.role === 'viewer' ? maskTaskSpec : undefined;
  const transient = (only === null ? transientVolumes(view, mask) : [])
    .filter(({ serviceId }) => isOwn(view.get('service', serviceId)))
    .slice(0, LISTED_VOLUMES_MAX)
    .map((one) => ({ ...one, nodes: one.nodes.slice(0, allNodes ? undefined : LISTED_HOLDERS_MAX) }));
  return { volumes, total: all.size, ...(transient.length > 0 && { transient }) };
}
