/** A volume's policy in words. */
import { counted } from '../base/counted.ts';
import { formatDuration } from '../model/quantities.ts';
import { DEFAULT_RETENTION, type VolumePolicy } from '../model/volumes/policy.ts';

export function volumePolicyText({ source, backup, copies, capture, singleWriter }: VolumePolicy): string {
  const when = [backup?.schedule ?? 'on demand', backup?.timeZone].filter(Boolean).join(' ');
  const kept = Object.entries(backup?.keep ?? DEFAULT_RETENTION).map((entry) => entry.join('='));
  const failover = copies?.failover;
  const parts = [
    backup && `backup to ${backup.to} (${when}), keep ${kept.join(',')}`,
    copies && `copy to ${counted(copies.count, 'node')} every ${formatDuration(copies.everyMs)}`,
    failover &&
      `failover after ${formatDuration(failover.afterMs)}, losing at most ${formatDuration(failover.maxLossMs)}`,
    capture &&
      `capture: ${capture.mode}${capture.mode === 'pause' ? ` for at most ${formatDuration(capture.maxPauseMs)}` : ''}`,
    singleWriter && 'single writer',
  ];
  return `${source}: ${parts.filter(Boolean).join('; ')}`;
}
