/**
 * Lets git convert files as `.gitattributes` asks, with at most two processes for any number of files.
 *
 * git ignores committed attributes in a bare repository, and an index would expand every tree of the commit. So
 * `check-attr` gets a work tree that has only the `.gitattributes` of the directories that are read. `cat-file` cannot
 * be given every path, so it gets another work tree, with a numbered directory for each combination of attributes.
 * Invariant: `filter` never reaches `cat-file`, and neither work tree has a link.
 */
import { hash, randomUUID } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path/posix';
import { SwarmdError, systemErrorCode } from '../../../../base/errors.ts';
import type { BlockingPipe, Received } from '../loader/blocking-pipe.ts';

export const ATTRIBUTES_FILE = '.gitattributes';

export interface AttributesFile {
  /** From the repository's root. */
  readonly directory: string;
  readonly id: string;
}

export interface StoredFile {
  /** From the repository's root. */
  readonly path: string;
  readonly id: string;
  /** Of the directories above it. */
  readonly attributes: readonly AttributesFile[];
}

interface Ports {
  size(id: string): number;
  read(id: string): Buffer;
  start(command: string, workTree: string): BlockingPipe;
}

/** `crlf` is the former name of `text`. */
const NAMES = ['text', 'crlf', 'eol', 'ident', 'working-tree-encoding'];
/** On Linux, `text` and `eol=lf` change a file only when it is committed. */
const CONVERTS = /\s(?:eol=crlf|ident|working-tree-encoding)\b/;
/** A line that can affect a conversion, also one that another file asks for. `binary` includes `-text`. */
const RELEVANT = new RegExp(`[\\s"][-!]?(?:binary|${NAMES.join('|')})\\b`);
const ATTRIBUTES_BYTES_MAX = 64 * 2 ** 20;
const BLOCK_BYTES = 4096;
const CACHED_BYTES_MAX = 64 * 2 ** 20;

/** Creates its work trees in the working directory, once a file may need conversion. */
export class GitAttributes {
  readonly #git: Ports;
  readonly #pathsTree: string;
  readonly #conversionsTree: string;
  readonly #convertsById = new Map<string, boolean>();
  readonly #versionsById = new Map<string, string | null>();
  readonly #conversionsByPath = new Map<string, string>();
  readonly #numbersByConversion = new Map<string, number>();
  readonly #written = new Set<string>();
  readonly #cached = new Map<string, Received>();
  #writtenBytes = 0;
  #cachedBytes = 0;
  #checkAttr: BlockingPipe | undefined;
  #catFile: BlockingPipe | undefined;

  /** @param suffix keeps its work trees apart from those of other submodules. */
  constructor(git: Ports, suffix = '') {
    this.#git = git;
    this.#pathsTree = `attribute-paths${suffix}`;
    this.#conversionsTree = `attribute-conversions${suffix}`;
  }

