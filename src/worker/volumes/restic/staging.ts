/** Prepares a directory that holds an earlier restore for the next one. No task can write it. */
import { execFile } from 'node:child_process';
import { lutimes, realpath } from 'node:fs/promises';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { ignoreMissing } from '../../../base/errors.ts';
import { TOOLS_PATH } from './confine.ts';

/** With more changed files, restic compares the contents of all. */
export const CHANGES_MAX = 100_000;

/** Leaves no file with several names, since restic would keep hard links that the snapshot does not have. */
export async function unlinkShared(directory: string, signal: AbortSignal): Promise<void> {
  const args = [resolve(directory), '-type', 'f', '-links', '+1', '-delete'];
  await promisify(execFile)('find', args, { signal, env: { PATH: TOOLS_PATH } });
}

/** Gives files a new mtime, since a writer can keep both mtime and size. False if that is not possible for all. */
export async function markChanged(directory: string, paths: readonly string[]): Promise<boolean> {
  const root = await realpath(directory);
  const now = new Date();
  for (const path of paths) {
    // JSON cannot carry a name that is not UTF-8.
    if (path.includes('\uFFFD')) return false;
    const real = await realpath(root + path).catch(ignoreMissing);
    if (real === undefined) continue;
    if (real !== root + path) return false;
    await lutimes(real, now, now);
  }
  return true;
}
