/**
 * What a volume's policy demands of the services that mount it. The scheduler knows nothing of policies: they rest on
 * volume affinity and on the claims of fenced tasks, and whatever those do not cover is refused.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { writtenSources } from '../placement/local-volumes.ts';
import { allMounts } from '../pod.ts';
import type { Mount, ServiceSpec } from '../spec.ts';
import { expandTemplate, isTemplate } from '../task-template.ts';
import { isFenced } from '../workload/exclusivity.ts';
import { protectsData, type VolumePolicy } from './policy.ts';
import { taskOrdinal } from '../workload/identity.ts';
import { isNamedVolume } from './mounts.ts';
import { asVolumes, directoryAt, isBindName, withDirectoriesOf } from './directories.ts';

interface User {
  readonly id: string;
  readonly spec: ServiceSpec;
}

/** The slots whose volumes' names are compared. */
const COMPARED_SLOTS_MAX = 1_000;

/** How a policy names a mount that has no volume's name: `shop_db:/data`. */
export function mountSource({ name }: ServiceSpec, { target }: Pick<Mount, 'target'>): string {
  return `${name}:${target}`;
}

/** Whether the mount asks for backups or copies, and so declares that its path has data. */
export function isDeclaredData(spec: ServiceSpec, mount: Mount): boolean {
  const { volumePolicies = [] } = spec;
  return volumePolicies.some(
    ({ source, backup, copies }) => (backup ?? copies) && source === mountSource(spec, mount),
  );
}

export function isMountSource(source: string): boolean {
  return source.includes(':/');
}

export function mountsOfVolume(spec: ServiceSpec, source: string): Mount[] {
  const task = asVolumes(spec.task);
  return isMountSource(source)
    ? task.container.mounts.filter((one) => mountSource(spec, one) === source)
    : allMounts(task).filter((one) => isNamedVolume(one) && one.source === source);
}

/** The spec as a compose file states it: without directories, and with their policies on their binds. */
export function withoutDirectoryNames(spec: ServiceSpec): ServiceSpec {
  const { task } = spec;
  const volumePolicies = spec.volumePolicies?.map((policy) => {
    const bind = task.container.mounts.find(
      (one) => isBindName(policy.source) && !one.readOnly && directoryAt(task, one)?.name === policy.source,
    );
    return bind === undefined ? policy : { ...policy, source: mountSource(spec, bind) };
  });
  return { ...spec, task: withDirectoriesOf(task, []), ...(volumePolicies && { volumePolicies }) };
}

export function writesSource(spec: ServiceSpec, source: string): boolean {
  if (isMountSource(source)) return mountsOfVolume(spec, source).some(({ readOnly }) => !readOnly);
  return writtenSources(spec.task).some(({ name }) => name === source);
}

/** Whether every writer of the volume must stop when its node is cut off. */
export function needsFence({ singleWriter, copies }: VolumePolicy): boolean {
  return singleWriter === true || copies?.failover !== undefined;
}

/** The spec with the settings that its policies imply, unless it states others. */
export function withImpliedSettings(spec: ServiceSpec): ServiceSpec {
  const { volumePolicies = [] } = spec;
  let { task } = spec;
  if (volumePolicies.some(protectsData))
    task = { ...task, placement: { volumeAffinity: 'required', ...task.placement } };
  if (volumePolicies.some((one) => needsFence(one) && writesSource(spec, one.source)))
    task = { whenCutOff: 'stop', ...task };
  return task === spec.task ? spec : { ...spec, task };
}

/** The most slots that the service has without a new spec. */
function slotsMax({ mode, autoscale }: ServiceSpec): number {
  if (mode.kind === 'replicated-job') return mode.totalCompletions;
  return mode.kind === 'replicated' ? Math.max(1, mode.replicas, autoscale?.max ?? 1) : 1;
}

