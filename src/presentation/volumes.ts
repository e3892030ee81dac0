/** The texts of volumes, their backups and their operations. */
import { counted } from '../base/counted.ts';
import type { VolumeView } from '../model/resource-api.ts';
import { hasEnded } from '../model/volumes/objects.ts';
import type {
  ManagedVolumeView,
  Unprotected,
  VolumeBackupView,
  VolumeOperationView,
  VolumeSize,
} from '../model/volumes/views.ts';
import { humanDuration, naturalCompare } from './format.ts';

/** A volume on one node. `nodeId` and `hostname` are empty if no node has it yet. */
export interface NodeVolume {
  readonly volume: VolumeView;
  readonly nodeId: string;
  readonly hostname: string;
  readonly managed: ManagedVolumeView | undefined;
  /** Null if it was not measured. */
  readonly sizeBytes: number | null;
}

export function nodeVolumes(
  volumes: readonly VolumeView[],
  hostnameOf: (nodeId: string) => string | undefined,
  sizes: readonly VolumeSize[] = [],
): NodeVolume[] {
  const measured = new Map(sizes.map(({ name, nodeId, sizeBytes }) => [`${name} ${nodeId}`, sizeBytes]));
  const all = volumes.flatMap((volume) => {
    const owned = new Map<string, ManagedVolumeView>(volume.managed?.map((one) => [one.nodeId, one]));
    const ids = new Set([...owned.keys(), ...volume.nodeIds]);
    return Array.from(ids.size === 0 ? [''] : ids, (nodeId) => ({
      volume,
      nodeId,
      hostname: hostnameOf(nodeId) ?? owned.get(nodeId)?.hostname ?? nodeId,
      managed: owned.get(nodeId),
      sizeBytes: measured.get(`${volume.name} ${nodeId}`) ?? null,
    }));
  });
  return all.sort(
    (a, b) => naturalCompare(a.volume.name, b.volume.name) || naturalCompare(a.hostname, b.hostname),
  );
}

/** Empty where the data is a plain volume. */
export function pathText({ volume: { path = '', awayNodes }, nodeId }: NodeVolume): string {
  return awayNodes?.includes(nodeId) ? '' : path;
}

export function storageText({ isLocal, driver }: VolumeView): string {
  if (isLocal) return 'local';
  return driver === '' || driver === 'local' ? 'network or memory' : driver;
}

export function ageText(capture: { readonly at: number } | undefined, nowMs: number): string {
  return capture === undefined ? '' : `${humanDuration(Math.max(0, nowMs - capture.at))} ago`;
}

export function isDamaged({ verified }: VolumeBackupView): boolean {
  return (verified?.error ?? '') !== '';
}

export function lastBackup({ managed }: NodeVolume): VolumeBackupView | undefined {
  return managed?.backups.find((one) => !isDamaged(one));
}

export function openOperation({ managed }: NodeVolume): VolumeOperationView | undefined {
  return managed?.operations.find((one) => !hasEnded(one));
}

/** The last time that the data of its backups was read, such as `3 hours ago (2/30)`. */
export function checkText({ managed }: NodeVolume, nowMs: number): string {
  if (managed?.check === undefined) return '';
  const [{ outcome, part, parts }, age] = [managed.check, ageText(managed.check, nowMs)];
  if (outcome !== 'intact') return `${age} (${outcome})`;
  return parts > 1 ? `${age} (${part}/${parts})` : age;
}

export function verifiedText(backup: VolumeBackupView, nowMs: number): string {
  return isDamaged(backup) ? 'damaged' : ageText(backup.verified, nowMs);
}

export function backupNote({ preBackup, isManual, excluded }: VolumeBackupView): string {
  return [
    ...(isManual ? ['manual'] : []),
    ...(preBackup === 'skipped' ? ['pre_backup did not run'] : []),
    ...(excluded ? [`without ${excluded.join(', ')}`] : []),
  ].join('; ');
}

/** Whether only backups or copies are left. */
export function isDeleted({ volume, nodeId, managed }: NodeVolume): boolean {
  return managed?.isRemoved === true && !volume.nodeIds.includes(nodeId);
}

export function unprotectedOf({ volume, nodeId }: NodeVolume): Unprotected | undefined {
  return volume.unprotected?.find((one) => one.nodeId === nodeId);
}

/** The names of the volumes that nothing protects, by their remedy. */
export function unprotectedByRemedy(all: readonly NodeVolume[]): [remedy: string, names: string[]][] {
  return [...Map.groupBy(all, (one) => unprotectedOf(one)?.remedy ?? '')]
    .filter(([remedy]) => remedy !== '')
    .map(([remedy, volumes]) => [remedy, [...new Set(volumes.map(({ volume }) => volume.name))]]);
}

