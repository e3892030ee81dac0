/**
 * Files that the cluster gives a process task: secrets in memory, configs in its folder.
 *
 * Invariants: no secret is written to a disk where the node has memory for files; only the task's own user reads it;
 * a name cannot lead out of the folder it belongs to.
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
import { SwarmdError } from '../../../base/errors.ts';
import type { ContainerSpec } from '../../../model/spec.ts';
import type { ProcessUser } from './sandbox/user.ts';
import { requireInside } from './safe-paths.ts';
import type { TaskSetup } from '../../types.ts';

/** Kind of a file system that is in memory, as statfs tells it. */
const TMPFS = 0x01021994;
const IN_MEMORY = ['/run', '/dev/shm'];
/** Where secrets are in a container, and below the working folder of a process. */
export const SECRETS_PATH = 'run/secrets';

/**
 * The folder for the secrets of all tasks below `root`; beside them where nothing on this node is in memory. It is there
 * only while a task has a directory in it.
 */
export async function secretsRoot(root: string): Promise<string> {
  const name = `swarmd-${createHash('sha256').update(root).digest('hex').slice(0, 12)}`;
  for (const folder of IN_MEMORY) {
    const found = await statfs(folder).catch(() => null);
    if (found?.type !== TMPFS) continue;
    const mayWrite = await access(folder, constants.W_OK).then(
      () => true,
      () => false,
    );
    if (mayWrite) return join(folder, name);
  }
  return join(root, 'secrets');
}

/** Removes the secrets of tasks that are gone: a daemon may end between a task's folder and its secrets. */
export async function removeStraySecrets(root: string, taskIds: readonly string[]): Promise<void> {
  for (const name of await readdir(root).catch(() => [])) {
    if (!taskIds.includes(name)) await rm(join(root, name), { recursive: true, force: true });
  }
  await rmdir(root).catch(() => {});
}

/** Removes a task's secrets, and the folder for all with the last. */
export async function removeSecrets(folder: string): Promise<void> {
  await rm(folder, { recursive: true, force: true });
  await rmdir(dirname(folder)).catch(() => {});
}

/** Makes sure that there is a folder of the user at `path` below `base`. */
async function makeFolders(base: string, path: string, user: ProcessUser | null): Promise<void> {
  let folder = base;
  for (const part of path === '.' ? [] : path.split('/')) {
    folder = join(folder, part);
    const made = await mkdir(folder, { mode: 0o700 }).then(
      () => true,
      () => false,
    );
    if (!made) await requireInside(base, folder);
    if (made && user !== null) await chown(folder, user.uid, user.gid);
  }
}

/** The path below a folder that a name stands for. `..` cannot lead out. */
export function pathBelow(name: string): string {
  const relative = normalize(join('/', name)).slice(1).replace(/\/+$/, '');
  if (relative === '') throw new SwarmdError('INVALID_ARGUMENT', `a file of a task cannot be called ${name}`);
  return relative;
}

async function writeOne(
  base: string,
  path: string,
  mode: number,
  content: Uint8Array | undefined,
  user: ProcessUser | null,
): Promise<void> {
  await makeFolders(base, dirname(path), user);
  const file = join(base, path);
  // A link of that name is replaced, not written through.
  await rm(file, { force: true });
  // For the owner alone, whatever the spec grants to others: there is no container around the file.
  await writeFile(file, content ?? new Uint8Array(), { mode: 0o600 | (mode & 0o100) });
  if (user !== null) await chown(file, user.uid, user.gid);
}

/** Configs at their own path below the working folder, as they would be below a container's root. */
export async function writeConfigs(
  work: string,
  container: ContainerSpec,
  setup: TaskSetup,
  user: ProcessUser | null,
): Promise<void> {
  for (const { id, file } of container.configs) {
    await writeOne(work, pathBelow(file.name), file.mode, setup.configs.get(id), user);
  }
}

/** Secrets below `folder`, each with a link in the working folder where it would be below a container's root. */
export async function writeSecrets(
  folder: string,
  work: string,
  container: ContainerSpec,
  setup: TaskSetup,
  user: ProcessUser | null,
): Promise<void> {
  await rm(folder, { recursive: true, force: true });
  await mkdir(folder, { recursive: true, mode: 0o700 });
  // Each task's user finds its own, and sees no others.
  await chmod(dirname(folder), 0o711);
  await chmod(folder, 0o700);
  if (user !== null) await chown(folder, user.uid, user.gid);
  for (const { id, file } of container.secrets) {
    const path = pathBelow(isAbsolute(file.name) ? file.name : join(SECRETS_PATH, file.name));
    await writeOne(folder, path, file.mode, setup.secrets.get(id), user);
    await makeFolders(work, dirname(path), user);
    await rm(join(work, path), { force: true });
    await symlink(join(folder, path), join(work, path));
  }
}
