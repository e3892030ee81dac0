/** Finds the backup whose files a caller wants. Reading them takes the rights of a restore under a new name. */
import { authorize } from '../../../model/access/permissions.ts';
import type { BackupPath } from '../../../model/volumes/files.ts';
import type { BackupTarget, ManagedVolume, VolumeBackup } from '../../../model/volumes/objects.ts';
import type { RemoteRepository } from '../../../model/volumes/steps.ts';
import { repositoryOf } from '../../../model/volumes/target.ts';
import { CallerScope } from '../../access/caller-scope.ts';
import { ProposedState } from '../../admission/proposed-state.ts';
import { admitDirectory, admitVolumeContent, reachingStack } from '../../admission/volume-access.ts';
import type { ApiContext } from '../../calls/context.ts';
import { findBackup, findVolume } from '../../controllers/volumes/core/lookup.ts';
import { requireReach } from './operations.ts';

export interface ReadableBackup {
  readonly volume: ManagedVolume;
  readonly backup: VolumeBackup;
  readonly repository: RemoteRepository;
}

export function readableBackup(
  context: Pick<ApiContext, 'view' | 'caller' | 'nowMs' | 'random'>,
  name: string,
  { node, until, target, backup: backupId }: BackupPath,
): ReadableBackup {
  const { view, caller } = context;
  authorize(caller, 'task.channel');
  requireReach(context, name);
  const state = new ProposedState(view);
  const admitted = (volume: ManagedVolume): ManagedVolume => {
    const stack = reachingStack(state, caller, volume);
    if (stack === undefined) throw new CallerScope(caller, view).denial('volume', name);
    admitDirectory(state, caller, stack, volume, false);
    admitVolumeContent(state, caller, stack, volume.name);
    return volume;
  };
  const named = admitted(findVolume(view, { name, node }, context.nowMs(), context.random));
  const backup = findBackup(view, named, { at: until, backupId, target });
  const volume = admitted(view.get('managedVolume', backup.volumeId) ?? named);
  return {
    volume,
    backup,
    repository: repositoryOf(view.get('backupTarget', backup.target) as BackupTarget, backup.path),
  };
}
