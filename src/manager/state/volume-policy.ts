/** What protects a volume's data: its own policy, or else the default target (ADR 146). Nothing here is stored. */
import type { BackupTarget, ManagedVolume } from '../../model/volumes/objects.ts';
import {
  type BackupPolicy,
  type DefaultTarget,
  type EffectiveBackup,
  type EffectivePolicy,
  protectsData,
  type CapturePolicy,
  DEFAULT_CAPTURE,
  defaultAmong,
} from '../../model/volumes/policy.ts';
import { statedPolicy, liveVolumesOn } from './managed-volumes.ts';
import type { StateView } from './view.ts';
import { type DataItem, dataNamed } from './data-list.ts';
import { compact } from '../../base/compact.ts';
import { volumeName } from '../../model/placement/local-volumes.ts';
import { lookup } from './reverse-index.ts';

/** Without a node: the volume of that name on any. */
type Named = Pick<ManagedVolume, 'name'> & Partial<Pick<ManagedVolume, 'nodeId'>>;

export function defaultTarget(view: StateView): (BackupTarget & DefaultTarget) | undefined {
  return defaultAmong(view.all('backupTarget'));
}

/** Undefined if it names no target, and none is the default. */
export function effectiveBackup(view: StateView, stated: BackupPolicy): EffectiveBackup | undefined {
  if (stated.to !== undefined) return { ...stated, to: stated.to };
  const target = defaultTarget(view);
  if (target === undefined) return undefined;
  const { schedule, keep } = target.default;
  return { schedule, keep, ...stated, to: target.id, isDefault: true };
}

export function dataAt(view: StateView, { name, nodeId }: Named): DataItem | undefined {
  return dataNamed(view, name).find((one) => one.nodeId === (nodeId ?? one.nodeId));
}

/** For data without a policy. If its service's other backups stop the tasks, it adds no times to theirs. */
function impliedBackup(view: StateView, volume: Named): BackupPolicy | undefined {
  const data = defaultTarget(view) && dataAt(view, volume);
  if (data?.isDefault !== true) return undefined;
  const stopping = data.serviceIds
    .flatMap((id) => view.get('service', id)?.spec.volumePolicies ?? [])
    .find(({ capture, backup }) => capture?.mode === 'stop' && backup?.schedule !== undefined)?.backup;
  return compact({ schedule: stopping?.schedule, timeZone: stopping?.timeZone });
}

/** That of data which nothing mounts, until its final backup is made. */
function formerBackup(view: StateView, volume: Named): BackupPolicy | undefined {
  const { policy, unmounted } = liveVolumesOn(view, volume.name, volume.nodeId ?? '')[0]?.finalBackup ?? {};
  return unmounted && dataAt(view, volume) === undefined ? policy : undefined;
}

/** The backups that the volume's services ask for, or last asked for. */
export function ownBackup(view: StateView, volume: Named): BackupPolicy | undefined {
  return statedPolicy(view, volume)?.backup ?? formerBackup(view, volume);
}

/** Undefined if no service states anything for the volume, and the default target does not take it. */
export function policyOf(view: StateView, volume: Named): EffectivePolicy | undefined {
  const stated = statedPolicy(view, volume);
  const { backup: own, noBackup, ...rest } = stated ?? { source: volume.name };
  // Of two services that disagree, the one that wants backups wins.
  if (noBackup && own === undefined) return { ...rest, noBackup };
  const wanted = own ?? impliedBackup(view, volume) ?? formerBackup(view, volume);
  const backup = wanted && effectiveBackup(view, wanted);
  return backup === undefined ? stated && rest : { ...rest, backup };
}

/** Also those of global services, which `volumeIndex` lacks. */
const recordsNamed = lookup('volume', (one) => [volumeName(one)]);

/** Whether nothing mounts the volume, and all its last services had opted out of backups. */
export function wasOptedOut(view: StateView, name: string): boolean {
  const records = recordsNamed(view, name);
  if (records.length === 0 || !records.every(({ isOptedOut }) => isOptedOut)) return false;
  return (statedPolicy(view, { name }) ?? dataAt(view, { name })) === undefined;
}

/** Whether a service names a target or asks for copies. The default target also takes caches and scratch space. */
export function hasOwnProtection(view: StateView, volume: Named): boolean {
  const policy = statedPolicy(view, volume);
  return policy !== undefined && protectsData(policy);
}

export function usesDefaultKeep(view: StateView, volume: Named): boolean {
  return policyOf(view, volume)?.backup?.isDefault === true && !ownBackup(view, volume)?.keep;
}

/** The safest mode and the shortest pause that any of the volumes asks for. One without a policy is not read live. */
export function captureOf(view: StateView, volumes: readonly Named[]): CapturePolicy {
  const stated = volumes.map((one) => statedPolicy(view, one)?.capture);
  const modes = new Set(stated.map((capture = DEFAULT_CAPTURE) => capture.mode));
  const limits = stated.flatMap((capture) => (capture?.mode === 'pause' ? capture.maxPauseMs : []));
  return {
    mode: (['stop', 'pause', 'live'] as const).find((mode) => modes.has(mode)) ?? DEFAULT_CAPTURE.mode,
    maxPauseMs: limits.length === 0 ? DEFAULT_CAPTURE.maxPauseMs : Math.min(...limits),
  };
}

/** From when the volume's first backup is counted. */
export function policyStart(
  view: StateView,
  { meta }: ManagedVolume,
  { isDefault }: EffectiveBackup,
): number {
  return Math.max(meta.createdAt, (isDefault && defaultTarget(view)?.default.since) ?? 0);
}

/** Whether the default policy will rule the volume's backups at `target` once a service mounts it. */
export function awaitsDefault(view: StateView, volume: ManagedVolume, target: string | undefined): boolean {
  if (target === undefined || target !== defaultTarget(view)?.id || volume.isHostPath) return false;
  return (policyOf(view, volume) ?? dataAt(view, volume)) === undefined;
}
