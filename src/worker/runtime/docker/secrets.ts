/**
 * Writes secrets and configs to a host tmpfs, so that they never reach a disk. Each task has a subdirectory, which only
 * root can enter.
 */
import {
  access,
  chmod,
  chown,
  constants,
  mkdir,
  readdir,
  readFile,
  rename,
  rm,
  rmdir,
  statfs,
  writeFile,
} from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { TaskId } from '../../../model/ids.ts';
import { type ArchiveFile, filesBelow, isExecutable } from './files.ts';

/** The usual tmpfs mount points. */
const PLACES = ['/run', '/dev/shm'];
const TMPFS_MAGIC = 0x01021994;
const DIRECTORY_NAME = 'swarmd-secrets';

/** Whether a host path is inside one of swarmd's secret directories. */
export function isMemoryPath(path: string): boolean {
  return PLACES.some((place) => path.startsWith(`${place}/${DIRECTORY_NAME}/`));
}

export interface WrittenFiles {
  /** Each file is named by its index. */
  readonly directory: string;
  /** False where the file system is mounted `noexec`, which a mount of the file inherits. */
  readonly canExecute: boolean;
}

/** The directories of one node, one on each tmpfs. */
export class SecretDirectory {
  readonly #roots: readonly string[];
  /** Those that are not mounted `noexec`. */
  readonly #executable: readonly string[];

  private constructor(roots: readonly string[], executable: readonly string[]) {
    this.#roots = roots;
    this.#executable = executable;
  }

  get canExecute(): boolean {
    return this.#executable.length > 0;
  }

  /** Whether `path` is one of the task's files or directories. */
  isOf(taskId: TaskId, path: string): boolean {
    return this.#roots.some((root) => dirname(path) === join(root, taskId));
  }

  /** Null if this process is not root, or the host has no tmpfs. */
  static async open(nodeId: string): Promise<SecretDirectory | null> {
    if (process.getuid?.() !== 0) return null;
    const roots: string[] = [];
    const executable: string[] = [];
    const mounts = (await readFile('/proc/self/mounts', 'utf8').catch(() => '')).split('\n');
    for (const place of PLACES) {
      const { type } = await statfs(place).catch(() => ({ type: 0 }));
      if (type !== TMPFS_MAGIC) continue;
      const root = join(place, DIRECTORY_NAME, nodeId);
      roots.push(root);
      const options = mounts.map((line) => line.split(' ')).findLast(([, path]) => path === place)?.[3];
      if (options?.split(',').includes('noexec') === false) executable.push(root);
    }
    return roots.length === 0 ? null : new SecretDirectory(roots, executable);
  }

  /** Writes the task's files to the first tmpfs on which the executable ones can run, or else to the last. */
  async write(taskId: TaskId, files: readonly ArchiveFile[]): Promise<WrittenFiles> {
    let written = { directory: '', canExecute: false };
    // An empty live directory does not show whether its files will be executable.
    const mayExecute = this.canExecute && files.some(({ live }) => live?.length === 0);
    for (const root of mayExecute ? this.#executable : this.#roots) {
      for (const other of this.#roots) await rm(join(other, taskId), { recursive: true, force: true });
      written = await writeFiles(join(root, taskId), files);
      if (written.canExecute) break;
    }
    return written;
  }

  async remove(taskId: TaskId): Promise<void> {
    for (const root of this.#roots) {
      await rm(join(root, taskId), { recursive: true, force: true });
      // Remove the parent directories once they are empty.
      for (const directory of [root, dirname(root)]) await rmdir(directory).catch(() => {});
    }
  }

  /** The tasks that have files here. */
  async tasks(): Promise<TaskId[]> {
    return (await Promise.all(this.#roots.map((root) => readdir(root).catch(() => [])))).flat() as TaskId[];
  }
}

async function createDirectory(directory: string): Promise<void> {
  // Retry once: removing another task may delete the parent directory concurrently.
  const create = (): Promise<unknown> => mkdir(directory, { recursive: true, mode: 0o700 });
  await create().catch(create);
}

/** Writes one of a task's files or directories again. It appears only when `finish` has completed it. */
export async function restoreEntry(
  path: string,
  file: ArchiveFile,
  finish: (draft: string) => Promise<void>,
): Promise<void> {
  const draft = `${path}.partial`;
  await createDirectory(dirname(path));
  await rm(draft, { recursive: true, force: true });
  for (const one of filesBelow(draft, file)) await writeEntry(one.path, one);
  await finish(draft);
  await rename(draft, path);
}

async function writeFiles(directory: string, files: readonly ArchiveFile[]): Promise<WrittenFiles> {
  await createDirectory(directory);
  let canExecute = true;
  for (const file of files.flatMap((one, index) => filesBelow(`/${index}`, one))) {
    const source = join(directory, file.path);
    await writeEntry(source, file);
    if (isExecutable(file)) await access(source, constants.X_OK).catch(() => (canExecute = false));
  }
  return { directory, canExecute };
}

/** Creates one file, or a directory without its entries. */
export async function writeEntry(path: string, file: ArchiveFile): Promise<void> {
  if (file.entries === undefined) await writeFile(path, file.content, { mode: 0o600 });
  else await mkdir(path);
  await chown(path, file.uid, file.gid);
  await chmod(path, file.mode);
}
