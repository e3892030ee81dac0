/**
 * The named volumes of a task whose data is stored on one node.
 *
 * A name that contains the slot (`data-{{.Task.Slot}}`) or the ordinal identifies one volume in the cluster. Any other
 * name identifies one volume per node, so its location is recorded for each slot of each service.
 */
import { parseConstraints } from './constraint.ts';
import type { VolumeId } from '../ids.ts';
import type { ClusterNode, Task, VolumeLocation } from '../objects.ts';
import { allMounts } from '../pod.ts';
import type { VolumeView } from '../resource-api.ts';
import type { Mount, ServiceSpec, TaskSpec } from '../spec.ts';
import { serviceOfPrefix } from '../stack/project.ts';
import { expandTemplate, SETTINGS_BUDGET, taskTemplateData, type TemplatedTask } from '../task-template.ts';
import { classifyMount, followsSlot, type MountClass } from '../volumes/mounts.ts';
import { asVolumes, type Directory } from '../volumes/directories.ts';
import { traitsOf } from '../workload/traits.ts';

/** How long a task waits for the node that has its data, unless its affinity is `required`. */
export const VOLUME_WAIT_MS = 5 * 60_000;

/** The most local volumes, and the most other volumes, that a node reports. */
export const REPORTED_VOLUMES_MAX = 256;

export interface LocalVolume {
  readonly name: string;
  /** Id of its {@link VolumeLocation}. */
  readonly id: VolumeId;
  /** Whether the name contains the slot. */
  readonly isPerSlot: boolean;
  readonly directory?: Directory;
}

const NO_NODE = { hostname: '', platform: { os: '', architecture: '' } };
const NONE: readonly never[] = [];

function isLocalMount(mount: Mount): boolean {
  const facts = classifyMount(mount);
  return followsSlot(facts) && facts.locality === 'node';
}

function hasSlotInName({ nameDependsOn }: MountClass): boolean {
  return nameDependsOn === 'slot' || nameDependsOn === 'ordinal';
}

function mountsOf(stated: TaskSpec): readonly Mount[] {
  return allMounts(asVolumes(stated));
}

/** Whether creating the task attaches a plugin's volume to its node: the engine mounts it to copy the image's files. */
export function attachesAtCreate(spec: TaskSpec): boolean {
  return mountsOf(spec).some((mount) => {
    const { driver = '', noCopy = false } = mount.volume ?? {};
    return followsSlot(classifyMount(mount)) && driver !== '' && driver !== 'local' && !noCopy;
  });
}

/** A named volume of any driver that a task may write, and that its successor gets too. */
export interface WrittenVolume {
  readonly name: string;
  readonly isLocal: boolean;
  readonly isPerSlot: boolean;
}

/** The names are templates. */
export function writtenSources(spec: TaskSpec): readonly WrittenVolume[] {
  return mountsOf(spec).flatMap((mount) => {
    const facts = classifyMount(mount);
    if (!followsSlot(facts) || !facts.isWritten) return NONE;
    return { name: mount.source ?? '', isLocal: facts.locality === 'node', isPerSlot: hasSlotInName(facts) };
  });
}

export function writtenVolumes(task: Task): readonly WrittenVolume[] {
  const budget = { left: SETTINGS_BUDGET };
  return writtenSources(task.spec).flatMap((source) => {
    const name = expandTemplate(source.name, taskTemplateData(task, NO_NODE), {}, budget);
    return name.ok ? { ...source, name: name.value } : [];
  });
}

/** The source of a mount as the task gets it on any host. An invalid template stays as it is. */
export function expandedSource(source: string, task: TemplatedTask): string {
  const name = expandTemplate(source, taskTemplateData(task, NO_NODE), {}, { left: SETTINGS_BUDGET });
  return name.ok ? name.value : source;
}

/** Names of the local volumes of all containers, with their templates not yet expanded. */
export function localVolumeSources(spec: TaskSpec): readonly string[] {
  const mounts = mountsOf(spec);
  if (mounts.length === 0) return NONE;
  return [...new Set(mounts.filter(isLocalMount).map(({ source = '' }) => source))];
}

/** Memoized by identity, because tasks are immutable, and one placement asks several times. */
const expandedVolumes = new WeakMap<Task, readonly LocalVolume[]>();

