/** Prepares a directory that holds an earlier restore for the next one. No task can write it. */
import { execFile } from 'node:child_process';
import { lstat, lutimes, realpath, rm } from 'node:fs/promises';
import { promisify } from 'node:util';
import { ignoreMissing } from '../../../base/errors.ts';
import { TOOLS_PATH } from '../disk.ts';

/** With more changed files, restic compares the contents of all. */
export const CHANGES_MAX = 100_000;

/**
 * Deletes files with several names. restic would keep hard links that the snapshot does not have, and it gave all names
 * the contents of the first, which a live backup read earlier. `sort` delays the deletion, or the last name would stay.
 */
export async function unlinkShared(directory: string, signal: AbortSignal): Promise<void> {
  await runIn(directory, 'find . -type f -links +1 -print0 | sort -z | xargs -0r rm', signal);
}

/** restic fills the holes of a file that it updates. `%S` is the share of a file that is allocated. */
export async function deleteSparse(directory: string, signal: AbortSignal): Promise<void> {
  const script = String.raw`find . -type f -printf '%S %p\0' | sed -Ezn 's/^(0\S*|\S*e-\S*) //p' | xargs -0r rm`;
  await runIn(directory, script, signal);
}

async function runIn(cwd: string, script: string, signal: AbortSignal): Promise<void> {
  // Not aborted midway: the shell's children would go on deleting.
  await promisify(execFile)('sh', ['-c', script], { cwd, env: { PATH: TOOLS_PATH } });
  signal.throwIfAborted();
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
