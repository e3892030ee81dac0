/** Writes what was fetched from a backup. A task made those files, so no link is followed, and none is setuid. */
import { randomUUID } from 'node:crypto';
import { chmod, constants, lchown, lstat, mkdir, open, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { extract } from 'tar-fs';
import { ignoreMissing, invalidArgument, systemErrorCode } from '../../../base/errors.ts';
import type { BackupEntry } from '../../../model/volumes/files.ts';
import type { CliEnv } from '../../context.ts';

type Bytes = AsyncIterable<Uint8Array>;

const keepsOwners = (): boolean => process.getuid?.() === 0;

/** Waits for a slow reader, and ends when the reader has gone. */
export async function printBytes(cli: CliEnv, bytes: Bytes): Promise<void> {
  const { output } = cli.openStdio();
  for await (const piece of bytes) {
    const error = await new Promise<Error | null | undefined>((resolve) => output.write(piece, resolve));
    if (systemErrorCode(error) === 'EPIPE') return;
    if (error) throw error;
  }
}

/** A failed download leaves the target as it was. */
export async function saveFile(
  path: string,
  { mode, uid, gid, modifiedAt }: BackupEntry,
  bytes: Bytes,
): Promise<void> {
  const existing = await lstat(path).catch(ignoreMissing);
  if (existing?.isFile() === false)
    throw invalidArgument(`${path} is not a regular file; name another path, or - for standard output`);
  const partial = join(dirname(path), `.swarmd-${randomUUID()}`);
  await using file = await open(partial, 'wx+', 0o600);
  try {
    await writeFile(file, bytes);
    // A container that binds the file would not see a renamed one.
    await using old =
      existing && (await open(path, constants.O_WRONLY | constants.O_TRUNC | constants.O_NOFOLLOW));
    if (old !== undefined) return await writeFile(old, file.createReadStream({ start: 0 }));
    if (keepsOwners()) await file.chown(uid, gid);
    await file.chmod(mode);
    await file.utimes(new Date(modifiedAt), new Date(modifiedAt));
    await rename(partial, path);
  } finally {
    await rm(partial, { force: true });
  }
}

export async function saveDirectory(
  path: string,
  { mode, uid, gid }: BackupEntry,
  archive: Bytes,
): Promise<void> {
  const existing = await lstat(path).catch(ignoreMissing);
  if (existing?.isDirectory() === false)
    throw invalidArgument(`${path} is a file or a link; name another path`);
  if (existing === undefined) {
    await mkdir(path, mode | 0o700);
    // The umask has narrowed it.
    await chmod(path, mode | 0o700);
    if (keepsOwners()) await lchown(path, uid, gid);
  }
  // Links may point anywhere: tar-fs writes through none.
  const options = { validateSymlinks: false, umask: 0o6000, dmode: 0o700 };
  await pipeline(archive, extract(path, options));
}
