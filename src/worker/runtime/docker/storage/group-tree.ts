/**
 * Gives a directory tree to a group, with the modes that Kubernetes sets for `fsGroup` (ADR 121).
 *
 * Invariants:
 * - Everything is changed through a descriptor that was opened without following a link, so a container that uses the
 *   tree meanwhile cannot redirect a change.
 * - It enters no other file system.
 * - A directory is changed after its content, so a root that matches means that a walk has ended.
 */
import type { Stats } from 'node:fs';
import { chmod, chown, constants, type FileHandle, lchown, lstat, open, opendir } from 'node:fs/promises';
import { systemErrorCode } from '../../../../base/errors.ts';
import type { Mount } from '../../../../model/spec.ts';
import { O_PATH } from './host-mounts.ts';

const FILE_BITS = 0o660;
const DIRECTORY_BITS = 0o2770;
/** The files of one directory that are changed at a time. */
const BATCH_SIZE = 16;

const bitsOf = (stats: Stats): number => (stats.isDirectory() ? DIRECTORY_BITS : FILE_BITS);

function matches(stats: Stats, gid: number): boolean {
  return stats.gid === gid && (stats.isSymbolicLink() || (stats.mode & bitsOf(stats)) === bitsOf(stats));
}

/** Resolves to the first error, if some files could not be changed. As in Kubernetes, those do not stop the rest. */
export async function giveToGroup(
  root: string,
  { gid, when }: NonNullable<Mount['group']>,
  signal: AbortSignal,
): Promise<string | null> {
  await using top = await open(root, O_PATH | constants.O_DIRECTORY | constants.O_NOFOLLOW);
  const topStats = await top.stat();
  if (when === 'root-mismatch' && matches(topStats, gid)) return null;
  let failure: string | null = null;
  const record = (error: unknown): void => {
    const code = systemErrorCode(error) ?? 'an unknown error';
    if (code !== 'ENOENT') failure ??= code;
  };
  const change = async (handle: FileHandle, stats: Stats): Promise<void> => {
    const path = `/proc/self/fd/${handle.fd}`;
    if (stats.isDirectory()) await changeContent(path);
    if (matches(stats, gid)) return;
    await chown(path, -1, gid);
    await chmod(path, (stats.mode & 0o7777) | bitsOf(stats));
  };
  const changeEntry = async (path: Buffer): Promise<void> => {
    const seen = await lstat(path);
    if (!seen.isDirectory() && matches(seen, gid)) return;
    await using handle = await open(path, O_PATH | constants.O_NOFOLLOW);
    const stats = await handle.stat();
    if (stats.isSymbolicLink()) await lchown(path, -1, gid);
    // On an overlay, a file may have another device than its directory.
    else if (stats.dev === topStats.dev || !stats.isDirectory()) await change(handle, stats);
  };
  const changeContent = async (directory: string): Promise<void> => {
    const batch: Promise<void>[] = [];
    // Names need not be UTF-8.
    for await (const entry of await opendir(directory, { encoding: 'latin1' })) {
      const work = changeEntry(Buffer.from(`${directory}/${entry.name}`, 'latin1'));
      batch.push(work.catch(record));
      if (entry.isDirectory() || batch.length >= BATCH_SIZE) await Promise.all(batch.splice(0));
      if (signal.aborted) break;
    }
    await Promise.all(batch);
    signal.throwIfAborted();
  };
  await change(top, topStats).catch(record);
  signal.throwIfAborted();
  return failure;
}
