/** Remembers the paths that a project's tasks could write on this node, which outlast the stack (ADR 100). */
import { hash } from 'node:crypto';
import { mkdir, opendir, readdir, readlink, stat, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { systemErrorCode } from '../../../base/errors.ts';
import { STACK_LABEL, type Task } from '../../../model/objects.ts';
import { classifyMount } from '../../../model/volumes/mounts.ts';
import { traitsOf } from '../../../model/workload/traits.ts';

const PREFIX = 'path:';

const directoryOf = (dataDir: string, stack: string): string => join(dataDir, 'binds', hash('sha256', stack));

/** Each record is a link, which is created atomically. Its prefix keeps programs from following it. */
export async function recordBoundPaths(dataDir: string, { serviceAnnotations, spec }: Task): Promise<void> {
  if (!traitsOf(serviceAnnotations).recordsHostPaths) return;
  const directory = directoryOf(dataDir, serviceAnnotations.labels[STACK_LABEL] ?? '');
  for (const mount of spec.container.mounts) {
    const { kind, isWritten } = classifyMount(mount);
    if (kind !== 'bind' || !isWritten) continue;
    const { source = '' } = mount;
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
  const directory = directoryOf(dataDir, stack);
  const paths = new Set(others);
  for (const name of await readdir(directory).catch(() => []))
    paths.add((await readlink(join(directory, name)).catch(() => '')).slice(PREFIX.length));
  for (const path of paths) if (await isVacant(path)) paths.delete(path);
  return [...paths].sort();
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
