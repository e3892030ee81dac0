/**
 * Secrets and configs of tasks as files in memory, so that they never reach a disk.
 *
 * Data owned: a directory on a tmpfs of the host, with one subdirectory for each task. Only root can enter it.
 */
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
  writeFile,
} from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { TaskId } from '../../../model/ids.ts';
import { type ArchiveFile, isExecutable } from './files.ts';

/** Where hosts have memory as a file system. */
const PLACES = ['/run', '/dev/shm'];
const TMPFS_MAGIC = 0x01021994;
const DIRECTORY_NAME = 'swarmd-secrets';

/** Whether a path of the host is in such a directory. */
export function isMemoryPath(path: string): boolean {
  return PLACES.some((place) => path.startsWith(`${place}/${DIRECTORY_NAME}/`));
}

/** Where the files of a task are. */
export interface WrittenFiles {
  /** Each file is named by its index. */
  readonly directory: string;
  /** False where the file system is mounted `noexec`, which a mount of the file inherits. */
  readonly canExecute: boolean;
}

/** The directories of one node, one on each tmpfs. */
export class SecretDirectory {
  readonly #roots: readonly string[];

  private constructor(roots: readonly string[]) {
    this.#roots = roots;
  }

  /** Null where this process may not create such files, or the host has no place for them. */
  static async open(nodeId: string): Promise<SecretDirectory | null> {
    if (process.getuid?.() !== 0) return null;
    const roots: string[] = [];
    for (const place of PLACES) {
      const { type } = await statfs(place).catch(() => ({ type: 0 }));
      if (type === TMPFS_MAGIC) roots.push(join(place, DIRECTORY_NAME, nodeId));
    }
    return roots.length === 0 ? null : new SecretDirectory(roots);
  }

  /** Writes the task's files to the first tmpfs on which the executable ones can run, or else to the last. */
  async write(taskId: TaskId, files: readonly ArchiveFile[]): Promise<WrittenFiles> {
    let written = { directory: '', canExecute: false };
    for (const root of this.#roots) {
      for (const other of this.#roots) await rm(join(other, taskId), { recursive: true, force: true });
      written = await writeFiles(join(root, taskId), files);
      if (written.canExecute) break;
    }
    return written;
  }

  async remove(taskId: TaskId): Promise<void> {
    for (const root of this.#roots) {
      await rm(join(root, taskId), { recursive: true, force: true });
      // With the last task its directories go, too.
      for (const directory of [root, dirname(root)]) await rmdir(directory).catch(() => {});
    }
  }

  /** The tasks that have files here. */
  async tasks(): Promise<TaskId[]> {
    return (await Promise.all(this.#roots.map((root) => readdir(root).catch(() => [])))).flat() as TaskId[];
  }
}

async function writeFiles(directory: string, files: readonly ArchiveFile[]): Promise<WrittenFiles> {
  // The removal of another task may take the parent away in between.
  const create = (): Promise<unknown> => mkdir(directory, { recursive: true, mode: 0o700 });
  await create().catch(create);
  let canExecute = true;
  for (const [index, file] of files.entries()) {
    const source = join(directory, String(index));
    await writeFile(source, file.content, { mode: 0o600 });
    await chown(source, file.uid, file.gid);
    await chmod(source, file.mode);
    if (isExecutable(file)) await access(source, constants.X_OK).catch(() => (canExecute = false));
  }
  return { directory, canExecute };
}
