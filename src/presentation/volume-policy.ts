/** A volume's policy in words. */
import { counted } from '../base/counted.ts';
import { formatDuration } from '../model/quantities.ts';
import {
  DEFAULT_RETENTION,
  type VolumePolicy,
  type BackupPolicy,
  type Retention,
} from '../model/volumes/policy.ts';

export function retentionText(keep: Retention): string {
  return Object.entries(keep)
    .map((entry) => entry.join('='))
    .join(',');
}

export function backupText({ to, schedule, timeZone, keep, exclude = [] }: BackupPolicy): string {
  const when = [schedule ?? (to && 'on demand'), timeZone].filter(Boolean).join(' ');
  const kept = retentionText(keep ?? (to ? DEFAULT_RETENTION : {}));
  return [
    `${to ?? 'the default target'}${when && ` (${when})`}`,
    ...(kept.length > 0 ? [`keep ${kept}`] : []),
    ...(exclude.length > 0 ? [`without ${exclude.join(', ')}`] : []),
  ].join(', ');
}

export function volumePolicyText({
  source,
  backup,
  noBackup,
  copies,
  capture,
  singleWriter,
}: VolumePolicy): string {
  const failover = copies?.failover;
  const parts = [
    backup && `backup to ${backupText(backup)}`,
    noBackup && 'no backup',
    copies && `copy to ${counted(copies.count, 'node')} every ${formatDuration(copies.everyMs)}`,
    failover &&
      `failover after ${formatDuration(failover.afterMs)}, losing at most ${formatDuration(failover.maxLossMs)}`,
    capture &&
      `capture: ${capture.mode}${capture.mode === 'pause' ? ` for at most ${formatDuration(capture.maxPauseMs)}` : ''}`,
    singleWriter && 'single writer',
  ];
  return `${source}: ${parts.filter(Boolean).join('; ')}`;
}
