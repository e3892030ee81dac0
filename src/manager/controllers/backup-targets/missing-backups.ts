/** Compares recorded backups with the snapshots that a target lists. */
import { utcText } from '../../../model/cron.ts';
import type { VolumeBackup } from '../../../model/volumes/objects.ts';
import type { StateView } from '../../state/view.ts';
import { recoveryBackup } from '../volumes/core/lookup.ts';
import { isLeftBehind } from './recovery.ts';

const READERS = 4;

/** A repository's snapshots; null if it does not exist, and undefined if that is unknown. */
type Listing = (path: string) => Promise<readonly string[] | null | undefined>;

export async function missingBackups(
  backups: readonly VolumeBackup[],
  list: Listing,
): Promise<Set<VolumeBackup>> {
  const missing = new Set<VolumeBackup>();
  const repositories = Map.groupBy(backups, ({ path }) => path).entries();
  const read = async (): Promise<void> => {
    for (const [path, recorded] of repositories) {
      const snapshots = await list(path);
      if (snapshots === undefined) continue;
      for (const one of recorded) if (!snapshots?.includes(one.snapshot)) missing.add(one);
    }
  };
  await Promise.all(Array.from({ length: READERS }, read));
  return missing;
}

/** For the report of a recovery from `saved`. Nothing is marked, because the files may still be copied there. */
export async function missingBackupNotes(saved: StateView, target: string, list: Listing): Promise<string[]> {
  const planned = [...saved.all('managedVolume')].flatMap((volume) => {
    const backup = isLeftBehind(saved, volume) ? undefined : recoveryBackup(saved, volume);
    return backup?.target === target ? { volume, backup } : [];
  });
  const missing = await missingBackups(
    planned.map(({ backup }) => backup),
    list,
  );
  return planned
    .filter(({ backup }) => missing.has(backup))
    .map(
      ({ volume, backup }) =>
        `the target lacks the backup of volume ${volume.name} from ${utcText(backup.at)}; put the folder ${backup.path} back if you have it, or see "swarmd doctor"`,
    );
}
