/**
 * The files of a commit as a clone on Linux has them, read from git's objects as they are needed.
 * Invariant: paths and links are only looked up in these objects, so none leads to a file of the host.
 */
import { isUtf8 } from 'node:buffer';
import { basename, dirname, join } from 'node:path/posix';
import { errorMessage, SwarmdError, systemErrorCode } from '../../../../base/errors.ts';
import { ok, refuse, type Result } from '../../../../base/result.ts';
import type { SourceValues, ValueFile } from '../../../../model/follow/values.ts';
import { pathInside } from '../../../../model/volumes/directories.ts';
import { followLinks } from '../../../../projects/files.ts';
import type { FileStat, ProjectFiles } from '../../../../projects/ports.ts';
import { type MissingFile, noSuchFile } from '../../../../stacks/compose/compose-error.ts';
import type { Received } from '../loader/blocking-pipe.ts';
import { ATTRIBUTES_FILE, type AttributesFile, type GitAttributes } from './git-attributes.ts';
import type { GitObjects, GitRoot } from './git-objects.ts';

const VIRTUAL = '/.followed';
/**
 * Where the loader sees the repository's root. No such directory is ever opened. It lies deep, so that a relative path
 * with `..` is still recognized, and not taken for a path of the nodes.
 */
export const ROOT = `${VIRTUAL.repeat(8)}/repository`;

/** Whether the loader made this path from a relative one. */
export function isVirtualPath(path: string): boolean {
  return pathInside(VIRTUAL, path) !== null;
}

/** Of a file that the loader parses, or that becomes a secret or a config. */
export const FILE_BYTES_MAX = 4 * 2 ** 20;
/** Of any file, such as one in a build context. */
const OBJECT_BYTES_MAX = 512 * 2 ** 20;
/** In all directories that are opened. A small commit can name one tree a billion times. */
export const ENTRIES_MAX = 500_000;
/** As in Linux. */
const PATH_LENGTH_MAX = 4096;
const LFS_POINTER = /^version https:\/\/git-lfs\.github\.com\/spec\/v1\r?\n(?:oid |ext-)/;
const OUTSIDE = 'the path leads out of the repository; a followed stack can read only its own files';

interface Entry {
  /** `invalid`: git would not check it out. `misnamed`: its name is not UTF-8. */
  readonly type: 'file' | 'directory' | 'symlink' | 'submodule' | 'invalid' | 'misnamed';
  readonly mode: number;
  /** Absent if the commit does not have it. */
  readonly id?: string;
  readonly value?: ValueFile;
}

/** The attributes that apply in a directory. */
interface Scope {
  /** The root of the repository or submodule that has the directory. */
  readonly root: string;
  readonly attributes: GitAttributes | undefined;
  /** The committed `.gitattributes` from that root down to the directory. */
  readonly files: readonly AttributesFile[];
}

const DIRECTORY: Entry = { type: 'directory', mode: 0o755 };
const TYPES: Readonly<Record<number, Entry['type']>> = {
  0o04: 'directory',
  0o10: 'file',
  0o12: 'symlink',
  0o16: 'submodule',
};

/** Its methods throw COMPOSE for what was not fetched, and RESOURCE_EXHAUSTED at a limit. */
export class CommitFiles implements ProjectFiles {
  readonly root = ROOT;
  readonly #objects: GitObjects;
  readonly #directories = new Map<string, Map<string, Entry>>();
  /** Of each open directory. */
  readonly #scopes = new Map<string, Scope>();
  readonly #values = new Map<string, ValueFile>();
  readonly #entriesMax: number;
  #entryCount = 0;

  /** @param values files that are not in git. They replace those of the commit. */
  constructor(objects: GitObjects, values: SourceValues['files'] = {}, entriesMax = ENTRIES_MAX) {
    this.#entriesMax = entriesMax;
    this.#objects = objects;
    for (const [name, value] of Object.entries(values)) {
      const parent = this.realPath(dirname(join(ROOT, name)));
      if (!parent.ok) throw new SwarmdError('COMPOSE', `the stack's file ${name}: ${parent.reason}`);
      const path = join(parent.value, basename(name));
      this.#add(path, { type: 'file', mode: value.mode, value });
      this.#values.set(path, value);
    }
  }

