/** Lookups of managed volumes, their backups, operations and policies. Each index is built on its first use. */
import type { Service, Task } from '../../model/objects.ts';
import { isTemplate, expandTemplate, taskTemplateData } from '../../model/task-template.ts';
import {
  hasEnded,
  type ManagedVolume,
  type VolumeBackup,
  type VolumeOperation,
} from '../../model/volumes/objects.ts';
import { nameInSlot, isMountSource } from '../../model/volumes/policy-rules.ts';
import type { VolumePolicy } from '../../model/volumes/policy.ts';
import { newMemo } from './memo.ts';
import { lookup } from './reverse-index.ts';
import type { StateView } from './view.ts';
import { volumeIndex } from './volume-index.ts';
import { anonymousPattern, parseAnonymous } from '../../model/stack/project.ts';
import { isMountedAs } from './mount-policies.ts';
import { claimOfVolume, claimsWithPolicies } from './volume-claims.ts';

/** Keys that no volume's name can be. */
const ANY = '*';
const TEMPLATE = '{{';

export const managedVolumesNamed = lookup('managedVolume', ({ name }) => [name]);
/** The volumes that a node owns. */
export const managedVolumesOn = lookup('managedVolume', ({ nodeId }) => [nodeId]);
export const backupsOfCapture = lookup('volumeBackup', ({ operationId }) => [operationId]);

const backups = lookup('volumeBackup', ({ volumeId }) => [volumeId]);
const operations = lookup('volumeOperation', (one) =>
  hasEnded(one) ? [] : [ANY, ...one.volumes.map(({ id }) => id)],
);
const services = lookup('service', ({ spec, pendingDelete }) =>
  pendingDelete
    ? []
    : (spec.volumePolicies ?? []).flatMap(({ source }) => [
        ANY,
        isTemplate(source) || isMountSource(source) ? TEMPLATE : source,
      ]),
);

/** By name, or by a prefix or pattern of anonymous volumes. */
export const volumesByKey = lookup('managedVolume', ({ name }) => {
  const anonymous = parseAnonymous(name);
  return anonymous === null ? [name] : [name, anonymous.prefix, anonymousPattern(anonymous.serviceId)];
});

/** Every task of a service asks, and a name may have a managed volume on every node. */
const liveByKey = newMemo<readonly ManagedVolume[]>();
const liveByNode = newMemo<ReadonlyMap<string, readonly ManagedVolume[]>>();

/** Those of them that have data or are getting it back. */
export function liveVolumes(view: StateView, key: string): readonly ManagedVolume[] {
  if (view.count('managedVolume') === 0) return [];
  return liveByKey(view, key, () =>
    volumesByKey(view, key).filter(
      ({ id, removed }) => removed !== true || openOperationOf(view, id)?.kind === 'restore',
    ),
  );
}

/** Those of the {@link liveVolumes} that the node owns. */
export function liveVolumesOn(view: StateView, key: string, nodeId: string): readonly ManagedVolume[] {
  if (view.count('managedVolume') === 0) return [];
  return (
    liveByNode(view, key, () => Map.groupBy(liveVolumes(view, key), (one) => one.nodeId)).get(nodeId) ?? []
  );
}

export function lastMovedFirst(volumes: readonly ManagedVolume[]): ManagedVolume[] {
  return volumes.toSorted((a, b) => (b.left?.lastTaskAt ?? 0) - (a.left?.lastTaskAt ?? 0));
}

/** One that was removed counts only while the node has no other of that name. */
export function managedVolume(view: StateView, name: string, nodeId: string): ManagedVolume | undefined {
  const here = managedVolumesNamed(view, name).filter((volume) => volume.nodeId === nodeId);
  return here.find(({ removed }) => removed !== true) ?? here.sort((a, b) => b.epoch - a.epoch)[0];
}