/** The name of a mount's volume in one slot of a service; '' if it has none. */
export function nameInSlot(source: string, { id, spec }: User, slot: number): string {
  const ordinal = taskOrdinal({ slot, firstOrdinal: spec.identity?.firstOrdinal ?? 0 });
  const name = expandTemplate(source, {
    Service: { ID: id, Name: spec.name, Labels: spec.labels },
    Node: { ID: '', Hostname: '', Platform: { OS: '', Architecture: '' } },
    Task: { ID: '', Name: '', Slot: String(slot), Ordinal: String(ordinal) },
  });
  return name.ok ? name.value : '';
}

/** The names of a mount's volumes in all slots. */
export function namesOf(user: User, source: string): Set<string> {
  if (!isTemplate(source)) return new Set([source]);
  const length = Math.min(slotsMax(user.spec), COMPARED_SLOTS_MAX);
  return new Set(Array.from({ length }, (_, index) => nameInSlot(source, user, index + 1)));
}

/** Those of `all` that write a volume of these names, by a mount or through `volumes_from`. */
export function writersOf(all: readonly User[], names: ReadonlySet<string>): User[] {
  const writers = new Set(
    all.filter((one) =>
      writtenSources(one.spec.task).some(({ name }) => !namesOf(one, name).isDisjointFrom(names)),
    ),
  );
  for (const { spec } of writers)
    for (const other of all) {
      const { shares = [] } = other.spec.task;
      if (shares.some((one) => one.kind === 'volumes' && one.readOnly !== true && one.service === spec.name))
        writers.add(other);
    }
  return [...writers];
}

/** Why claims would not keep the service's own tasks from writing the volume together; null if they do. */
export function secondWriterProblem(spec: ServiceSpec, source: string): string | null {
  const volume = writtenSources(spec.task).find(({ name }) => name === source);
  if (volume === undefined) return null;
  const { kind } = spec.mode;
  if (kind === 'global') return volume.isLocal ? null : 'every task of a global service would write it';
  if (kind !== 'replicated') return 'a job cannot be its writer; mount it read-only';
  const slots = slotsMax(spec);
  if (slots > COMPARED_SLOTS_MAX) return `its service can have at most ${COMPARED_SLOTS_MAX} replicas`;
  return namesOf({ id: '', spec }, source).size < slots
    ? `up to ${slots} replicas would write it; use one replica, or put {{.Task.Slot}} in its name`
    : null;
}

/**
 * Why a policy of `holder` cannot hold among `all` services; null if it can.
 * @param nameOf how the text names a service.
 */
export function policyConflict(
  all: readonly User[],
  holder: User,
  policy: VolumePolicy,
  nameOf = ({ spec }: User): string => spec.name,
): string | null {
  const names = namesOf(holder, policy.source);
  const isSame = (user: User, source: string): boolean => !namesOf(user, source).isDisjointFrom(names);
  for (const other of all)
    for (const theirs of other.spec.volumePolicies ?? []) {
      const part = (['backup', 'copies', 'capture'] as const).find(
        (key) => policy[key] && theirs[key] && !deepEqual(policy[key], theirs[key]),
      );
      if (part !== undefined && isSame(other, theirs.source))
        return `${nameOf(holder)} and ${nameOf(other)} disagree on its ${part}; state it once, or change both in one deployment`;
    }
  if (!needsFence(policy)) return null;
  const writers = writersOf(all, names);
  if (policy.singleWriter === true && writers.length > 1)
    return `it has a single writer, but ${writers.map(nameOf).sort().join(' and ')} would write it; mount it read-only in all but one`;
  const unfenced = writers.find(({ spec }) => !isFenced(spec.task));
  if (unfenced !== undefined) return `${nameOf(unfenced)} writes it, and ${fenceDemand(policy)}`;
  const [writer] = writers;
  if (policy.singleWriter !== true || writer === undefined) return null;
  const [problem] = writtenSources(writer.spec.task)
    .filter(({ name }) => isSame(writer, name))
    .flatMap(({ name }) => secondWriterProblem(writer.spec, name) ?? []);
  return problem === undefined ? null : `it has a single writer, but ${problem}`;
}

export function fenceDemand({ singleWriter }: VolumePolicy): string {
  return `${singleWriter === true ? 'a single writer' : 'automatic failover'} needs when-cut-off set to stop`;
}
