/**
 * Replaces the contents of a host path. The path keeps its inode, because it may be a mount point, or the
 * working directory of a shell. A directory's entries are renamed, and a file's bytes are copied.
 *
 * A swap has two halves, `save` and `fill`, and the journal says which one was begun. Each has an inverse that
 * can be repeated, however far the half came.
 */
import {
  access,
  chmod,
  chown,
  constants,
  copyFile,
  open,
  readdir,
  rename,
  rm,
  rmdir,
  stat,
  utimes,
  writeFile,
} from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { failedPrecondition, ignoreMissing } from '../../../base/errors.ts';
import { FILE_ENTRY } from '../../../model/volumes/directories.ts';
import { isWithin } from '../../runtime/process/sandbox/hidden-paths.ts';
import { inodeOf } from '../disk.ts';
import type { Place } from './host-paths.ts';
import { pin } from './pin.ts';
import { WORK_DIRECTORY } from './scratches.ts';
import type { Attributes, Swap } from '../ledger.ts';
import { mountPoints } from './identity.ts';

export async function planSwap(
  { hostPath: path, isFile, stats }: Place,
  staged: string,
  kept: string,
): Promise<Swap> {
  const before =
    stats?.isFile() === isFile
      ? { uid: stats.uid, gid: stats.gid, mode: stats.mode, mtimeMs: stats.mtimeMs }
      : null;
  const mounts = (await mountPoints()).filter((point) => isWithin(point, path) || isWithin(point, kept));
  const entries = isFile ? Number(before !== null) : await countEntries(path);
  return { path, isFile, staged, kept, before, entries, mounts };
}

async function countEntries(directory: string): Promise<number> {
  return (
    (await readdir(directory).catch(ignoreMissing))?.filter((name) => name !== WORK_DIRECTORY).length ?? 0
  );
}

async function sync(path: string): Promise<void> {
  await using handle = await open(path, 'r');
  await handle.sync();
}

async function setAttributes(path: string, { uid, gid, mode, mtimeMs }: Attributes): Promise<void> {
  const found = await stat(path);
  const isOwned = found.uid === uid && found.gid === gid;
  if (!isOwned) await chown(path, uid, gid);
  if (!isOwned || found.mode !== mode) await chmod(path, mode & 0o7777);
  if (found.mtimeMs !== mtimeMs) await utimes(path, found.atime, mtimeMs / 1_000);
  await sync(path);
}

/** `to` gets the attributes that `from` had, or the given ones. */
async function moveEntries(from: string, to: string, attributes?: Attributes): Promise<void> {
  await using source = await pin(from);
  await using target = await pin(to, 0o700);
  // A name need not be UTF-8.
  for (const name of await readdir(source.path, 'latin1')) {
    const at = (directory: string): Buffer => Buffer.from(`${directory}/${name}`, 'latin1');
    if (name !== WORK_DIRECTORY) await rename(at(source.path), at(target.path));
  }
  await setAttributes(target.path, attributes ?? source.stats);
  await sync(`${target.path}/..`);
  await sync(source.path);
}

async function copyBytes(from: string, to: string): Promise<void> {
  await using source = await pin(from).catch(ignoreMissing);
  if (!source?.stats.isFile()) throw failedPrecondition(`the data for ${to} is not a single file`);
  await using parent = await pin(dirname(to), 0o755);
  const entry = join(parent.path, basename(to));
  await rmdir(entry).catch(() => {});
  if ((await inodeOf(entry)) === null) await writeFile(entry, '', { flag: 'wx', mode: 0o600 });
  await using target = await pin(to);
  if (!target.stats.isFile()) throw failedPrecondition(`${to} is not a regular file`);
  // The copy sets the mode, which may be setuid, so the owner comes first.
  await setAttributes(target.path, source.stats);
  await copyFile(source.path, target.path, constants.COPYFILE_FICLONE);
  await setAttributes(target.path, source.stats);
  await sync(parent.path);
}

async function atEntry(path: string, work: (entry: string) => Promise<void>): Promise<void> {
  await using parent = await pin(dirname(path)).catch(ignoreMissing);
  if (parent !== undefined) await work(join(parent.path, basename(path))).catch(ignoreMissing);
}

export async function save({ path, isFile, kept, before }: Swap): Promise<void> {
  if (before === null) return;
  if (!isFile) return await moveEntries(path, kept);
  // The undo writes the file too, so a read-only file must fail in this half.
  await access(path, constants.W_OK);
  await copyBytes(path, join(kept, FILE_ENTRY));
}

export async function fill({ path, isFile, staged }: Swap): Promise<void> {
  await (isFile ? copyBytes(join(staged, FILE_ENTRY), path) : moveEntries(staged, path));
}

export async function requireMounted({ path, mounts }: Swap): Promise<void> {
  const present = await mountPoints();
  const missing = mounts.find((one) => !present.includes(one));
  if (missing !== undefined)
    throw failedPrecondition(
      `an interrupted restore of ${path} cannot be undone until ${missing} is mounted`,
    );
}

export async function undoFill({ path, isFile, staged, kept, before, entries }: Swap): Promise<void> {
  // A person may have moved the earlier data back while the daemon was down.
  if ((await countEntries(kept)) < entries) return;
  if (isFile && before !== null) return await copyBytes(join(kept, FILE_ENTRY), path);
  if (!isFile && (await inodeOf(path)) !== null) await moveEntries(path, staged);
  if (before === null) await atEntry(path, (entry) => rmdir(entry).catch(() => rm(entry)));
}

export async function undoSave({ path, isFile, kept, before }: Swap): Promise<void> {
  if (before === null || (await inodeOf(kept)) === null) return;
  if (isFile) return await atEntry(join(kept, FILE_ENTRY), rm);
  await moveEntries(kept, path, before);
  if (basename(dirname(kept)) === WORK_DIRECTORY) await atEntry(kept, rmdir);
}
