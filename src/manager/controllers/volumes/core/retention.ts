/** Which backups go. */
import type { ManagedVolume, VolumeBackup } from '../../../../model/volumes/objects.ts';
import { DEFAULT_RETENTION, LEFTOVER_BACKUPS_MAX } from '../../../../model/volumes/policy.ts';
import { retained, retainedManual } from '../../../../model/volumes/retention.ts';
import type { Action } from '../../../state/actions.ts';
import {
  backupsOf,
  lastGoodBackup,
  lastPreparedBackup,
  openOperations,
} from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { changeVolume, remove } from './records.ts';
import { policyOf, usesDefaultKeep } from '../../../state/volume-policy.ts';
import { utcText } from '../../../../model/cron.ts';
import { counted } from '../../../../base/counted.ts';
import { beforeFinal } from './final-backup.ts';

/** The most snapshots that wait for a target to delete them. Beyond it, their records stay too. */
const EXPIRED_MAX = 200;
/** The most backups that fit in one note. */
const NAMED_MAX = 15;

function keptBackups(view: StateView, volume: ManagedVolume): VolumeBackup[] {
  const all = backupsOf(view, volume.id);
  const policy = policyOf(view, volume)?.backup;
  // Only a policy gives backups up, and only at its own target.
  if (policy === undefined) return all;
  const { to, schedule, keep = DEFAULT_RETENTION } = policy;
  // Neither a new default nor the removal of a policy deletes what was kept under other rules.
  const isDefaultKeep = usesDefaultKeep(view, volume);
  const isRuled = ({ target, hasDefaultKeep }: VolumeBackup): boolean =>
    target === to && (hasDefaultKeep ?? !isDefaultKeep);
  const ruled = all.filter(isRuled);
  const good = ruled.filter(({ verified }) => !verified?.error);
  const inUse = new Set(
    openOperations(view).flatMap(({ volumes }) => volumes.map(({ backupId }) => backupId)),
  );
  // A recovery restores the newest backup that the saved state knows.
  const saved = [...view.all('backupTarget')].flatMap(({ clusterBackup: { index = -1 } = {} }) => [
    ruled.find((one) => (one.index ?? 0) <= index),
    good.find(({ meta }) => meta.version <= index),
  ]);
  const complete = good.filter(({ preBackup }) => preBackup !== 'skipped');
  // A manual backup after a bad migration must not replace that of the night before.
  const scheduled = schedule === undefined ? [] : complete.filter(({ isManual }) => !isManual);
  // Nor must a final one, since people take down what is broken, or one of another volume's data.
  const covered = [ruled, good, complete, scheduled]
    .flatMap((backups) => [backups, backups.filter((one) => !one.isFinal && !one.followsImport)])
    .flatMap((backups) => [...retained(backups, keep)]);
  const kept = new Set([
    ...covered,
    ...Array.from(new Set(covered), (one) => beforeFinal(view, one)),
    ...retainedManual(ruled, keep),
    // The service with the hook may have gone, while another still mounts the volume.
    good.find(({ preBackup }) => preBackup === 'passed'),
    ...saved,
  ]);
  // A recovery prefers the restored one, until the saved state knows a later one.
  const { restoredFrom } = volume;
  if (restoredFrom && [good[0], ...saved].some((one) => one && (one.index ?? 0) <= restoredFrom.index))
    kept.add(view.get('volumeBackup', restoredFrom.backupId));
  kept.add(view.get('volumeBackup', volume.recovered?.owed?.backupId ?? ''));
  return all.filter(
    (one) => !isRuled(one) || kept.has(one) || inUse.has(one.id) || one.id === volume.keptBackup,
  );
}

/** Whether the repository is that of another cluster, as before a recovery, which may still use it. */
export function isInherited(view: StateView, backup: VolumeBackup): boolean {
  return (
    backup.isInherited ?? backup.at <= (view.get('backupTarget', backup.target)?.recoveredAt ?? -Infinity)
  );
}

/** Deletes records, and notes their snapshots as expired. A capture stays whole while any of the volumes keeps it. */
export function planRetention(view: StateView, volumes: readonly ManagedVolume[]): Action[] {
  const captures = new Set(
    volumes.flatMap((one) => keptBackups(view, one)).map(({ operationId }) => operationId),
  );
  return volumes.flatMap((volume) => {
    const waiting = (volume.expired ?? []).filter(
      ({ target }) => view.get('backupTarget', target) !== undefined,
    );
    const surplus = backupsOf(view, volume.id)
      .filter(({ operationId }) => !captures.has(operationId))
      .reverse()
      .slice(0, EXPIRED_MAX - waiting.length);
    const added = surplus
      .filter((one) => !isInherited(view, one))
      .map(({ target, path, snapshot }) => ({ target, path, snapshot }));
    return [
      ...surplus.map((one) => remove('volumeBackup', one)),
      ...changeVolume(volume, { expired: [...waiting, ...added] }),
    ];
  });
}

/** Names those of the `earlier` backups that retention has given up since. */
export function expiryNotes(view: StateView, earlier: readonly VolumeBackup[]): string[] {
  const gone = earlier.filter(({ id }) => view.get('volumeBackup', id) === undefined);
  return Array.from(
    Map.groupBy(gone, ({ volumeId }) => view.get('managedVolume', volumeId)?.name),
    ([name, backups]) => {
      const named = backups.slice(0, NAMED_MAX).map(({ id, at }) => `${id.slice(0, 12)} from ${utcText(at)}`);
      const more = backups.length > NAMED_MAX ? `, and ${backups.length - NAMED_MAX} older` : '';
      return `deleting ${counted(backups.length, 'expired backup')} of ${name}: ${named.join(', ')}${more}`;
    },
  );
}

/** Whether an operation uses the volume, or restores another from its backups. */
export function isBeingRead(view: StateView, volume: ManagedVolume): boolean {
  return openOperations(view)
    .flatMap(({ volumes }) => volumes)
    .some(({ id, backupId = '' }) => [id, view.get('volumeBackup', backupId)?.volumeId].includes(volume.id));
}

/** Bounds the records of removed volumes. Their files stay, and each volume's last good backup goes last. */
export function planForgetting(view: StateView, limit = LEFTOVER_BACKUPS_MAX): Action[] {
  if (view.count('volumeBackup') <= limit) return [];
  const gone = [...view.all('managedVolume')].filter(
    (one) => one.removed === true && !isBeingRead(view, one),
  );
  const last = new Set(gone.flatMap(({ id }) => [lastGoodBackup(view, id), lastPreparedBackup(view, id)]));
  const surplus = gone
    .flatMap(({ id }) => backupsOf(view, id))
    .sort((a, b) => Number(last.has(b)) - Number(last.has(a)) || b.at - a.at)
    .slice(limit, limit + EXPIRED_MAX);
  // The alert derives from this change.
  const noted = gone.flatMap((volume) => {
    const targets = surplus.flatMap(({ volumeId, target }) => (volumeId === volume.id ? target : []));
    const forgottenTargets = [...new Set([...(volume.forgottenTargets ?? []), ...targets])];
    return targets.length === 0 ? [] : changeVolume(volume, { forgottenTargets });
  });
  return [...surplus.map((one) => remove('volumeBackup', one)), ...noted];
}
