/** Holds a file or directory open, so that a container which swaps a part of its path redirects nothing. */
import { readlinkSync, type Stats } from 'node:fs';
import { constants, lchown, mkdir, open, readFile } from 'node:fs/promises';
import { failedPrecondition, systemErrorCode } from '../../../base/errors.ts';
import { O_PATH } from '../../runtime/docker/storage/host-mounts.ts';

export interface Pin extends AsyncDisposable {
  /** Leads to what was opened, also in a child process. */
  readonly path: string;
  readonly stats: Stats;
  /** Equal for directories between which files can be renamed. */
  mount(): Promise<string>;
}

/** Fails if the last part is a link. */
export async function pinEntry(path: string, shown = path): Promise<Pin> {
  const handle = await open(path, O_PATH | constants.O_NOFOLLOW);
  try {
    const stats = await handle.stat();
    if (stats.isSymbolicLink())
      throw failedPrecondition(`a part of ${shown} was replaced by a symbolic link`);
    return {
      path: `/proc/${readlinkSync('/proc/self')}/fd/${handle.fd}${stats.isDirectory() ? '/.' : ''}`,
      stats,
      mount: async () =>
        `${stats.dev} ${/^mnt_id:.*/m.exec(await readFile(`/proc/self/fdinfo/${handle.fd}`, 'utf8'))?.[0]}`,
      [Symbol.asyncDispose]: () => handle.close(),
    };
  } catch (error) {
    await handle.close();
    throw error;
  }
}

/** Fails if any part is a link. With `mode`, it creates missing directories, for the owner of their parent. */
export async function pin(path: string, mode?: number): Promise<Pin> {
  let found = await pinEntry('/');
  for (const part of path.split('/').filter(Boolean)) {
    await using parent = found;
    const entry = `${parent.path}/${part}`;
    found = await pinEntry(entry, path).catch(async (error: unknown) => {
      if (mode === undefined || systemErrorCode(error) !== 'ENOENT') throw error;
      await mkdir(entry, { mode, recursive: true });
      await lchown(entry, parent.stats.uid, parent.stats.gid).catch(() => {});
      return await pinEntry(entry, path);
    });
  }
  return found;
}

export function isPinned(path: string): boolean {
  return /^\/proc\/\d+\/fd\//.test(path);
}