/** Empty for a volume of which there is nothing to say. */
export function statusText(one: NodeVolume, isNodeDown = false): string {
  const { volume, managed } = one;
  const open = openOperation(one);
  const gap = unprotectedOf(one);
  return [
    ...(isNodeDown ? ['node down'] : []),
    ...(gap === undefined ? [] : [gap.reason === 'OptedOut' ? 'opted out' : 'unprotected']),
    ...(isDeleted(one) && managed?.leftovers?.backups[0] ? ['only backups'] : []),
    ...(managed?.leftovers?.copies[0] ? ['leftover copies'] : []),
    ...([volume, ...(volume.managed ?? [])].some(({ formerNodes }) => formerNodes?.includes(one.nodeId))
      ? [
          managed?.isRemoved && managed.formerNodes.some((id) => id === one.nodeId)
            ? 'claim deleted'
            : 'not current',
        ]
      : []),
    ...(volume.keptFrom === undefined ? [] : ['kept data']),
    ...(open === undefined ? [] : [`${open.kind} ${open.phase === 'queued' ? 'queued' : 'running'}`]),
    ...(managed?.failures.some(({ kind }) => kind === 'cleanup') ? ['cleanup failing'] : []),
    ...(managed?.failures.some(({ kind }) => kind === 'restore') && !volume.nodeIds.includes(one.nodeId)
      ? ['restore failed']
      : []),
    ...(managed?.conditions.map(({ type }) => type) ?? []),
  ].join(', ');
}

/** `move of shop_data from db1 to db2`. */
export function operationTitle({ kind, volumes, stack, from, to }: VolumeOperationView): string {
  if (stack !== undefined) return `${kind} of stack ${stack}`;
  const place = from === to ? `on ${to}` : `from ${from} to ${to}`;
  return `${kind === 'verify' ? 'verification' : kind} of ${volumes.join(', ')} ${place}`;
}

const PHASES = {
  queued: 'waiting for its turn',
  working: 'working',
  holding: 'working, with its tasks stopped',
  switching: 'replacing the data',
  done: 'done',
  failed: 'failed',
} as const;

export function activityText({ phase, progress }: VolumeOperationView): string {
  return progress?.activity ?? PHASES[phase];
}

/** The activity, and how far it is. Some steps only estimate their bytes, so this gives a share. */
export function progressText(operation: VolumeOperationView): string {
  const { doneBytes = 0, totalBytes } = operation.progress ?? {};
  if (!totalBytes) return activityText(operation);
  return `${activityText(operation)}: ${Math.min(100, Math.floor((100 * doneBytes) / totalBytes))}%`;
}

/** What outlasts a volume's removal, and how to get rid of it. */
export function leftoverTexts(name: string, managed: ManagedVolumeView | undefined): string[] {
  const until = (kind: string): string => `until "swarmd volume rm ${name} --leftovers ${kind}"`;
  return [
    ...Array.from(
      Map.groupBy(managed?.backups ?? [], ({ target }) => target),
      // Without an id, the command would take the backup of a later volume of that name.
      ([target, backups]) =>
        `${counted(backups.length, 'backup')} at ${target}, for "swarmd volume restore ${name} --backup ${backups[0]?.id.slice(0, 12)}", ${until('backups')}`,
    ),
    ...(managed?.leftovers?.copies ?? []).map(
      (on) => `a copy of abandoned data on ${on}, ${until('copies')}`,
    ),
  ];
}

/** What removing a volume deletes, and what it leaves. The volume must have been read by name. */
export function removalTexts({ volume, nodeId, hostname, managed }: NodeVolume): {
  goes: string[];
  stays: string[];
} {
  const { name, isLocal, nodeIds, keptAs = [] } = volume;
  const others = nodeIds.filter((id) => id !== nodeId).length;
  const isReachable = nodeIds.includes(nodeId);
  return {
    goes: [
      `${isReachable ? '' : 'the record of '}volume ${name} on ${hostname}${isLocal ? '' : ' (its driver decides what becomes of the data)'}`,
      ...(managed?.isRemoved === false ? managed.copies : []).map(
        (copy) => `its standby copy on ${copy.hostname}`,
      ),
    ],
    stays: [
      ...leftoverTexts(name, managed),
      ...keptAs.map((kept) => `its earlier data, as volume ${kept}`),
      ...(others === 0 ? [] : [`the volume of that name on ${counted(others, 'other node')}`]),
    ],
  };
}