  stat(path: string): FileStat | undefined {
    const entry = this.#entry(path);
    if (entry === undefined) return undefined;
    const { type, mode, id = '', value } = entry;
    if (type === 'invalid') throw invalidEntry(path);
    // A submodule is fetched, and a misnamed file is an error, only once it is read: `.dockerignore` may exclude it.
    if (type === 'directory' || type === 'submodule') return { type: 'directory', mode, size: 0 };
    if (type === 'misnamed') return { type: 'file', mode, size: 0 };
    if (type === 'symlink') return { type, mode, size: this.#objects.size(id) };
    if (value === undefined)
      return { type, mode, size: this.#converted(path, id)?.size ?? this.#objects.size(id) };
    const { data, uid, gid = 0 } = value;
    return {
      type,
      mode,
      size: Buffer.byteLength(data, 'base64'),
      ...(uid !== undefined && { owner: { uid, gid } }),
    };
  }

  list(path: string): string[] {
    if (pathInside(ROOT, path) === null) throw new SwarmdError('COMPOSE', OUTSIDE);
    const children = [...(this.#children(path) ?? [])];
    const names = children.map(([name, { type }]) => {
      if (type === 'invalid') throw invalidEntry(`${path}/${name}`);
      return name;
    });
    this.#objects.prefetch?.(
      children.flatMap(([, { type, id }]) => (type === 'submodule' ? [] : (id ?? []))),
    );
    const { root, attributes, files } = this.#scopeOf(path);
    attributes?.lookUp(
      names.map((name) => `${path}/${name}`.slice(root.length + 1)),
      files,
    );
    return names;
  }

  read(path: string): Buffer {
    const { type, id = '', value } = this.#entry(path) ?? {};
    if (type === 'misnamed')
      throw new SwarmdError(
        'COMPOSE',
        `the name of ${shown(path)} is not UTF-8; rename it, or leave it out of binds and builds`,
      );
    if (type !== 'file') throw new SwarmdError('COMPOSE', `no such file: ${shown(path)}`);
    if (value !== undefined) return Buffer.from(value.data, 'base64');
    const stored = this.#object(path, id, OBJECT_BYTES_MAX);
    if (LFS_POINTER.test(stored.toString('latin1', 0, 64)))
      throw new SwarmdError(
        'COMPOSE',
        `${shown(path)} is kept in Git LFS, which is not fetched; commit it as a regular file`,
      );
    const { content = stored } = this.#converted(path, id) ?? {};
    if (content === null) throw tooLarge(`${shown(path)} is larger than ${OBJECT_BYTES_MAX} bytes`);
    return content;
  }

  readlink(path: string): string {
    const target = this.#object(path, this.#entry(path)?.id ?? '', PATH_LENGTH_MAX);
    if (target.length === 0 || target.includes(0)) throw invalidEntry(path);
    return target.toString('utf8');
  }

  /** For the loader. It follows links. What it throws must not pass for the absence of an optional file. */
  readFile(path: string): Result<Uint8Array> | MissingFile {
    const real = this.realPath(path);
    if (!real.ok) return real;
    const stat = this.stat(real.value);
    if (stat === undefined) return noSuchFile(path, shown(path));
    if (stat.type !== 'file') return refuse(`${shown(path)} is a directory, not a file`);
    if (stat.size > FILE_BYTES_MAX)
      return refuse(`${shown(path)} is larger than ${FILE_BYTES_MAX / 2 ** 20} MiB`);
    return ok(this.read(real.value));
  }

  /** git records only whether a file is executable. A path through a symbolic link has no mode. */
  readMode(path: string): number | undefined {
    const entry = this.#entry(path);
    return entry?.type === 'file' ? entry.mode : undefined;
  }

  /** The path without links, which need not exist. It refuses one that leaves the repository. */
  realPath(path: string): Result<string> {
    if (pathInside(ROOT, join(path)) === null) return refuse(OUTSIDE);
    try {
      return ok(followLinks(this, join(path), { mustExist: false }));
    } catch (error) {
      if (['ENOENT', 'ELOOP'].includes(systemErrorCode(error) ?? ''))
        return refuse(shown(errorMessage(error)));
      throw error;
    }
  }

  /** Changes whenever a file at or below the path does. It reads only the attributes above the path. */
  versionOf(path: string): unknown {
    const real = this.realPath(path);
    if (!real.ok) return real.reason;
    const values = [...this.#values].filter(([one]) => pathInside(real.value, one) !== null);
    const entry = this.#entry(real.value) ?? null;
    const { attributes, files } = this.#scopeOf(dirname(real.value));
    return [entry, Object.fromEntries(values), ...(attributes?.versionOf(files) ?? [])];
  }

  #scopeOf(directory: string): Scope {
    return this.#scopes.get(directory) ?? { root: ROOT, attributes: this.#objects.attributes, files: [] };
  }

  #converted(path: string, id: string): Received | undefined {
    const { root, attributes, files } = this.#scopeOf(dirname(path));
    return attributes?.convert(
      { path: path.slice(root.length + 1), id, attributes: files },
      OBJECT_BYTES_MAX,
    );
  }

  #entry(path: string): Entry | undefined {
    if (path === ROOT) return { ...DIRECTORY, id: this.#objects.tree };
    if (pathInside(ROOT, path) === null) return pathInside(path, ROOT) !== null ? DIRECTORY : undefined;
    if (path.length > PATH_LENGTH_MAX) throw tooLarge(`a path is too long: ${shown(path).slice(0, 100)}...`);
    return this.#children(dirname(path))?.get(basename(path));
  }

  /** Undefined if the path is not a directory. */
  #children(path: string): Map<string, Entry> | undefined {
    const known = this.#directories.get(path);
    if (known !== undefined) return known;
    const { type, id } = this.#entry(path) ?? {};
    if (type !== 'directory' && type !== 'submodule') return undefined;
    const submodule = type === 'submodule' ? this.#submodule(path, id ?? '') : null;
    const tree = (submodule === null ? id : submodule.tree) ?? null;
    const children = tree === null ? new Map<string, Entry>() : this.#tree(path, tree);
    this.#directories.set(path, children);
    const above =
      submodule === null
        ? this.#scopeOf(dirname(path))
        : { root: path, attributes: submodule.attributes, files: [] };
    const own = children.get(ATTRIBUTES_FILE);
    const added =
      own?.type === 'file' ? [{ directory: path.slice(above.root.length + 1), id: own.id ?? '' }] : [];
    this.#scopes.set(path, added.length === 0 ? above : { ...above, files: [...above.files, ...added] });
    return children;
  }

  #submodule(path: string, commit: string): GitRoot {
    const root = this.#objects.submodule?.(path.slice(ROOT.length + 1), commit);
    if (root !== undefined) return root;
    throw new SwarmdError('COMPOSE', `${shown(path)} is a submodule, which is not fetched`);
  }

