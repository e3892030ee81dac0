/** Keeps a volume that was emptied, refilled, or deleted and created again, from displacing its copies and backups. */
import {
  type Ages,
  ALL_IN_GIT,
  hasBackupsAfterLoss,
  type ManagedVolume,
  REFILL_ROUTINE_DAYS,
} from '../../../../model/volumes/objects.ts';
import type { Captured } from '../../../../model/volumes/steps.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import { backupsOf, lastGoodBackup } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { isProtected } from './adoption.ts';
import { compact } from '../../../../base/compact.ts';
import { policyOf, hasOwnProtection } from '../../../state/volume-policy.ts';
import { excludedPaths } from './backup-marks.ts';

/** Programs replace fewer files than this all at once in their normal work, as Redis does. */
const REFILLED_FILES_MIN = 8;

/** As after `git clean`, which the tracked files outlast. A commit of what was written leaves the size as it is. */
function hasLostUntracked(
  view: StateView,
  volume: ManagedVolume,
  now: Ages | undefined,
  sizeBytes: number,
): boolean {
  const before = volume.content?.files?.untracked;
  if (now === undefined || before === undefined || before.count === 0) return false;
  if (now.count > 0) return now.oldestAt > before.newestAt;
  const [latest] = [lastGoodBackup(view, volume.id) ?? [], volume.copies]
    .flat()
    .toSorted((a, b) => b.at - a.at);
  return sizeBytes < (latest?.sizeBytes ?? 0);
}

export function afterCapture(
  view: StateView,
  volume: ManagedVolume,
  { createdAt, sizeBytes, files, isPrefilled }: Captured,
  nowMs: number,
): Pick<ManagedVolume, 'content' | 'keptBackup' | 'refill'> {
  const { id, content: known, copies, isRewritten, refill: last } = volume;
  const before = known?.files;
  const { digest, untracked } = (clusterSupports(view, 'fileDigests') && files) || {};
  // A fresh clone, a pull or a copy may replace every file of a bound directory, and lose nothing.
  const isSame = digest !== undefined && digest === before?.digest;
  const isKept = isSame || (files !== undefined && before?.digest === ALL_IN_GIT);
  const isCleaned = !isKept && hasLostUntracked(view, volume, untracked, sizeBytes);
  const haveLasted = files && before && (isKept || (!isCleaned && files.oldestAt <= before.newestAt));
  const found = {
    createdAt,
    // Everything that it has may be excluded.
    hasData: sizeBytes > 0 || (files !== undefined && excludedPaths(view, volume).length > 0),
    ...(files && {
      files: { count: files.count, newestAt: files.newestAt, ...compact({ haveLasted, digest, untracked }) },
    }),
  };
  if (!known?.hasData || copies.length + backupsOf(view, id).length === 0) return { content: found };
  const isGuarded = hasOwnProtection(view, volume);
  if (!isProtected(view, volume) || (!isGuarded && known.loss !== undefined)) {
    if (known.loss === undefined) return { content: found };
    // Taking the policy away accepts nothing.
    const keptBackup = hasBackupsAfterLoss(volume) ? undefined : lastGoodBackup(view, id)?.id;
    return { content: { ...known, hasLaterBackups: true }, ...compact({ keptBackup }) };
  }
  const lost = { ...known, ...(hasBackupsAfterLoss(volume) && ({ hasLaterBackups: true } as const)) };
  const isRecreated = createdAt !== '' && ![createdAt, ''].includes(known.createdAt);
  if (isGuarded && !isKept && isRecreated) return { content: { ...lost, loss: 'Recreated' } };
  if (isGuarded && !found.hasData) return { content: { ...lost, loss: 'Emptied' } };
  if (known.loss !== undefined) return { content: known };
  // Under the default policy it may be a cache, so nothing stops. Retention keeps the backup from before.
  if (found.hasData && (!files || !before || haveLasted)) return { content: found };
  const hasShrunk = clusterSupports(view, 'fileDigests') && 2 * (files?.count ?? 0) < (before?.count ?? 0);
  // A refill that kept the number of files, such as a fresh clone, does not excuse one that loses most of them.
  const isWorse = hasShrunk && last !== undefined && !last.hasShrunk;
  const isRepeated = !isWorse && before?.haveLasted === false;
  const backup = isRepeated ? undefined : lastGoodBackup(view, id, policyOf(view, volume)?.backup?.to);
  const kept = compact({ keptBackup: backup?.id });
  if (isGuarded && !isRewritten && !isCleaned && before?.haveLasted && before.count >= REFILLED_FILES_MIN)
    return { content: { ...known, loss: 'Refilled' }, ...kept };
  // `rm -r dist`, and a build.
  if (isRecreated && isPrefilled && !isCleaned && !hasShrunk && files !== undefined)
    return { content: found, ...kept };
  const at = isCleaned ? nowMs : (files?.newestAt ?? nowMs);
  const isRoutine = last && !isWorse && (isRepeated || at - last.at < REFILL_ROUTINE_DAYS * 86_400_000);
  const refill = isRoutine
    ? { ...last, at }
    : { at, alertedAt: at, ...(hasShrunk && ({ hasShrunk } as const)) };
  return { content: found, ...kept, refill };
}

/** What stays true of a loss wherever the data is. */
export function lossFields({ content }: ManagedVolume): Partial<NonNullable<ManagedVolume['content']>> {
  return compact({ loss: content?.loss, hasLaterBackups: content?.hasLaterBackups });
}

/** The volume, with whatever its next capture finds as its data. */
export function accepted({ content, ...volume }: ManagedVolume): ManagedVolume {
  const { backup: _backup, copy: _copy, ...failures } = volume.failures;
  return { ...volume, failures, ...(content?.loss === 'Refilled' && { isRewritten: true }) };
}