/** The local volumes of a task, with the ids that they have in a replicated service or job. */
export function localVolumes(task: Task): readonly LocalVolume[] {
  if (!mountsOf(task.spec).some(isLocalMount)) return NONE;
  return expandedVolumes.getOrInsertComputed(task, expandLocalVolumes);
}

function expandLocalVolumes(task: Task): readonly LocalVolume[] {
  const data = taskTemplateData(task, NO_NODE);
  const volumes = new Map<string, LocalVolume>();
  const budget = { left: SETTINGS_BUDGET };
  const seen = new Set<string>();
  for (const mount of mountsOf(task.spec)) {
    const { source = '' } = mount;
    if (seen.has(source) || !isLocalMount(mount)) continue;
    seen.add(source);
    const facts = classifyMount(mount);
    const expanded = expandTemplate(source, data, {}, budget);
    // In slot 0 the template expands to the node's id.
    if (!expanded.ok || (task.slot === 0 && facts.nameDependsOn === 'slot')) continue;
    const isPerSlot = hasSlotInName(facts);
    const name = expanded.value;
    const id = isPerSlot ? (name as VolumeId) : locationId(name, task.serviceAnnotations.name, task.slot);
    const directory = task.spec.placement.directories?.find((one) => one.name === name);
    volumes.set(name, { name, id, isPerSlot, ...(directory && { directory }) });
  }
  return [...volumes.values()];
}

/** The task's other local volumes on a node. They are named after it or the task, so no task follows them elsewhere. */
export function nodeBoundVolumes(task: Task, { id, description }: ClusterNode): string[] {
  const data = taskTemplateData({ ...task, nodeId: id }, description);
  const budget = { left: SETTINGS_BUDGET };
  const followed = new Set(localVolumes(task).map(({ name }) => name));
  return mountsOf(task.spec).flatMap((mount) => {
    const { kind, locality } = classifyMount(mount);
    if (kind !== 'named' || locality !== 'node') return [];
    const expanded = expandTemplate(mount.source ?? '', data, {}, budget);
    return expanded.ok && !followed.has(expanded.value) ? expanded.value : [];
  });
}

/** The id of the record for a slot's copy of a volume with a fixed name. */
export function locationId(name: string, service: string, slot: number): VolumeId {
  return `${name}/${service}/${slot}` as VolumeId;
}

/** The id of the record for a global service's volume on one node. */
export function perNodeId(name: string, service: string, nodeId: string): VolumeId {
  return `${name}/${service}/@${nodeId}` as VolumeId;
}

/** Whether the record is a global service's. It protects the data on its node, and draws no task there. */
export function isPerNodeRecord({ id }: VolumeLocation): boolean {
  return id.includes('/@');
}

/**
 * Whether the record is for all anonymous volumes of a slot. Its name is then their prefix, and no volume's.
 */
export function isAnonymousRecord(record: VolumeLocation): boolean {
  return serviceOfPrefix(volumeName(record)) !== null;
}

/** The name of the volume that a record locates. */
export function volumeName(location: VolumeLocation): string {
  return location.name ?? location.id;
}

/** The id of a record after its node was removed. Managers of 0.1.0 would wait for that node under the former id. */
export function removedId(id: VolumeId): VolumeId {
  return `removed/${id}` as VolumeId;
}

/** Whether the name of the record's volume contains the slot. */
export function isPerSlotRecord(record: VolumeLocation): boolean {
  const name = volumeName(record) as VolumeId;
  return record.id === name || record.id === removedId(name);
}

/** Whether no task may start without the record's data. */
export function isRequiredData(record: VolumeLocation): boolean {
  return record.abandoned !== true && (record.required ?? isPerSlotRecord(record));
}

/** A task as its node gets it. The node must not create the volumes in `existingVolumes`: they have had data. */
export type TaskWithVolumes = Task & {
  readonly existingVolumes?: readonly string[];
  /** The same holds for the anonymous volumes of its slot. */
  readonly hasAnonymousData?: true;
  /** For a task with bound data: when its stack was created, which tells that stack from an earlier one of its name. */
  readonly stackCreatedAt?: number;
};

