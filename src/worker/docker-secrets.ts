/**
 * Secrets and configs of tasks as files in memory, so that they never reach a disk.
 *
 * Data owned: a directory on a tmpfs of the host, with one subdirectory for each task. Only root can enter it.
 */
import { chmod, chown, mkdir, readdir, rm, rmdir, statfs, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { TaskId } from '../model/ids.ts';
import type { ArchiveFile } from './docker-files.ts';

/** Where hosts have memory as a file system. */
const PLACES = ['/run', '/dev/shm'];
const TMPFS_MAGIC = 0x01021994;
const DIRECTORY_NAME = 'swarmd-secrets';

/** Whether a path of the host is in such a directory. */
export function isMemoryPath(path: string): boolean {
  return PLACES.some((place) => path.startsWith(`${place}/${DIRECTORY_NAME}/`));
}

/** The directory of one node. */
export class SecretFolder {
  readonly #root: string;

  private constructor(root: string) {
    this.#root = root;
  }

  /** Null where this process may not create such files, or the host has no place for them. */
  static async open(nodeId: string): Promise<SecretFolder | null> {
    if (process.getuid?.() !== 0) return null;
    for (const place of PLACES) {
      const { type } = await statfs(place).catch(() => ({ type: 0 }));
      if (type === TMPFS_MAGIC) return new SecretFolder(join(place, DIRECTORY_NAME, nodeId));
    }
    return null;
  }

  /** Writes the task's files, each named by its index. Returns their directory. */
  async write(taskId: TaskId, files: readonly ArchiveFile[]): Promise<string> {
    const directory = join(this.#root, taskId);
    await rm(directory, { recursive: true, force: true });
    // The removal of another task may take the parent away in between.
    const create = (): Promise<unknown> => mkdir(directory, { recursive: true, mode: 0o700 });
    await create().catch(create);
    for (const [index, { uid, gid, mode, content }] of files.entries()) {
      const source = join(directory, String(index));
      await writeFile(source, content, { mode: 0o600 });
      await chown(source, uid, gid);
      await chmod(source, mode);
    }
    return directory;
  }

  async remove(taskId: TaskId): Promise<void> {
    await rm(join(this.#root, taskId), { recursive: true, force: true });
    // With the last task its directories go, too.
    for (const directory of [this.#root, dirname(this.#root)]) await rmdir(directory).catch(() => {});
  }

  /** The tasks that have files here. */
  async tasks(): Promise<TaskId[]> {
    return (await readdir(this.#root).catch(() => [])) as TaskId[];
  }
}
