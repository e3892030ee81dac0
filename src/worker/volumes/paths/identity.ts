/** What identifies a directory, whatever its path (ADR 170). Device numbers do not, because a reboot may change them. */
import type { BigIntStats } from 'node:fs';
import { lstat, opendir, readFile, realpath, stat } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { isDatabaseFile, isPlaceholder } from '../../../model/volumes/databases.ts';
import { pathInside } from '../../../model/volumes/directories.ts';
import { handleOf, pathOfHandle } from '../../../system/file-handles.ts';
import { unescapedPath } from '../../core/written-disks.ts';
import { checkoutFiles, isUnwritten } from './git-index.ts';

/** Databases keep their lasting files this near to the top, as in `18/docker/PG_VERSION`. */
const SAMPLE_DEPTH = 3;
const SAMPLE_DIRECTORIES_MAX = 16;
const DESCENTS_MAX = 64;
/** Of one directory. */
const SAMPLE_ENTRIES_MAX = 256;
export const SAMPLE_FILES_MAX = 32;
/** Each is looked at every minute. */
const TRACKED_FILES_MAX = 2_000;

export interface Identity {
  /** The inode and the birth time. */
  readonly id: string;
  readonly handle: string;
  readonly mountPoint: string;
}

/** Null unless the path leads to a directory. */
export async function idOf(path: string): Promise<string | null> {
  const stats = await stat(path, { bigint: true }).catch(() => null);
  if (!stats?.isDirectory()) return null;
  return `${stats.ino} ${(await readsBirthTimes()) ? stats.birthtimeNs : 0}`;
}

export async function identityOf(path: string): Promise<Identity | null> {
  const id = await idOf(path);
  if (id === null) return null;
  const real = await realpath(path);
  const points = (await mountPoints()).filter((point) => pathInside(point, real) !== null);
  const [mountPoint = '/'] = points.sort((a, b) => b.length - a.length);
  return { id, handle: handleOf(path), mountPoint };
}

/** The directory's present path; null if it is gone. It is one of `guesses` if that leads there. */
export async function findDirectory(
  { id, handle, mountPoint }: Identity,
  guesses: readonly string[],
): Promise<string | null> {
  for (const path of guesses) if ((await idOf(path)) === id) return path;
  const found = (await idOf(mountPoint)) === null ? null : pathOfHandle(handle, mountPoint);
  return found !== null && (await idOf(found)) === id ? found : null;
}

/** Some of the directory's files, relative to it: those of databases first, and then those nearest to the top. */
export async function sampleFiles(directory: string): Promise<string[]> {
  const [pending, files] = [[''], [] as string[]];
  const visit = async (parent: string): Promise<void> => {
    const entries = await opendir(join(directory, parent)).catch(() => null);
    let count = 0;
    for await (const entry of entries ?? []) {
      const name = join(parent, entry.name);
      if (entry.isDirectory()) pending.push(name);
      else if (!isPlaceholder(name)) files.push(name);
      if (++count === SAMPLE_ENTRIES_MAX) break;
    }
  };
  const isShallow = (name: string | undefined): boolean =>
    name !== undefined && name.split('/').length < SAMPLE_DEPTH;
  for (let i = 0; i < SAMPLE_DIRECTORIES_MAX && isShallow(pending[0]); i++)
    await visit(pending.shift() ?? '');
  // Uploads may all be in directories such as 2027/01/15.
  for (let i = 0; i < DESCENTS_MAX && files.length === 0 && pending.length > 0; i++)
    await visit(pending.pop() ?? '');
  const { marks = [], others = [] } = Object.groupBy(files, (name) =>
    isDatabaseFile(name) ? 'marks' : 'others',
  );
  return [...marks.slice(0, SAMPLE_FILES_MAX / 2), ...others].slice(0, SAMPLE_FILES_MAX);
}

/** Whether each file of the directory is as at the checkout's `origin`. `sample` is from {@link sampleFiles}. */
export async function isAllInGit(directory: string, sample: readonly string[]): Promise<boolean> {
  if (sample.length === 0 || sample.some(isDatabaseFile)) return false;
  const { pushed } = await checkoutFiles(await realpath(directory).catch(() => directory));
  if (pushed.size === 0 || pushed.size > TRACKED_FILES_MAX) return false;
  try {
    for await (const entry of await opendir(directory, { recursive: true })) {
      const path = join(entry.parentPath, entry.name);
      if (entry.isDirectory() || isPlaceholder(path)) continue;
      if (!isUnwritten(pushed, relative(directory, path), await lstat(path, { bigint: true }))) return false;
    }
    return true;
  } catch {
    return false;
  }
}

export async function mountPoints(): Promise<string[]> {
  return (await readFile('/proc/self/mounts', 'utf8'))
    .split('\n')
    .flatMap((line) => line.split(' ')[1] ?? [])
    .map(unescapedPath);
}

/** In seconds with nine decimals; '' if it is unknown. It identifies a directory, whose inode number is reused. */
export async function birthTime(path: string): Promise<string> {
  const { birthtimeNs } = await lstat(path, { bigint: true });
  return birthtimeNs > 0n && (await readsBirthTimes()) ? String(birthtimeNs).replace(/\d{9}$/, '.$&') : '';
}

let hasBirthTimes: Promise<boolean> | undefined;

/** Without `statx`, Node reports the ctime instead, and so also for /proc, which has no birth times. */
export function readsBirthTimes(): Promise<boolean> {
  return (hasBirthTimes ??= lstat('/proc/self').then(
    ({ birthtimeMs }) => birthtimeMs === 0,
    () => false,
  ));
}

/** Null unless the container has a directory there. */
export async function idInContainer(pid: number, path: string): Promise<string | null> {
  const at = await pathInContainer(pid, path);
  return at === null ? null : await idOf(at);
}

/** The container's file or directory, if a new mount of `source` would give it another. */
export async function formerMount(pid: number, source: string, target: string): Promise<BigIntStats | null> {
  const at = await pathInContainer(pid, target);
  const [now, held] = await Promise.all(
    [source, at ?? ''].map((path) => stat(path, { bigint: true }).catch(() => null)),
  );
  if (!now || !held || !(held.isFile() ? now.isFile() : now.isDirectory())) return null;
  // A mount keeps its inode in use, so no other file gets that number.
  return now.ino === held.ino && now.dev === held.dev ? null : held;
}

/** Null if the path has a link, which this process would resolve among the host's files. */
async function pathInContainer(pid: number, path: string): Promise<string | null> {
  let at = `/proc/${pid}/root`;
  for (const name of path.split('/').filter(Boolean)) {
    at += `/${name}`;
    if ((await lstat(at).catch(() => null))?.isSymbolicLink() !== false) return null;
  }
  return at;
}