/** How to continue from a standby copy or a backup. */
export function fallbackAdvice(from: 'copy' | 'backup', command: string, age?: string): string {
  const source = `a ${from === 'copy' ? 'standby copy' : from}${age === undefined ? '' : ` that is ${age}`}`;
  return `to use ${source} and lose newer writes, run "${command}"`;
}

/** How to go on without the data of required volumes. A message names this remedy last. */
export function abandonAdvice(names: readonly string[], flags = ''): string {
  return `to start empty and lose all the data, run "swarmd volume abandon ${names.join(' ')}${flags}"`;
}

/** The reason of a task whose required volume no longer exists on `place`. */
export function deletedVolumeText(name: string, place: string, flags = ''): string {
  return `waiting for volume ${name}, which was deleted from ${place}; restore it if you have a backup; ${abandonAdvice([name], flags)}`;
}

/** The {@link localVolumeSources}, and those named after the node: all that the slot's next task finds again there. */
export function lastingSources(spec: TaskSpec): readonly string[] {
  const mounts = mountsOf(spec);
  if (mounts.length === 0) return NONE;
  return mounts.flatMap((mount) => {
    const { kind, locality, nameDependsOn } = classifyMount(mount);
    return kind === 'named' && locality === 'node' && nameDependsOn !== 'task' ? (mount.source ?? '') : NONE;
  });
}

/** Whether two tasks of one slot use the same volume when they run on the same node. */
export function sharesLocalVolume(task: Task, old: Task): boolean {
  const hasAnonymous = old.serviceId === task.serviceId && old.status.container?.hasLastingVolumes === true;
  if (hasAnonymous && traitsOf(task.serviceAnnotations).keepsAnonymousVolumes) return true;
  const sources = lastingSources(old.spec);
  if (lastingSources(task.spec).some((source) => sources.includes(source))) return true;
  // Two templates may give one name.
  return localVolumes(task).some(({ name }) => localVolumes(old).some((one) => one.name === name));
}

/** The volumes whose data a rescheduled task could leave behind without the user having opted into that. */
export function unprotectedVolumes({ mode, task }: ServiceSpec): readonly string[] {
  if (mode.kind === 'global' || mode.kind === 'global-job') return NONE;
  if (task.placement.volumeAffinity !== undefined) return NONE;
  const constraints = parseConstraints(task.placement.constraints);
  if (constraints.ok && constraints.value.some(({ pinnedTo }) => pinnedTo?.length === 1)) return NONE;
  const hasPerSlot = mountsOf(task).some((one) => isLocalMount(one) && hasSlotInName(classifyMount(one)));
  return hasPerSlot ? NONE : localVolumeSources(task);
}

/** The {@link unprotectedVolumes} that a service gains with this change. */
export function newlyUnprotected(spec: ServiceSpec, previous: readonly ServiceSpec[]): string[] {
  const before = previous.find(({ name }) => name === spec.name);
  const known: readonly string[] = before === undefined ? NONE : unprotectedVolumes(before);
  return unprotectedVolumes(spec).filter((name) => !known.includes(name));
}

/** What the managers know of a volume. Its data stays required when a spec drops the setting. */
export type ListedVolume = Pick<VolumeView, 'name' | 'requiredReplicas'>;

/**
 * One warning for all services that gain such a volume with this change; null if none does.
 * @param setting how the user asks for `required`: a flag or a compose key.
 */
export function volumeAffinityWarning(
  specs: readonly ServiceSpec[],
  previous: readonly ServiceSpec[],
  setting: string,
  volumes: readonly ListedVolume[],
): string | null {
  const uses = specs.flatMap((spec) => {
    const replicas = spec.mode.kind === 'replicated' ? Math.max(1, spec.mode.replicas) : 1;
    const added = newlyUnprotected(spec, previous).filter(
      (name) => (volumes.find((one) => one.name === name)?.requiredReplicas ?? 0) < replicas,
    );
    return added.length === 0 ? [] : [`${spec.name} (${added.join(', ')})`];
  });
  if (uses.length === 0) return null;
  return `the data of a local volume stays on one node: ${uses.join(', ')}. If that node is unavailable for ${VOLUME_WAIT_MS / 60_000} minutes, the task starts on another node with an empty volume. To make the task wait for its data, set ${setting}`;
}
