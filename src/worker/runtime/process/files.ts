/**
 * Writes a process task's secrets to a tmpfs and its configs to its directory.
 *
 * Invariants:
 * - Secrets never reach a disk if the node has a writable tmpfs.
 * - Only the task's user can read the files.
 * - A file name cannot escape its base directory.
 */
import { createHash } from 'node:crypto';
import {
  access,
  chmod,
  chown,
  constants,
  mkdir,
  readdir,
  rm,
  rmdir,
  statfs,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { dirname, isAbsolute, join, normalize } from 'node:path';
import { invalidArgument } from '../../../base/errors.ts';
import type { ContainerSpec } from '../../../model/spec.ts';
import type { ProcessUser } from './sandbox/user.ts';
import { requireInside } from './safe-paths.ts';
import { VARIABLES_SUFFIX } from './variables.ts';
import type { TaskSetup } from '../../types.ts';

/** The statfs type of a tmpfs. */
const TMPFS = 0x01021994;
const IN_MEMORY = ['/run', '/dev/shm'];
/** Where secrets appear: relative to a container's root, and to a process task's working directory. */
export const SECRETS_PATH = 'run/secrets';

/**
 * The parent directory for the secrets of all tasks under `root`: on a tmpfs, or else inside `root`. It exists only
 * while a task has a directory in it.
 */
export async function secretsRoot(root: string): Promise<string> {
  const name = `swarmd-${createHash('sha256').update(root).digest('hex').slice(0, 12)}`;
  for (const directory of IN_MEMORY) {
    const found = await statfs(directory).catch(() => null);
    if (found?.type !== TMPFS) continue;
    const mayWrite = await access(directory, constants.W_OK).then(
      () => true,
      () => false,
    );
    if (mayWrite) return join(directory, name);
  }
  return join(root, 'secrets');
}

/** Removes the secrets of tasks that no longer exist, which a crash can leave behind. */
export async function removeStraySecrets(root: string, taskIds: readonly string[]): Promise<void> {
  for (const name of await readdir(root).catch(() => [])) {
    if (!taskIds.includes(name.split('.', 1)[0] ?? ''))
      await rm(join(root, name), { recursive: true, force: true });
  }
  await rmdir(root).catch(() => {});
}

/** Removes a task's secrets, and the parent directory if it is then empty. */
export async function removeSecrets(directory: string): Promise<void> {
  await rm(directory + VARIABLES_SUFFIX, { force: true });
  await rm(directory, { recursive: true, force: true });
  await rmdir(dirname(directory)).catch(() => {});
}

/** Creates the directories of `path` under `base`, owned by the user. */
export async function createDirectories(base: string, path: string, user: ProcessUser | null): Promise<void> {
  let directory = base;
  for (const part of path === '.' ? [] : path.split('/')) {
    directory = join(directory, part);
    const isCreated = await mkdir(directory, { mode: 0o700 }).then(
      () => true,
      () => false,
    );
    if (!isCreated) await requireInside(base, directory);
    if (isCreated && user !== null) await chown(directory, user.uid, user.gid);
  }
}

/** Normalizes a name to a relative path that `..` cannot escape. */
export function pathBelow(name: string): string {
  const relative = normalize(join('/', name)).slice(1).replace(/\/+$/, '');
  if (relative === '') throw invalidArgument(`a file of a task cannot be called ${name}`);
  return relative;
}

async function writeOne(
  base: string,
  path: string,
  mode: number,
  content: Uint8Array | undefined,
  user: ProcessUser | null,
): Promise<void> {
  await createDirectories(base, dirname(path), user);
  const file = join(base, path);
  // Remove first, so that a symlink of that name is replaced instead of followed.
  await rm(file, { force: true });
  // Owner only, whatever the spec grants to others: no container protects the file.
  await writeFile(file, content ?? new Uint8Array(), { mode: 0o600 | (mode & 0o100) });
  if (user !== null) await chown(file, user.uid, user.gid);
}

/** Writes configs under the working directory, at the paths they would have under a container's root. */
export async function writeConfigs(
  work: string,
  container: ContainerSpec,
  setup: TaskSetup,
  user: ProcessUser | null,
): Promise<void> {
  for (const { id, file, directory = '' } of container.configs) {
    await writeOne(work, pathBelow(join(directory, file.name)), file.mode, setup.configs.get(id), user);
  }
}

/** Writes secrets under `directory`, and symlinks each from its container path under the working directory. */
export async function writeSecrets(
  directory: string,
  work: string,
  container: ContainerSpec,
  setup: TaskSetup,
  user: ProcessUser | null,
): Promise<void> {
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory, { recursive: true, mode: 0o700 });
  // Users can reach their own task's directory, but not list the others.
  await chmod(dirname(directory), 0o711);
  await chmod(directory, 0o700);
  if (user !== null) await chown(directory, user.uid, user.gid);
  for (const { id, file, directory: parent = SECRETS_PATH } of container.secrets) {
    const path = pathBelow(isAbsolute(file.name) ? file.name : join(parent, file.name));
    await writeOne(directory, path, file.mode, setup.secrets.get(id), user);
    await createDirectories(work, dirname(path), user);
    await rm(join(work, path), { force: true });
    await symlink(join(directory, path), join(work, path));
  }
}
