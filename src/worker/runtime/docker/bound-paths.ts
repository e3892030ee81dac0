/** Remembers the paths that tasks could write on this node, which outlast their stack (ADR 100). */
import { hash } from 'node:crypto';
import { mkdir, opendir, readdir, readlink, stat, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { systemErrorCode } from '../../../base/errors.ts';
import { STACK_LABEL, type Task } from '../../../model/objects.ts';
import { classifyMount } from '../../../model/volumes/mounts.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { boundPath } from '../../../model/volumes/directories.ts';

const PREFIX = 'path:';
/** In the place of a stack, for what is not the bind of a project. */
const OTHERS = '*';

const directoryOf = (dataDir: string, stack: string): string => join(dataDir, 'binds', hash('sha256', stack));

/** Each record is a link, which is created atomically. Its prefix keeps programs from following it. */
export async function recordBoundPaths(dataDir: string, { serviceAnnotations, spec }: Task): Promise<void> {
  const { recordsHostPaths } = traitsOf(serviceAnnotations);
  for (const mount of spec.container.mounts) {
    const { kind, isWritten } = classifyMount(mount);
    const source = kind === 'bind' ? mount.source : boundPath(mount);
    if (source === undefined || !isWritten) continue;
    const stack = recordsHostPaths && kind === 'bind' ? serviceAnnotations.labels[STACK_LABEL] : OTHERS;
    const directory = directoryOf(dataDir, stack ?? '');
    await mkdir(directory, { recursive: true, mode: 0o700 })
      .then(() => symlink(PREFIX + source, join(directory, hash('sha256', source))))
      // Usually it exists. A full disk must not keep the task from starting either.
      .catch(() => {});
  }
}

/** Those of the recorded paths and of `others` that may still hold something. */
export async function boundPaths(
  dataDir: string,
  stack: string,
  others: readonly string[] = [],
): Promise<string[]> {
  const paths = new Set([...others, ...(await recordsIn(directoryOf(dataDir, stack)))]);
  return [...paths.difference(new Set(await vacantAmong(paths)))].sort();
}

export async function vacantAmong(paths: Iterable<string>): Promise<string[]> {
  const vacant: string[] = [];
  for (const path of paths) if (await isVacant(path)) vacant.push(path);
  return vacant;
}

/** A task may have left a symbolic link in any of these. */
export async function everWrittenPaths(dataDir: string): Promise<string[]> {
  const root = join(dataDir, 'binds');
  const names = await readdir(root).catch(() => []);
  return (await Promise.all(names.map((name) => recordsIn(join(root, name))))).flat();
}

async function recordsIn(directory: string): Promise<string[]> {
  const paths: string[] = [];
  for (const name of await readdir(directory).catch(() => []))
    paths.push((await readlink(join(directory, name)).catch(() => '')).slice(PREFIX.length));
  return paths.filter(Boolean);
}

async function isVacant(path: string): Promise<boolean> {
  try {
    const stats = await stat(path);
    if (!stats.isDirectory()) return stats.size === 0;
    await using directory = await opendir(path);
    return (await directory.read()) === null;
  } catch (error) {
    return systemErrorCode(error) === 'ENOENT';
  }
}
