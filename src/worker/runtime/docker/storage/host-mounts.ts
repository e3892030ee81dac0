/**
 * Mounts that the daemon makes for an engine in its own mount namespace: memory that outlasts one container, and subpaths
 * on engines that have none.
 *
 * Invariants:
 * - A subpath is opened without following links and mounted by its descriptor, so no container can redirect it.
 * - Nothing here deletes recursively: a directory may still show a volume.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  constants,
  type FileHandle,
  mkdir,
  open,
  readdir,
  realpath,
  rmdir,
  stat,
  unlink,
  writeFile,
} from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { text } from 'node:stream/consumers';
import { invalidArgument, SwarmdError, systemErrorCode } from '../../../../base/errors.ts';

/** Holds `NODE/TASK/INDEX` for each subpath. Only root can enter it. */
export const SUBPATHS_ROOT = '/run/swarmd-subpaths';

/** From the Linux headers. It opens any kind of file without effect, even a pipe or a device. */
export const O_PATH = 0o10000000;

/** Runs a program of util-linux. `fd` becomes its descriptor 3. Returns its error; null if it succeeded. */
async function attempt(program: string, args: readonly string[], fd?: number): Promise<string | null> {
  const child = spawn(program, args, {
    env: { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' },
    stdio: ['ignore', 'ignore', 'pipe', fd ?? 'ignore'],
  });
  const [[code], stderr] = await Promise.all([once(child, 'close'), child.stderr && text(child.stderr)]);
  return code === 0 ? null : (stderr ?? '').trim();
}

async function mount(args: readonly string[], fd?: number): Promise<void> {
  const error = await attempt('mount', args, fd);
  if (error !== null) throw new SwarmdError('RUNTIME', `a volume cannot be mounted on this node: ${error}`);
}

/** Does nothing where nothing is mounted. */
export async function unmount(path: string): Promise<void> {
  await attempt('umount', ['--lazy', '--no-canonicalize', path]);
}

export async function hasOwnFileSystem(path: string): Promise<boolean> {
  const [own, parent] = await Promise.all([path, dirname(path)].map((one) => stat(one).catch(() => null)));
  return own?.dev !== parent?.dev;
}

export async function mountMemory(path: string, options: string): Promise<void> {
  if (!(await hasOwnFileSystem(path))) await mount(['-t', 'tmpfs', '-o', options, 'tmpfs', path]);
}

/** Mounts `subpath` of the directory `volume` at `place`. Links are followed only while they stay inside. */
export async function mountSubpath(volume: string, subpath: string, place: string): Promise<void> {
  await using source = await openBeneath(volume, subpath);
  await removePlace(place);
  await createDirectory(dirname(place));
  if ((await source.stat()).isDirectory()) await mkdir(place);
  else await writeFile(place, '');
  await mount(['--no-canonicalize', '--bind', '/proc/self/fd/3', place], source.fd);
}

export async function openBeneath(volume: string, subpath: string): Promise<FileHandle> {
  const escapes = invalidArgument(`the subpath ${subpath} is a link that leaves its volume`);
  const root = await realpath(volume);
  const parts = relative(root, await realpath(join(root, subpath)).catch(() => '/')).split('/');
  if (parts[0] === '..') throw escapes;
  let handle = await open(root, O_PATH);
  for (const part of parts) {
    const parent = handle;
    try {
      handle = await open(`/proc/self/fd/${parent.fd}/${part || '.'}`, O_PATH | constants.O_NOFOLLOW);
    } finally {
      await parent.close();
    }
    // A container has replaced this part since the path was resolved.
    if ((await handle.stat()).isSymbolicLink()) {
      await handle.close();
      throw escapes;
    }
  }
  return handle;
}

/** Gives `work` a path for `subpath` whose directories no container can redirect. */
export async function atPath<T>(
  volume: string,
  subpath: string,
  work: (path: string) => Promise<T>,
): Promise<T> {
  await using parent = await openBeneath(volume, dirname(subpath));
  return await work(`/proc/self/fd/${parent.fd}/${basename(subpath)}`);
}

/** Removes a file or an empty directory, which the engine's API cannot. Resolves to whether it could. */
export async function removeBeneath(volume: string, subpath: string): Promise<boolean> {
  try {
    await atPath(volume, subpath, (path) => unlink(path).catch(() => rmdir(path)));
    return true;
  } catch {
    return false;
  }
}

export async function createDirectory(path: string): Promise<void> {
  // Retry once: removing another task may delete the parent directory concurrently.
  const create = (): Promise<unknown> => mkdir(path, { recursive: true, mode: 0o700 });
  await create().catch(create);
}

async function removePlace(place: string): Promise<void> {
  const found = await stat(place).catch(() => null);
  if (found === null) return;
  await unmount(place);
  await (found.isDirectory() ? rmdir(place) : unlink(place));
}

/** Unmounts and removes the places in a task's directory, and the directories that are then empty. */
export async function removePlaces(directory: string): Promise<void> {
  const names = await readdir(directory).catch((error: unknown) =>
    ['ENOENT', 'EACCES'].includes(systemErrorCode(error) ?? '') ? null : Promise.reject(error as Error),
  );
  if (names === null) return;
  for (const name of names) await removePlace(join(directory, name));
  for (const path of [directory, dirname(directory), SUBPATHS_ROOT]) await rmdir(path).catch(() => {});
}
