/** Reads the sources of relative binds. It stops at the first limit, and stays inside the project. */
import { basename, dirname, join, relative } from 'node:path/posix';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import { type BundleEntry, parentsOf, SENT_BYTES_MAX, SENT_FILES_MAX } from '../../model/stack/bundle.ts';
import { isPlaceholder } from '../../model/volumes/databases.ts';
import { pathInside } from '../../model/volumes/directories.ts';
import { realPath, statTarget } from '../files.ts';
import type { FileStat, ProjectFiles } from '../ports.ts';
import { type BindContent, bindError, type BindReader, type BindUse } from './uses.ts';

/** For all that one reader reads. */
interface Limits {
  readonly files: number;
  readonly bytes: number;
  /** The problem of a bind that exceeds them at `path`. */
  text(path: string): string;
}

const SENT_LIMITS: Limits = {
  files: SENT_FILES_MAX,
  bytes: SENT_BYTES_MAX,
  text: (path) =>
    `is too large to send, at ${path}: the limit is ${SENT_FILES_MAX} files or ${SENT_BYTES_MAX / 2 ** 20} MiB for the project`,
};

export function bindReader(files: ProjectFiles, limits = SENT_LIMITS): BindReader {
  let sizes = new Map<string, number>();
  const tracked = new Map<string, ReadonlySet<string>>();
  let totalBytes = 0;
  const count = (use: BindUse, path: string, stats: FileStat): void => {
    const size = stats.type === 'file' ? stats.size : 0;
    totalBytes += size - (sizes.get(path) ?? 0);
    sizes.set(path, size);
    if (totalBytes > limits.bytes || sizes.size > limits.files) throw bindError(use, limits.text(path));
  };
  const read: BindReader['read'] = (use, isCovered, only) => {
    const root = realInside(files, use, files.root ?? realPath(files, use.bind.directory), use.bind.source);
    const content: BindContent = { entries: [], mountPoints: [], omitted: [] };
    const visit = (name: string): void => {
      const [path, real] = [join(use.path, name), join(root, name)];
      const stats = files.stat(real);
      if (stats === undefined) throw bindError(use, `cannot be read: ${path} has just been removed`);
      const { uid, gid } = stats.owner ?? { uid: 0, gid: 0 };
      const entry = (type: BundleEntry['type'], data = ''): BundleEntry => ({
        name,
        type,
        data,
        mode: stats.mode,
        uid,
        gid,
        isSeed: false,
      });
      if (name !== '' && isCovered(name)) {
        if (stats.type !== 'symlink')
          content.mountPoints.push(entry(stats.type === 'file' ? 'file' : 'directory'));
        return;
      }
      count(use, path, stats);
      if (stats.type === 'file') return void content.entries.push(entry('file'));
      if (stats.type === 'symlink') {
        // Under Compose, a link does not reach the rest of the project either.
        const target = relative(dirname(real), realInside(files, use, root, real)) || '.';
        return void content.entries.push(entry('symlink', Buffer.from(target).toString('latin1')));
      }
      if (stats.type !== 'directory')
        throw bindError(use, `cannot be sent: ${path} is a socket, pipe or device`);
      content.entries.push(entry('directory'));
      const children = files.list(real, limits.files).toSorted();
      if (children.length > limits.files) throw bindError(use, limits.text(path));
      for (const child of children) {
        if (child === '.git') content.omitted.push(join(name, child));
        else if (only?.has(join(name, child)) !== false) visit(join(name, child));
      }
    };
    visit('');
    // Nothing is read of a bind that turns out to be too large.
    const entries = content.entries.map((one) =>
      one.type === 'file'
        ? { ...one, data: Buffer.from(files.read(join(root, one.name))).toString('latin1') }
        : one,
    );
    return { ...content, entries };
  };
  return {
    kindOf: (use) => reading(use, () => kindOf(files, use)),
    read: (use, ...rest) => {
      const before = { sizes: new Map(sizes), totalBytes };
      try {
        return reading(use, () => read(use, ...rest));
      } catch (error) {
        // What is not sent takes no room.
        ({ sizes, totalBytes } = before);
        throw error;
      }
    },
    tracked: ({ bind }) => tracked.getOrInsertComputed(bind.source, (source) => trackedNames(files, source)),
  };
}

function trackedNames(files: ProjectFiles, directory: string): ReadonlySet<string> {
  const names = files.native?.tracked?.(directory) ?? [];
  if (names.every((name) => isPlaceholder(name) && !name.includes('/'))) return new Set();
  return new Set(names.flatMap((name) => [...parentsOf(name), name]));
}

function reading<T>(use: BindUse, work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw error instanceof SwarmdError ? error : bindError(use, `cannot be read: ${errorMessage(error)}`);
  }
}

function realInside(files: ProjectFiles, use: BindUse, root: string, path: string): string {
  const real = realPath(files, path);
  if (pathInside(root, real) === null)
    throw bindError(use, `is not sent: ${path} is a link to ${real}, outside ${root}`);
  return real;
}

function kindOf(files: ProjectFiles, use: BindUse): ReturnType<BindReader['kindOf']> {
  const { source } = use.bind;
  let existing = source;
  while (existing !== '/' && !isListed(files, existing)) existing = dirname(existing);
  const real = realInside(files, use, files.root ?? realPath(files, use.bind.directory), existing);
  if (existing !== source) return 'missing';
  if (files.stat(real)?.type !== 'directory') return 'file';
  if (!isEmpty(files, real)) return 'directory';
  return files.list(real, SENT_FILES_MAX).every(isPlaceholder) ? 'empty' : 'skeleton';
}

/** False if that cannot be told, as for the directory of a database that ran here. */
export function isEmpty(files: ProjectFiles, directory: string): boolean {
  const paths = [directory];
  try {
    for (const path of paths) {
      if (paths.length > SENT_FILES_MAX || files.stat(path)?.type !== 'directory') return false;
      paths.push(
        ...files.list(path, SENT_FILES_MAX).flatMap((name) => (isPlaceholder(name) ? [] : join(path, name))),
      );
    }
  } catch {
    return false;
  }
  return true;
}

/** True also for a link that leads nowhere. */
function isListed(files: ProjectFiles, path: string): boolean {
  const parent = dirname(path);
  return (
    statTarget(files, parent) !== undefined &&
    files.stat(join(realPath(files, parent), basename(path))) !== undefined
  );
}
