/** Keeps a volume that was emptied, or deleted and created again, from displacing its copies and backups. */
import type { ManagedVolume } from '../../../../model/volumes/objects.ts';
import type { Captured } from '../../../../model/volumes/steps.ts';
import { backupsOf } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { isProtected } from './adoption.ts';

type Content = NonNullable<ManagedVolume['content']>;

export function contentAfter(
  view: StateView,
  volume: ManagedVolume,
  { createdAt, sizeBytes }: Captured,
): Content {
  const { id, content: known, copies } = volume;
  const found = { createdAt, hasData: sizeBytes > 0 };
  if (!known?.hasData || !isProtected(view, volume) || copies.length + backupsOf(view, id).length === 0)
    return found;
  if (createdAt !== '' && ![createdAt, ''].includes(known.createdAt)) return { ...known, loss: 'Recreated' };
  return found.hasData ? { ...known, ...found } : { ...known, loss: 'Emptied' };
}

/** The volume, with whatever its next capture finds as its data. */
export function accepted({ content: _former, ...volume }: ManagedVolume): ManagedVolume {
  const { backup: _backup, copy: _copy, ...failures } = volume.failures;
  return { ...volume, failures };
}
