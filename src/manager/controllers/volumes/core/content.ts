/** Keeps a volume that was emptied, refilled, or deleted and created again, from displacing its copies and backups. */
import type { ManagedVolume } from '../../../../model/volumes/objects.ts';
import type { Captured } from '../../../../model/volumes/steps.ts';
import { backupsOf, lastGoodBackup, policyOf } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { isProtected } from './adoption.ts';
import { compact } from '../../../../base/compact.ts';

/** Programs replace fewer files than this all at once in their normal work, as Redis does. */
const REFILLED_FILES_MIN = 8;

export function afterCapture(
  view: StateView,
  volume: ManagedVolume,
  { createdAt, sizeBytes, files }: Captured,
): Pick<ManagedVolume, 'content' | 'keptBackup'> {
  const { id, content: known, copies, isRewritten } = volume;
  const before = known?.files;
  const haveLasted = files && before && files.oldestAt <= before.newestAt;
  const found = {
    createdAt,
    hasData: sizeBytes > 0,
    ...(files && { files: { count: files.count, newestAt: files.newestAt, ...compact({ haveLasted }) } }),
  };
  if (!known?.hasData || !isProtected(view, volume) || copies.length + backupsOf(view, id).length === 0)
    return { content: found };
  if (createdAt !== '' && ![createdAt, ''].includes(known.createdAt))
    return { content: { ...known, loss: 'Recreated' } };
  if (!found.hasData) return { content: { ...known, loss: 'Emptied' } };
  if (known.loss !== undefined) return { content: known };
  if (haveLasted !== false || before?.haveLasted === false) return { content: found };
  const isLoss = before?.haveLasted === true && before.count >= REFILLED_FILES_MIN && !isRewritten;
  const kept = lastGoodBackup(view, id, policyOf(view, volume)?.backup?.to);
  return { content: isLoss ? { ...known, loss: 'Refilled' } : found, ...(kept && { keptBackup: kept.id }) };
}

/** The volume, with whatever its next capture finds as its data. */
export function accepted({ content, ...volume }: ManagedVolume): ManagedVolume {
  const { backup: _backup, copy: _copy, ...failures } = volume.failures;
  return { ...volume, failures, ...(content?.loss === 'Refilled' && { isRewritten: true }) };
}
