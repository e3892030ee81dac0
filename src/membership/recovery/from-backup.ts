/** `init --from-backup`: restores the snapshot and the images at a target into a data directory that is in no cluster. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Random } from '../../base/random.ts';
import { required } from '../../manager/calls/required.ts';
import { withoutFormerMachines } from '../../manager/controllers/backup-targets/recovery.ts';
import { type BackupSource, checkTarget } from '../../model/volumes/target.ts';
import { removeIdentity, type StoredIdentity } from '../identity/identity.ts';
import { resticOf } from './restic.ts';
import type { NodeOptions } from '../options.ts';
import { fetchBackup, findMissingBackups } from './archive.ts';
import { readable, restoreLog } from './restore.ts';

/** The caller saves the identity. A failure leaves nothing of the backup in the directory. */
export async function restoreFromBackup(
  options: NodeOptions,
  source: BackupSource,
  random: Random,
  signal: AbortSignal,
): Promise<StoredIdentity> {
  const { dataDir } = options;
  required(checkTarget(source.url, source.credentials));
  try {
    const restic = resticOf(options);
    const { file, snapshot, ...fetched } = await fetchBackup(dataDir, restic, source, signal);
    const missing = await findMissingBackups(restic, source, fetched.target, readable(file), signal);
    const notes = [...fetched.notes, ...missing];
    const origin = { ...fetched, notes, source, backup: { at: file.header.takenAt, snapshot } };
    const { stored } = await restoreLog(file, options, random, (contents, own) =>
      withoutFormerMachines(contents, own, origin, random),
    );
    return stored;
  } catch (error) {
    await removeIdentity(dataDir);
    for (const name of ['images', 'restic']) await rm(join(dataDir, name), { recursive: true, force: true });
    throw error;
  }
}
