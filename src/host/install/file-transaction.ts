/**
 * Replaces a set of files so that either all change or none does.
 *
 * New content is first written and synced beside its destination, so a full or read-only disk fails before anything is
 * replaced. Each file is then renamed into place, and its predecessor is kept as a hard link until `close`.
 * Invariants: a destination is always a whole file; a symbolic link is replaced, never written through.
 */
import { createHash } from 'node:crypto';
import { createReadStream, existsSync } from 'node:fs';
import { chmod, link, lstat, mkdir, open, rename, rm, rmdir, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { errorMessage, SwarmdError, systemErrorCode } from '../../base/errors.ts';

/** The desired state of one path. */
export type FileChange =
  | { readonly kind: 'text'; readonly path: string; readonly text: string }
  | { readonly kind: 'executable'; readonly path: string; readonly source: string }
  | { readonly kind: 'remove'; readonly path: string };

type FileWrite = Exclude<FileChange, { readonly kind: 'remove' }>;

const MODES = { text: 0o644, executable: 0o755 } as const;

export class FileTransaction {
  readonly #changes: readonly FileChange[];
  readonly #createdDirectories: string[] = [];
  /** Paths that were changed, and whether each existed before. */
  readonly #applied = new Map<string, boolean>();

  constructor(changes: readonly FileChange[]) {
    this.#changes = changes;
  }

  /** Whether `apply` changed `path`; it skips files that are already right. */
  changed(path: string): boolean {
    return this.#applied.has(path);
  }

  /** After a failure, call `rollBack`. */
  async apply(signal: AbortSignal): Promise<void> {
    const pending: FileChange[] = [];
    for (const change of this.#changes) {
      signal.throwIfAborted();
      await onPath(change.path, async () => {
        await removeLeftovers(change.path);
        if (change.kind !== 'remove') {
          if (await isCurrent(change)) return;
          await this.#stage(change);
        }
        pending.push(change);
      });
    }
    for (const change of pending) await onPath(change.path, () => this.#replace(change));
  }

  /** Restores every path and removes the directories that were created. */
  async rollBack(): Promise<void> {
    for (const [path, existed] of [...this.#applied].reverse()) {
      await onPath(path, () => (existed ? rename(sibling(path, 'old'), path) : rm(path, { force: true })));
    }
    await this.close();
    // Fails, harmlessly, if another program has put a file there.
    for (const directory of this.#createdDirectories.toReversed()) await rmdir(directory).catch(() => {});
  }

  /** Removes the previous files; `rollBack` is no longer possible. */
  async close(): Promise<void> {
    // What cannot be removed now is removed by the next transaction.
    for (const { path } of this.#changes) await removeLeftovers(path).catch(() => {});
  }

  async #stage(change: FileWrite): Promise<void> {
    await this.#createDirectory(dirname(change.path));
    const file = await open(sibling(change.path, 'new'), 'wx', 0o600);
    try {
      await writeFile(file, change.kind === 'text' ? change.text : readChunks(change.source));
      await file.chmod(MODES[change.kind]);
      await file.sync();
    } finally {
      await file.close();
    }
  }

  async #createDirectory(path: string): Promise<void> {
    if (existsSync(path)) return;
    await this.#createDirectory(dirname(path));
    await mkdir(path);
    this.#createdDirectories.push(path);
    // Root's umask may be stricter, and every user reads these files.
    await chmod(path, 0o755);
  }

  async #replace({ kind, path }: FileChange): Promise<void> {
    const existed = (await lstat(path).catch(() => null)) !== null;
    if (existed) await link(path, sibling(path, 'old'));
    await (kind === 'remove' ? rm(path, { force: true }) : rename(sibling(path, 'new'), path));
    this.#applied.set(path, existed);
  }
}

/** Removes what a transaction that was killed left beside `path`. */
export async function removeLeftovers(path: string): Promise<void> {
  for (const role of ['new', 'old'] as const) await rm(sibling(path, role), { force: true });
}

/** Hidden, so that neither systemd nor a shell loads it. */
function sibling(path: string, role: 'new' | 'old'): string {
  return join(dirname(path), `.${basename(path)}.${role}`);
}

async function isCurrent(change: FileWrite): Promise<boolean> {
  const found = await lstat(change.path).catch(() => null);
  if (found?.isDirectory() === true) throw new Error('it is a directory');
  if (found?.isFile() !== true || found.uid !== 0 || (found.mode & 0o7777) !== MODES[change.kind])
    return false;
  const desired = change.kind === 'text' ? [change.text] : readChunks(change.source);
  return (await digest(desired)) === (await digest(readChunks(change.path)));
}

function readChunks(path: string): AsyncIterable<Buffer> {
  return createReadStream(path, { highWaterMark: 2 ** 20 });
}

async function digest(chunks: AsyncIterable<Buffer> | Iterable<string>): Promise<string> {
  const sum = createHash('sha256');
  for await (const chunk of chunks) sum.update(chunk);
  return sum.digest('hex');
}

const REASONS: Readonly<Record<string, string>> = {
  ENOSPC: 'the disk is full; free some space and retry',
  EDQUOT: 'the disk quota is exceeded; free some space and retry',
  EROFS: 'the file system is read-only; remount it read-write and retry',
};

/** Runs `work` and turns a failure into an error that names `path`. */
export async function onPath(path: string, work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (cause) {
    const reason = REASONS[systemErrorCode(cause) ?? ''] ?? errorMessage(cause);
    throw new SwarmdError('FAILED_PRECONDITION', `cannot change ${path}: ${reason}`, { cause });
  }
}
