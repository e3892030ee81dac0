/** What a backup's record says about how it was made. Retention and restores read it. */
import { nodeSupports } from '../../../../base/feature-level.ts';
import type { ManagedVolume, VolumeBackup, VolumeOperation } from '../../../../model/volumes/objects.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import type { StateView } from '../../../state/view.ts';
import { awaitsDefault, usesDefaultKeep, ownBackup } from '../../../state/volume-policy.ts';
import { unsavedImportAt } from './restored.ts';
import { openOperationOf } from '../../../state/managed-volumes.ts';

/** They apply at any target, and so also while none is the default. */
export function excludedPaths(view: StateView, volume: ManagedVolume): readonly string[] {
  const upcoming = openOperationOf(view, volume.id)?.excluded?.[volume.id] ?? [];
  return [...new Set([...(ownBackup(view, volume)?.exclude ?? []), ...upcoming])];
}

function canExclude(view: StateView, { nodeId }: ManagedVolume): boolean {
  const node = view.get('node', nodeId);
  return node !== undefined && nodeSupports(node, 'backupOptions');
}

export function backupMarks(
  view: StateView,
  { cause, target, partOf }: VolumeOperation,
  volume: ManagedVolume,
): Pick<VolumeBackup, 'isManual' | 'isFinal' | 'followsImport' | 'hasDefaultKeep' | 'excluded'> {
  if (!clusterSupports(view, 'backupOptions')) return {};
  const excluded = canExclude(view, volume) ? excludedPaths(view, volume) : [];
  return {
    ...(cause === 'user' && { isManual: true }),
    ...(cause === 'policy' && volume.finalBackup?.unmounted && { isFinal: true }),
    ...((usesDefaultKeep(view, volume) || (partOf !== undefined && awaitsDefault(view, volume, target))) && {
      hasDefaultKeep: true,
    }),
    ...(cause === 'policy' && unsavedImportAt(view, volume, target) !== undefined && { followsImport: true }),
    ...(excluded.length > 0 && { excluded }),
  };
}

export function exclusionNotes(view: StateView, volume: ManagedVolume): string[] {
  if (excludedPaths(view, volume).length === 0 || canExclude(view, volume)) return [];
  return [`this backup has all of ${volume.name}; upgrade node ${volume.hostname} to exclude paths`];
}
