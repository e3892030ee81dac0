/** Groups the secrets and configs that share a directory, so that one read-only mount hides what the image has there. */
import { statSync } from 'node:fs';
import { resolve } from 'node:path/posix';
import type { Mount } from '../../../../model/spec.ts';
import { type ArchiveFile, isExecutable } from '../files.ts';

const EMPTY = { uid: 0, gid: 0, content: new Uint8Array() };

/**
 * The directories, then the files that are mounted by themselves. An executable is one of those, because it may need
 * another file system. A directory has a mount point for everything inside it, which the engine could not create.
 */
export function withDirectories(
  files: readonly ArchiveFile[],
  mounts: readonly Mount[],
  livePaths: readonly string[] = [],
): readonly ArchiveFile[] {
  const paths = new Set([...files.flatMap(({ directory }) => directory ?? []), ...livePaths]);
  if (paths.size === 0) return files;
  const isLive = ({ directory = '', isFixed }: ArchiveFile): boolean =>
    livePaths.includes(directory) && isFixed !== true;
  const single = files.filter(
    (file) =>
      file.directory === undefined ||
      isExecutable(file) ||
      (livePaths.includes(file.directory) && !isLive(file)),
  );
  const nested = [
    ...single.map(({ path }) => ({ ...EMPTY, path, mode: 0o444 })),
    ...Array.from(paths, (path) => emptyDirectory(path)),
    ...mounts.map((mount) => {
      const path = resolve('/', mount.target);
      return isFileBind(mount) ? { ...EMPTY, path, mode: 0o444 } : emptyDirectory(path);
    }),
  ];
  const directories = Array.from(paths, (path) => {
    const own = files.filter(({ directory }) => directory === path);
    const inside = nested.filter((one) => one.path.startsWith(`${path}/`));
    const entries = new Map([...own, ...inside].map((one) => [one.path, one]));
    const covered = [...mounts.map(({ target }) => resolve('/', target)), ...paths];
    const isHidden = (file: ArchiveFile): boolean =>
      covered.some((one) => one.startsWith(`${path}/`) && `${file.path}/`.startsWith(`${one}/`));
    const live = livePaths.includes(path) && { live: own.filter((file) => isLive(file) && !isHidden(file)) };
    return { ...emptyDirectory(path), entries: [...entries.values()], ...live };
  });
  return [...directories, ...single];
}

function emptyDirectory(path: string): ArchiveFile {
  return { ...EMPTY, path, mode: 0o755, entries: [] };
}

function isFileBind({ type, source = '' }: Mount): boolean {
  try {
    return type === 'bind' && !statSync(source).isDirectory();
  } catch {
    return false;
  }
}
