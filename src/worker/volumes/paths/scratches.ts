/**
 * Scratch directories from which files can be renamed or cloned to a volume's place. For a host path on
 * another file system than the runtime's, they are in a work directory beside the path. If the path is a mount
 * point, the work directory is inside it.
 */
import { chmod, chown, realpath, rmdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { hasCode, ignoreMissing } from '../../../base/errors.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import { inodeOf, NEVER, removeTree } from '../disk.ts';
import type { Ledger } from '../ledger.ts';
import type { StoredVolume, VolumeStore } from '../stores/types.ts';
import { type Pin, pin } from './pin.ts';

/** Neither a capture nor a restore takes it for data. */
export const WORK_DIRECTORY = '.swarmd-data';

/** Null if the runtime's own scratch directories serve. A file is copied, so they always serve for one. */
export async function workDirectoryOf(
  store: VolumeStore,
  volume: StoredVolume | null,
): Promise<string | null> {
  if (volume?.hostPath === undefined || volume.isFile) return null;
  const { hostPath } = volume;
  await using parent = await pin(dirname(hostPath), 0o755);
  await using own = await pin(hostPath).catch(ignoreMissing);
  await using root = await pin(await realpath(await store.root(NEVER)));
  const mount = await (own ?? parent).mount();
  if (mount === (await root.mount())) return null;
  return join(mount === (await parent.mount()) ? dirname(hostPath) : hostPath, WORK_DIRECTORY);
}

/** Whether a running container can change what is in the directory. */
export async function isExposed(store: VolumeStore, directory: string): Promise<boolean> {
  const users = await store.users([{ name: '', labels: {}, directory, hostPath: directory }], NEVER, true);
  return users.some(({ writes }) => writes);
}

/** Removes an entry of a work directory, and then that directory if it is empty. */
export async function removeWork(path: string): Promise<void> {
  try {
    await using work = await pin(dirname(path));
    await using parent = await pin(dirname(dirname(path)));
    await removeTree(join(work.path, basename(path)));
    await rmdir(join(parent.path, WORK_DIRECTORY)).catch(() => {});
  } catch (error) {
    // Nothing of ours is behind a link.
    if (!hasCode(error, 'FAILED_PRECONDITION')) ignoreMissing(error);
  }
}

export class Scratches {
  readonly #ledger: Ledger;
  readonly #open = new Map<string, { readonly path: string; readonly pinned: Pin }>();
  /** Neighbours share a work directory. */
  readonly #turn = new Semaphore(1);

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  async create(store: VolumeStore, key: string, work: string | null): Promise<string> {
    if (work === null) return await store.scratch(key);
    return await this.#turn.run(NEVER, async () => {
      const path = join(work, key);
      await this.#ledger.mark('scratches', path, true);
      await using parent = await pin(work, 0o700);
      // Not every file system has owners.
      await chown(parent.path, process.getuid?.() ?? 0, -1)
        .then(() => chmod(parent.path, 0o700))
        .catch(() => {});
      const pinned = await pin(path, 0o700);
      await this.#open.get(key)?.pinned[Symbol.asyncDispose]();
      this.#open.set(key, { path, pinned });
      return pinned.path;
    });
  }

  async has(store: VolumeStore, key: string): Promise<boolean> {
    const own = this.#open.get(key);
    return own === undefined ? await store.hasScratch(key) : (await inodeOf(own.path)) !== null;
  }

  async remove(store: VolumeStore, key: string): Promise<void> {
    const own = this.#open.get(key);
    this.#open.delete(key);
    await own?.pinned[Symbol.asyncDispose]();
    await (own === undefined ? store.removeScratch(key) : this.sweep());
  }

  /** Removes those that are not in use. One on a failing disk is tried again by the next sweep. */
  sweep(): Promise<void> {
    return this.#turn.run(NEVER, async () => {
      for (const path of this.#ledger.marked('scratches'))
        if (this.#open.get(basename(path))?.path !== path)
          await removeWork(path).then(
            () => this.#ledger.mark('scratches', path, false),
            () => {},
          );
    });
  }

  async close(): Promise<void> {
    for (const { pinned } of this.#open.values()) await pinned[Symbol.asyncDispose]();
    this.#open.clear();
  }
}
