/** Writes what was fetched from a backup. A task made those files, so no link is followed, and none is setuid. */
import { spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import { chmod, constants, lchown, lstat, mkdir, open, realpath, rename, rm } from 'node:fs/promises';
import { dirname, join, relative, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { extract, type Headers } from 'tar-fs';
import { ignoreMissing, invalidArgument, systemErrorCode } from '../../../base/errors.ts';
import type { BackupEntry } from '../../../model/volumes/files.ts';
import type { CliEnv } from '../../context.ts';
import { sparseStream, writeSparse } from './sparse.ts';

type Bytes = AsyncIterable<Uint8Array>;
/** Reports what the copy lacks. */
type Skip = (what: string) => void;

/** Setgid and sticky, which on a directory let nothing run with other rights. */
const DIRECTORY_BITS = 0o3000;
const BIT_NAMES = Object.entries({ setuid: 0o4000, setgid: 0o2000, sticky: 0o1000 });

const keepsOwners = (): boolean => process.getuid?.() === 0;

/** Waits for a slow reader, and ends when the reader has gone. */
export async function printBytes(cli: CliEnv, bytes: Bytes): Promise<void> {
  const { output } = cli.openStdio();
  for await (const piece of bytes) {
    const error = await new Promise<Error | null | undefined>((done) => output.write(piece, done));
    if (systemErrorCode(error) === 'EPIPE') return;
    if (error) throw error;
  }
}

function nameBits(path: string, mode: number, skip: Skip): void {
  for (const [name, bit] of BIT_NAMES) if (mode & bit) skip(`the ${name} bit of ${path}`);
}

export function nameSpecial({ special }: BackupEntry, skip: Skip, made: readonly BackupEntry[] = []): void {
  const { entries = [], count = 0 } = special ?? {};
  for (const one of entries)
    if (!made.includes(one)) skip(`the ${one.type === 'fifo' ? 'pipe' : 'device'} ${one.path}`);
  if (count > entries.length) skip(`${count - entries.length} more pipes and devices`);
}

async function hasNoLink(path: string): Promise<boolean> {
  return (await realpath(path).catch(ignoreMissing)) === path;
}

/** Whether the pipe is there afterwards. It replaces nothing. */
async function makePipe(path: string, { mode, uid, gid }: BackupEntry): Promise<boolean> {
  if (!(await hasNoLink(dirname(path)))) return false;
  const { status } = spawnSync('mkfifo', ['-m', (mode & 0o777).toString(8), path]);
  if (status === 0 && keepsOwners()) await lchown(path, uid, gid);
  return (await lstat(path).catch(ignoreMissing))?.isFIFO() === true;
}

/** A failed download leaves the target as it was. */
export async function saveFile(
  path: string,
  { mode, uid, gid, modifiedAt }: BackupEntry,
  bytes: Bytes,
  skip: Skip,
): Promise<void> {
  const existing = await lstat(path).catch(ignoreMissing);
  if (existing?.isFile() === false)
    throw invalidArgument(`${path} is not a regular file; name another path, or - for standard output`);
  const partial = join(dirname(path), `.swarmd-${randomUUID()}`);
  await using file = await open(partial, 'wx+', 0o600);
  try {
    await writeSparse(file, bytes);
    // A container that binds the file would not see a renamed one.
    await using old =
      existing && (await open(path, constants.O_WRONLY | constants.O_TRUNC | constants.O_NOFOLLOW));
    if (old !== undefined) return await writeSparse(old, file.createReadStream({ start: 0 }));
    if (keepsOwners()) await file.chown(uid, gid);
    await file.chmod(mode & 0o777);
    nameBits(path, mode, skip);
    await file.utimes(new Date(modifiedAt), new Date(modifiedAt));
    await rename(partial, path);
  } finally {
    await rm(partial, { force: true });
  }
}

export async function saveDirectory(
  path: string,
  entry: BackupEntry,
  archive: Bytes,
  skip: Skip,
): Promise<void> {
  const { mode, uid, gid } = entry;
  const existing = await lstat(path).catch(ignoreMissing);
  if (existing?.isDirectory() === false)
    throw invalidArgument(`${path} is a file or a link; name another path`);
  if (existing === undefined) {
    await mkdir(path, mode | 0o700);
    // The umask has narrowed it.
    await chmod(path, mode | 0o700);
    if (keepsOwners()) await lchown(path, uid, gid);
  }
  const root = await realpath(path);
  const placeOf = (name: string): string => resolve(root, `.${join('/', name)}`);
  // tar-fs sets only the nine bits of the permissions.
  const modes = new Map<string, number>();
  const map = (header: Headers): Headers => {
    const kept = header.type === 'directory' ? header.mode & DIRECTORY_BITS : 0;
    if (kept !== 0) modes.set(placeOf(header.name), (header.mode & 0o777) | 0o700 | kept);
    nameBits(join(entry.path, header.name), header.mode & ~kept, skip);
    return header;
  };
  const special = new Map(
    entry.special?.entries.map((one) => [placeOf(relative(`/${entry.path}`, `/${one.path}`)), one]),
  );
  // restic archives those at the top as empty files.
  const ignore = (place: string): boolean => special.has(place);
  // Links may point anywhere: tar-fs writes through none.
  const options = {
    validateSymlinks: false,
    umask: 0o6000,
    dmode: 0o700,
    map,
    ignore,
    fs: { ...fs, createWriteStream: sparseStream },
  };
  await pipeline(archive, extract(root, options));
  for (const [place, bits] of modes)
    if ((await hasNoLink(place)) && (await lstat(place)).isDirectory()) await chmod(place, bits);
  const made: BackupEntry[] = [];
  for (const [place, one] of special) if (one.type === 'fifo' && (await makePipe(place, one))) made.push(one);
  nameSpecial(entry, skip, made);
}
