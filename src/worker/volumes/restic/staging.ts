/** Prepares a directory that holds an earlier restore for the next one. No task can write it. */
import { lstat, lutimes, realpath, rm } from 'node:fs/promises';
import { ignoreMissing } from '../../../base/errors.ts';
import { runJob } from '../trees/run-job.ts';

/** With more changed files, restic compares the contents of all. */
export const CHANGES_MAX = 100_000;

/**
 * Deletes files with several names. restic would keep hard links that the snapshot does not have, and it gave all names
 * the contents of the first, which a live backup read earlier.
 */
export async function unlinkShared(directory: string, signal: AbortSignal): Promise<void> {
  await runJob('removeShared', directory, [], signal);
}

/** restic fills the holes of a file that it updates. */
export async function deleteSparse(directory: string, signal: AbortSignal): Promise<void> {
  await runJob('removeSparse', directory, [], signal);
}

/** Gives files a new mtime, since a writer can keep both mtime and size, or deletes them if sparse. False if it cannot. */
export async function markChanged(directory: string, paths: readonly string[]): Promise<boolean> {
  const root = await realpath(directory);
  const now = new Date();
  for (const path of paths) {
    // JSON cannot carry a name that is not UTF-8.
    if (path.includes('\uFFFD')) return false;
    const real = await realpath(root + path).catch(ignoreMissing);
    if (real === undefined) continue;
    if (real !== root + path) return false;
    const { blocks, size } = await lstat(real);
    await (blocks * 512 < size ? rm(real) : lutimes(real, now, now));
  }
  return true;
}