/** The removed volumes whose name this one has taken, latest first. */
export function predecessorsOf(view: StateView, volume: ManagedVolume): ManagedVolume[] {
  return managedVolumesNamed(view, volume.name)
    .filter(
      ({ id, removed, stack }) => id !== volume.id && removed === true && [stack, ''].includes(volume.stack),
    )
    .sort((a, b) => b.epoch - a.epoch);
}

/** Newest first. */
export function backupsOf(view: StateView, volumeId: string): VolumeBackup[] {
  return backups(view, volumeId).sort((a, b) => (b.index ?? 0) - (a.index ?? 0) || b.at - a.at);
}

/** The newest backup that was not found damaged, at `target` or at any. */
export function lastGoodBackup(view: StateView, volumeId: string, target?: string): VolumeBackup | undefined {
  return backupsOf(view, volumeId).find(
    (one) => (one.verified?.error ?? '') === '' && one.target === (target ?? one.target),
  );
}

/** The good backup to which a restore took the volume back, until a later one is made. */
export function restoredBackup(
  view: StateView,
  { id, restoredFrom }: ManagedVolume,
): VolumeBackup | undefined {
  if (restoredFrom === undefined || (lastGoodBackup(view, id)?.index ?? 0) > restoredFrom.index)
    return undefined;
  const backup = view.get('volumeBackup', restoredFrom.backupId);
  return backup?.verified?.error ? undefined : backup;
}

/** The newest good backup for which `pre_backup` ran. */
export function lastPreparedBackup(view: StateView, volumeId: string): VolumeBackup | undefined {
  return backupsOf(view, volumeId).find(
    ({ verified, preBackup }) => !verified?.error && preBackup === 'passed',
  );
}

export function openOperationOf(view: StateView, volumeId: string): VolumeOperation | undefined {
  return operations(view, volumeId)[0];
}

/** A scheduled backup or copy, which gives way to a person's command. */
export function isRoutine({ cause, kind }: VolumeOperation): boolean {
  return cause === 'policy' && kind !== 'failover';
}

export function openOperations(view: StateView): VolumeOperation[] {
  return operations(view, ANY);
}

/** Whether any service or claim states a policy. */
export function hasStatedPolicies(view: StateView): boolean {
  return servicesWithPolicies(view).length + claimsWithPolicies(view).length > 0;
}

export function servicesWithPolicies(view: StateView): Service[] {
  return services(view, ANY);
}

/** Whether a policy of the service with this source would be that of the volume. */
export function namesVolume(view: StateView, service: Service, source: string, name: string): boolean {
  if (isMountSource(source)) return isMountedAs(service, source, name);
  if (!isTemplate(source)) return source === name;
  if (!name.startsWith(source.slice(0, source.indexOf(TEMPLATE)))) return false;
  const isIts = (slot: number): boolean => nameInSlot(source, service, slot) === name;
  const isOnItsNode = (task: Task): boolean => {
    const node = view.get('node', task.nodeId);
    const expanded = node && expandTemplate(source, taskTemplateData(task, node.description));
    return expanded?.ok === true && expanded.value === name;
  };
  const records = view.derived(volumeIndex).records(name);
  return (
    records.some(({ user }) => user !== undefined && isIts(user.slot)) ||
    [...view.tasksOfService(service.id)].some((task) => isIts(task.slot) || isOnItsNode(task))
  );
}

/** What the services that mount a volume ask for together; undefined once none asks for anything. */
export function statedPolicy(
  view: StateView,
  { name }: Pick<ManagedVolume, 'name'>,
): VolumePolicy | undefined {
  const policies = [...new Set([...services(view, name), ...services(view, TEMPLATE)])].flatMap(
    (service) =>
      service.spec.volumePolicies?.find(({ source }) => namesVolume(view, service, source, name)) ?? [],
  );
  const ofClaim = claimOfVolume(view, name)?.policy;
  if (ofClaim !== undefined) policies.push({ ...ofClaim, source: name });
  return policies.length === 0 ? undefined : (Object.assign({}, ...policies) as VolumePolicy);
}
