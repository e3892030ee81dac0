/**
 * Decides which directory has the data that a node last saw under a name (ADR 170).
 * Invariant: the same directory counts, unless its database has vanished. A program may empty its cache.
 */
import { lstat, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import {
  isDatabaseFile,
  isOneFileDatabase,
  isServerDirectory,
  SERVER_FILE,
} from '../../../model/volumes/databases.ts';
import { isHostName } from '../../../model/volumes/directories.ts';
import type { BoundData, Whereabouts } from '../../../model/volumes/whereabouts.ts';
import { findDirectory, type Identity, idOf, isAllInGit, mountPoints, sampleFiles } from './identity.ts';

/** What a node remembers of a directory on which a task has started. */
export interface Sighting extends Identity, BoundData {
  readonly stack: string;
  /** Tells the stack from an earlier one of its name. Absent if the leader is too old to say. */
  readonly stackCreatedAt?: number;
  /** A sample; null while the directory is too new to count as empty. */
  readonly files: readonly string[] | null;
  /** Each file was as at the checkout's `origin`, so the files of any commit may take its place. */
  readonly isAllInGit?: boolean;
  /** No program can have deleted its database file: none has run since the sample, or one still has the file open. */
  readonly needsDatabase?: boolean;
  /** It had files when the first task got it, as after a build. */
  readonly isPrefilled?: boolean;
}

export interface Purpose {
  /** A container is about to start, and may go on with a copy. A backup must read what containers have now. */
  readonly isStart: boolean;
  /** The stack was removed since. People delete a directory then, to start empty. */
  readonly isAfterRemoval: boolean;
}

export async function search(
  seen: Sighting,
  { name, path }: BoundData,
  purpose: Purpose,
): Promise<Whereabouts> {
  const stated = { name, path, found: path };
  const id = await idOf(path);
  const sameAt = async (found: string): Promise<Whereabouts> =>
    !purpose.isAfterRemoval && (await hasLostDatabase(seen, found))
      ? { name, path, loss: 'emptied' }
      : { name, path, found };
  if (id === seen.id) return await sameAt(path);
  // A host path may be the whole checkout, which a new clone is meant to replace.
  const original = isHostName(name) ? null : await findDirectory(seen, [seen.path]);
  if (original !== null) {
    // `down`, `mv data data.old`, `up`. A directory that has moved with its checkout keeps its name.
    const isReset = purpose.isAfterRemoval && basename(original) !== basename(path);
    const isLeft =
      purpose.isStart && (isReset || (id !== null && (await isLeftFor(original, path, purpose))));
    return isLeft ? stated : await sameAt(original);
  }
  const isVacant = (await sampleFiles(path)).length === 0;
  if (isVacant && !(await mountPoints()).includes(seen.mountPoint)) return { name, path, loss: 'unmounted' };
  const { files } = seen;
  if (purpose.isAfterRemoval || (isHostName(name) && !files?.some(isDatabaseFile))) return stated;
  if (files === null || seen.isAllInGit ? !isVacant : await hasFiles(path, files)) return stated;
  if (!isVacant && !files?.some(isDatabaseFile) && (await isRebuilt(seen, path))) return stated;
  return { name, path, loss: id === null || isVacant ? 'deleted' : 'replaced' };
}

/** `rm -r dist`, and a build. Unlike after a fresh clone, the parent is older than the directory that is gone. */
async function isRebuilt(seen: Sighting, path: string): Promise<boolean> {
  const bornAt = (id: string | null): bigint => BigInt(id?.split(' ')[1] ?? 0);
  const parentAt = bornAt(await idOf(dirname(path)));
  return path === seen.path && parentAt > 0n && parentAt <= bornAt(seen.id);
}

async function hasLostDatabase(seen: Sighting, path: string): Promise<boolean> {
  if (await hasLostServer(seen, path)) return true;
  return seen.needsDatabase === true && (await lostDatabaseFiles(seen, path)).length > 0;
}

/** `git clean` leaves a directory that has a `.gitkeep`. */
async function hasLostServer({ files }: Sighting, path: string): Promise<boolean> {
  const mark = files?.find((name) => SERVER_FILE.test(name));
  if (mark === undefined || (await lstat(join(path, mark)).catch(() => null)) !== null) return false;
  return isServerDirectory(files ?? []) && !(await sampleFiles(path)).some((name) => SERVER_FILE.test(name));
}

/** The databases of one file each, such as SQLite's, if the directory has none left. */
export async function lostDatabaseFiles({ files }: Sighting, path: string): Promise<string[]> {
  const known = (files ?? []).filter(isOneFileDatabase);
  if (known.length === 0 || (await hasFiles(path, known))) return [];
  return (await sampleFiles(path)).some(isOneFileDatabase) ? [] : known;
}

/** Whether the directory at `path` takes the place of `original`, which still exists. */
async function isLeftFor(original: string, path: string, { isAfterRemoval }: Purpose): Promise<boolean> {
  const files = await sampleFiles(original);
  const isFilled = (await sampleFiles(path)).length > 0;
  if (isFilled && (await isAllInGit(original, files))) return true;
  // Who swaps two directories of one parent means to, even for an older copy.
  const isSwapped = isFilled && dirname(original) === dirname(path);
  if (!isSwapped && !(await hasFiles(path, files))) return false;
  if (isAfterRemoval) return true;
  // The service went on writing after the copy was put there.
  const placedMs = (await stat(path)).ctimeMs;
  for (const file of files)
    if (((await lstat(join(original, file)).catch(() => null))?.mtimeMs ?? 0) > placedMs) return false;
  return true;
}

/**
 * Whether the directory is a copy: it has most of the files, and a database if they include one. A fresh clone
 * has only the files that git tracks.
 */
async function hasFiles(directory: string, files: readonly string[]): Promise<boolean> {
  const present: string[] = [];
  for (const file of files) if (await lstat(join(directory, file)).catch(() => null)) present.push(file);
  if (files.some(isDatabaseFile)) return present.some(isDatabaseFile);
  return files.length === 0 || present.length * 2 > files.length;
}
