/** What protects a volume's data: its own policy, or else the default target (ADR 146). Nothing here is stored. */
import type { BackupTarget, ManagedVolume } from '../../model/volumes/objects.ts';
import {
  type BackupPolicy,
  type DefaultBackup,
  type EffectiveBackup,
  type EffectivePolicy,
  protectsData,
  type CapturePolicy,
  DEFAULT_CAPTURE,
} from '../../model/volumes/policy.ts';
import { statedPolicy } from './managed-volumes.ts';
import type { StateView } from './view.ts';

type Named = Pick<ManagedVolume, 'name'>;
type DefaultTarget = BackupTarget & { readonly default: DefaultBackup };

export function defaultTarget(view: StateView): DefaultTarget | undefined {
  return [...view.all('backupTarget')].find((one): one is DefaultTarget => one.default !== undefined);
}

/** Undefined if it names no target, and none is the default. */
export function effectiveBackup(view: StateView, stated: BackupPolicy): EffectiveBackup | undefined {
  if (stated.to !== undefined) return { ...stated, to: stated.to };
  const target = defaultTarget(view);
  if (target === undefined) return undefined;
  const { schedule, keep } = target.default;
  return { schedule, keep, ...stated, to: target.id, isDefault: true };
}

/** Undefined if no service states anything for the volume, and the default target does not take it. */
export function policyOf(view: StateView, volume: Named): EffectivePolicy | undefined {
  const stated = statedPolicy(view, volume);
  const { backup: own, noBackup, ...rest } = stated ?? { source: volume.name };
  // Of two services that disagree, the one that wants backups wins.
  if (noBackup && own === undefined) return { ...rest, noBackup };
  const wanted = own;
  const backup = wanted && effectiveBackup(view, wanted);
  return backup === undefined ? stated && rest : { ...rest, backup };
}

/** Whether a service names a target or asks for copies. The default target also takes caches and scratch space. */
export function hasOwnProtection(view: StateView, volume: Named): boolean {
  const policy = statedPolicy(view, volume);
  return policy !== undefined && protectsData(policy);
}

export function usesDefaultKeep(view: StateView, volume: Named): boolean {
  return policyOf(view, volume)?.backup?.isDefault === true && !statedPolicy(view, volume)?.backup?.keep;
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