  /** An entry of a tree object is an octal mode, a space, a name, a zero byte and a binary id. */
  #tree(path: string, id: string): Map<string, Entry> {
    const tree = this.#object(path, id, OBJECT_BYTES_MAX);
    const entries = new Map<string, Entry>();
    for (let start = 0; start < tree.length;) {
      if (++this.#entryCount > this.#entriesMax)
        throw tooLarge(`the directories that the stack reads have more than ${this.#entriesMax} files`);
      const [space, zero] = [tree.indexOf(' ', start), tree.indexOf(0, start)];
      if (space < 0 || zero < space) throw invalidEntry(path);
      const mode = Number.parseInt(tree.toString('latin1', start, space), 8);
      const bytes = tree.subarray(space + 1, zero);
      const name = bytes.toString('utf8');
      const isValid = !/^(?:\.{0,2}|\.git)$|\//i.test(name) && !(isUtf8(bytes) && entries.has(name));
      const kind = isUtf8(bytes) ? TYPES[mode >> 12] : 'misnamed';
      const type = (isValid ? kind : undefined) ?? 'invalid';
      start = zero + 1 + id.length / 2;
      entries.set(name, { type, mode: checkoutMode(type, mode), id: tree.toString('hex', zero + 1, start) });
    }
    return entries;
  }

  #object(path: string, id: string, bytesMax: number): Buffer {
    if (this.#objects.size(id) > bytesMax) throw tooLarge(`${shown(path)} is larger than ${bytesMax} bytes`);
    return this.#objects.read(id);
  }

  #add(path: string, entry: Entry): void {
    const parent = dirname(path);
    if (this.#children(parent) === undefined) this.#add(parent, DIRECTORY);
    this.#children(parent)?.set(basename(path), entry);
  }
}

/** With the usual umask of 022. */
function checkoutMode(type: Entry['type'], mode: number): number {
  if (type === 'symlink') return 0o777;
  return type === 'file' && (mode & 0o100) === 0 ? 0o644 : 0o755;
}

/** The text with paths from the repository's root. */
export function shown(text: string): string {
  return text
    .replaceAll(`${ROOT}/`, '')
    .replaceAll(ROOT, '.')
    .replace(/(?:\/\.followed){1,8}/g, (above) => '/..'.repeat(9 - above.length / VIRTUAL.length).slice(1));
}

function invalidEntry(path: string): SwarmdError {
  return new SwarmdError('COMPOSE', `the commit has an invalid name or link: ${JSON.stringify(shown(path))}`);
}

function tooLarge(message: string): SwarmdError {
  return new SwarmdError('RESOURCE_EXHAUSTED', message);
}