  /** The file as a clone has it. Undefined if it needs no conversion, or is too large before it. */
  convert(file: StoredFile, bytesMax: number): Received | undefined {
    this.lookUp([file.path], file.attributes);
    const conversion = this.#conversionsByPath.get(file.path) ?? '';
    if (conversion.split(' ').includes('working-tree-encoding'))
      throw new SwarmdError(
        'COMPOSE',
        `${ATTRIBUTES_FILE} names no encoding for ${file.path}; example: working-tree-encoding=UTF-16`,
      );
    if (!CONVERTS.test(conversion) || this.#git.size(file.id) > bytesMax) return undefined;
    const number = this.#numbersByConversion.getOrInsert(conversion, this.#numbersByConversion.size);
    this.#write(this.#conversionsTree, String(number), () => Buffer.from(conversion));
    const request = `${file.id} ${number}/file`;
    return this.#cached.get(request) ?? this.#request(request, bytesMax);
  }

  /** Asks for the attributes of files of one directory together, which saves a round trip for each. */
  lookUp(paths: readonly string[], attributes: readonly AttributesFile[]): void {
    if (!attributes.some(({ id }) => this.#converts(id))) return;
    for (const { directory, id } of attributes) this.#write(this.#pathsTree, directory, () => this.#read(id));
    const git = (this.#checkAttr ??= this.#git.start(
      `check-attr --stdin ${NAMES.join(' ')}`,
      this.#pathsTree,
    ));
    const unknown = paths.filter((path) => !this.#conversionsByPath.has(path));
    const lineBytes = unknown.reduce((most, path) => Math.max(most, Buffer.byteLength(quoted(path)) + 1), 1);
    // A batch fits into the smallest pipe, so sending it never waits for git, which may wait for its reader.
    const count = Math.max(1, Math.floor(BLOCK_BYTES / lineBytes));
    for (let start = 0; start < unknown.length; start += count) {
      const batch = unknown.slice(start, start + count);
      git.send(batch.map(quoted));
      for (const path of batch) this.#conversionsByPath.set(path, receiveConversion(git));
    }
  }

  /** Changes with the lines of these files that can affect a conversion, but not with `linguist-vendored`. */
  versionOf(attributes: readonly AttributesFile[]): readonly AttributesFile[] {
    const versions = attributes.map(({ id }) =>
      this.#versionsById.getOrInsertComputed(id, () => relevantDigest(this.#read(id).toString('latin1'))),
    );
    if (versions.includes(null)) return attributes;
    return attributes.flatMap(({ directory }, i) => (versions[i] ? { directory, id: versions[i] } : []));
  }

  #request(request: string, bytesMax: number): Received {
    this.#catFile ??= this.#git.start('cat-file --batch --filters', this.#conversionsTree);
    // The header has the size before conversion, so the response to an unknown name marks the end.
    const unknown = randomUUID();
    this.#catFile.send([request, unknown]);
    this.#catFile.line();
    const response = this.#catFile.until(`\n${unknown} missing\n`, bytesMax);
    if (this.#cachedBytes > CACHED_BYTES_MAX) {
      this.#cached.clear();
      this.#cachedBytes = 0;
    }
    this.#cached.set(request, response);
    this.#cachedBytes += response.content?.length ?? 0;
    return response;
  }

  #converts(id: string): boolean {
    return this.#convertsById.getOrInsertComputed(id, () => CONVERTS.test(this.#read(id).toString('latin1')));
  }

  #read(id: string): Buffer {
    requireWithinLimit(this.#git.size(id));
    return this.#git.read(id);
  }

  #write(workTree: string, directory: string, read: () => Buffer): void {
    const path = join(workTree, directory);
    if (this.#written.has(path)) return;
    // git skips a BOM at the start of a file on disk, but not in the commit that it clones.
    const content = Buffer.concat([Buffer.from('\n'), read()]);
    this.#writtenBytes += content.length + BLOCK_BYTES * path.split('/').length;
    requireWithinLimit(this.#writtenBytes);
    try {
      mkdirSync(path, { recursive: true });
      writeFileSync(join(path, ATTRIBUTES_FILE), content);
    } catch (error) {
      if (systemErrorCode(error) !== 'ENAMETOOLONG') throw error;
      throw new SwarmdError('RESOURCE_EXHAUSTED', `a path is too long: ${directory.slice(0, 100)}...`);
    }
    this.#written.add(path);
  }
}

/** '' if no line is relevant. Null if the text defines a macro, which can make any line of any file relevant. */
function relevantDigest(text: string): string | null {
  if (text.includes('[attr]')) return null;
  const lines = text.split('\n').filter((line) => RELEVANT.test(line));
  return lines.length === 0 ? '' : hash('sha256', lines.join('\n'));
}

function requireWithinLimit(bytes: number): void {
  if (bytes > ATTRIBUTES_BYTES_MAX)
    throw new SwarmdError(
      'RESOURCE_EXHAUSTED',
      `the ${ATTRIBUTES_FILE} files take more than ${ATTRIBUTES_BYTES_MAX / 2 ** 20} MiB`,
    );
}

function quoted(path: string): string {
  return `"${path.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"`;
}

/** The next response of `check-attr`, as a line that applies to every file: `* text=auto eol=crlf`. */
function receiveConversion(git: BlockingPipe): string {
  const words = NAMES.flatMap((name) => {
    const value = git.line().split(' ').at(-1);
    if (value === 'unspecified') return [];
    if (value === 'unset') return `-${name}`;
    return value === 'set' ? name : `${name}=${value}`;
  });
  return ['*', ...words].join(' ');
}
