/** The scheduled checks, which read a part of a volume's backups every day (ADR 147). */
import { reportedLevel, supports } from '../../../../base/feature-level.ts';
import { isDatedAhead } from '../../../../base/steady-time.ts';
import type { BackupCheck } from '../../../../model/volumes/checks.ts';
import type { ManagedVolume, VolumeBackup } from '../../../../model/volumes/objects.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import { clusterLevel } from '../../../state/feature-levels.ts';
import { backupsOf } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { isInherited } from './retention.ts';

export const CHECK_INTERVAL_MS = 86_400_000;
/** A round has one part for this much of the volume, up to the limit. */
export const CHECK_PART_BYTES = 128 * 1024 ** 2;
export const CHECK_PARTS_MAX = 30;

/** Inherited backups are left out: their cluster may still run, and delete them. */
export function backupsToCheck(view: StateView, { id }: ManagedVolume): VolumeBackup[] {
  return backupsOf(view, id).filter((one) => !one.verified?.error && !isInherited(view, one));
}

/** Infinity for never. A failed check is repeated the next day. */
export function checkDueAt(view: StateView, volume: ManagedVolume, nowMs: number): number {
  const node = view.get('node', volume.nodeId);
  if (volume.removed || volume.isUnconfirmed || node === undefined || isLost(node)) return Infinity;
  if (!supports(Math.min(clusterLevel(view), reportedLevel(node)), 'backupChecks')) return Infinity;
  if (backupsToCheck(view, volume).length === 0) return Infinity;
  const times = [volume.meta.createdAt, volume.check?.at ?? 0, volume.failures.verify?.at ?? 0];
  return Math.max(...times.filter((at) => !isDatedAhead(at, nowMs))) + CHECK_INTERVAL_MS;
}

/** restic assigns a pack to a part by its name, so a round keeps its number of parts. */
export function nextPart(view: StateView, volume: ManagedVolume): Pick<BackupCheck, 'part' | 'parts'> {
  const { part = 0, parts = 0 } = volume.check ?? {};
  if (part < parts) return { part: part + 1, parts };
  const sizeBytes = Math.max(1, ...backupsToCheck(view, volume).map((one) => one.sizeBytes));
  return { part: 1, parts: Math.min(CHECK_PARTS_MAX, Math.ceil(sizeBytes / CHECK_PART_BYTES)) };
}
