/**
 * The worker's state on disk, which lets it resume before it reaches a manager: its tasks with their last status, the
 * known managers and the routing state. Secrets and configs are never stored.
 *
 * Files in `<dataDir>/worker/`: tasks/<id>.json, managers.json, routing.json and routing.journal.
 *
 * Invariants:
 * - Files are replaced atomically (temporary file, fsync, rename), and writes to one file are coalesced.
 * - Only the journal is appended to (core/routing-journal.ts), and never after a write that may be incomplete.
 * - A corrupt file is renamed to `.corrupt` and logged.
 * - A file with a newer format is left untouched, and loading fails.
 */
import { randomUUID } from 'node:crypto';
import { mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { writeFileAtomically } from '../base/durable-files.ts';
import { errorMessage, SwarmdError, systemErrorCode } from '../base/errors.ts';
import { isObject } from '../base/is-object.ts';
import type { Logger } from '../base/log.ts';
import { isNewerDataError, rejectNewerFormat } from '../base/stored-format.ts';
import { isId, type TaskId } from '../model/ids.ts';
import type { ManagerPeer } from '../model/session/messages.ts';
import { isTaskState } from '../model/task-state.ts';
import { fillReserve } from '../system/disk-reserve.ts';
import type { StoredTask } from './core/local-task.ts';
import { journalLine, replayed, snapshotOf, type StoredRouting } from './core/routing-journal.ts';
import type { RoutingState } from './types.ts';

export interface StoredWorker {
  readonly tasks: readonly StoredTask[];
  readonly managers: readonly ManagerPeer[];
  readonly routing: StoredRouting;
}

/** Format of every JSON file of a worker. A file that is a bare list has the first format. */
export const WORKER_FORMAT = 1;

/** Serializes a worker file with its format version. */
export function encodeWorkerFile(content: object): string {
  return JSON.stringify({ format: WORKER_FORMAT, ...content });
}

/** Parses a worker file. Throws a SyntaxError, or FAILED_PRECONDITION for a newer format. */
export function decodeWorkerFile(path: string, text: string): unknown {
  const document: unknown = JSON.parse(text);
  rejectNewerFormat(path, document, WORKER_FORMAT);
  if (!isObject(document)) return document;
  const { format: _format, ...content } = document;
  return content;
}

/** Paths of the JSON files in the store of a data directory. */
export async function workerFiles(dataDir: string): Promise<string[]> {
  const directory = join(dataDir, 'worker');
  const names = await readdir(directory, { recursive: true }).catch(() => []);
  return names.filter((name) => name.endsWith('.json')).map((name) => join(directory, name));
}

/** The managers stored in a data directory; empty if the file cannot be read. Read-only. */
export async function readManagers(dataDir: string): Promise<readonly ManagerPeer[]> {
  const managers = await readFile(join(dataDir, 'worker', 'managers.json'), 'utf8')
    .then((text): unknown => JSON.parse(text))
    .catch(() => null);
  return isManagerList(managers) ? managers : [];
}

/** The journal is merged into the snapshot once it is longer than both that and this, in characters. */
const JOURNAL_LENGTH_MIN = 65_536;

/** The routing state that is on disk. */
interface Journal {
  readonly snapshot: string;
  readonly routing: RoutingState;
  readonly length: number;
  readonly lengthMax: number;
}

export class WorkerStore {
  readonly #directory: string;
  readonly #log: Logger;
  /** The pending write of each path. */
  readonly #pending = new Map<string, (path: string) => Promise<void>>();
  /** Null until this process has written a snapshot, and after a write has failed. */
  #journal: Journal | null = null;
  #writing: Promise<void> | null = null;
  #isFailing = false;

  constructor(dataDir: string, log: Logger) {
    this.#directory = join(dataDir, 'worker');
    this.#log = log;
  }

  /** Reads all state, and creates the directory if necessary. */
  async load(): Promise<StoredWorker> {
    const tasks = join(this.#directory, 'tasks');
    await mkdir(tasks, { recursive: true, mode: 0o700 });
    const found: StoredTask[] = [];
    for (const name of await readdir(tasks)) {
      const id = name.endsWith('.json') ? name.slice(0, -5) : '';
      if (!isId(id)) continue;
      const record = await this.#read(join(tasks, name), isStoredTask);
      if (record !== null) found.push(record);
    }
    const managers = await this.#read(join(this.#directory, 'managers.json'), isManagerList);
    return {
      tasks: found,
      managers: managers ?? [],
      routing: await this.#readRouting(),
    };
  }

  putTask(record: StoredTask): void {
    this.#write(join('tasks', `${record.task.id}.json`), (path) =>
      writeFileAtomically(path, encodeWorkerFile(record)),
    );
  }

  removeTask(id: TaskId): void {
    this.#write(join('tasks', `${id}.json`), (path) => rm(path, { force: true }));
  }

  putManagers(managers: readonly ManagerPeer[]): void {
    this.#write('managers.json', (path) => writeFileAtomically(path, JSON.stringify(managers)));
  }

  /** Stores the difference from the last state. With `isLast` it leaves no journal, which older versions do not read. */
  putRouting(routing: RoutingState, isLast = false): void {
    this.#write('routing.json', (path) => this.#writeRouting(path, routing, isLast));
  }

  /** Repeats the writes that have failed, and refills the node's reserve of disk space. Call it periodically. */
  async maintain(): Promise<void> {
    if (this.#pending.size > 0) this.#startWriting();
    await fillReserve(dirname(this.#directory));
  }

  /** Resolves once all pending writes are on disk, or their failure is logged. */
  async flush(): Promise<void> {
    while (this.#writing !== null) await this.#writing;
  }

  /** Deletes all state, when the node leaves its cluster. */
  async clear(): Promise<void> {
    this.#pending.clear();
    await this.flush();
    this.#journal = null;
    await rm(this.#directory, { recursive: true, force: true });
  }

  get #journalPath(): string {
    return join(this.#directory, 'routing.journal');
  }

  async #readRouting(): Promise<StoredRouting> {
    const stored = await this.#read(join(this.#directory, 'routing.json'), isStoredRouting);
    if (stored === null) return { networks: [], services: [], endpoints: [] };
    const { snapshot, ...routing } = stored;
    return replayed(routing, snapshot, (await readText(this.#journalPath)) ?? '');
  }

  async #writeRouting(path: string, routing: RoutingState, isLast: boolean): Promise<void> {
    const journal = this.#journal;
    this.#journal = null;
    if (journal !== null) {
      const line = journalLine(journal.snapshot, journal.routing, routing);
      const length = journal.length + line.length;
      if (length <= (isLast ? 0 : journal.lengthMax)) {
        if (line !== '') await writeFile(this.#journalPath, line, { flag: 'a', mode: 0o600, flush: true });
        this.#journal = { ...journal, routing, length };
        return;
      }
    }
    const snapshot = randomUUID();
    const text = encodeWorkerFile({ snapshot, ...snapshotOf(routing) });
    await writeFileAtomically(path, text);
    await rm(this.#journalPath, { force: true });
    this.#journal = { snapshot, routing, length: 0, lengthMax: Math.max(text.length, JOURNAL_LENGTH_MIN) };
  }

  #write(name: string, write: (path: string) => Promise<void>): void {
    this.#pending.set(join(this.#directory, name), write);
    this.#startWriting();
  }

  #startWriting(): void {
    this.#writing ??= this.#drain().finally(() => {
      this.#writing = null;
    });
  }

  async #drain(): Promise<void> {
    // Wait a microtask, so that synchronous changes to one file are coalesced.
    await Promise.resolve();
    const failed = new Set<unknown>();
    // The iteration includes writes that are added meanwhile. One that fails must not hold up a removal, which makes room.
    for (const [path, write] of this.#pending) {
      if (failed.has(write)) continue;
      this.#pending.delete(path);
      try {
        await write(path);
      } catch (error) {
        failed.add(write);
        if (!this.#pending.has(path)) this.#pending.set(path, write);
        if (!this.#isFailing)
          this.#log.error('worker state could not be written', { path, error: errorMessage(error) });
        this.#isFailing = true;
      }
    }
    if (!this.#isFailing || this.#pending.size > 0) return;
    this.#isFailing = false;
    this.#log.info('worker state is written again');
  }

  async #read<T>(path: string, accepts: (value: unknown) => value is T): Promise<T | null> {
    const text = await readText(path);
    if (text === null) return null;
    try {
      const value = decodeWorkerFile(path, text);
      if (accepts(value)) return value;
    } catch (error) {
      if (isNewerDataError(error)) throw error;
      // Invalid JSON is handled below, like JSON of the wrong shape.
    }
    this.#log.error('worker state file is damaged and was set aside', { path, as: `${path}.corrupt` });
    await rename(path, `${path}.corrupt`);
    return null;
  }
}

/** Null if the file does not exist. */
async function readText(path: string): Promise<string | null> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    if (systemErrorCode(error) === 'ENOENT') return null;
    throw new SwarmdError('UNAVAILABLE', `cannot read ${path}: ${errorMessage(error)}`, { cause: error });
  }
}

function isStoredTask(value: unknown): value is StoredTask {
  if (!isObject(value) || !isObject(value['task']) || !isObject(value['status'])) return false;
  const { task, status } = value as { task: Record<string, unknown>; status: Record<string, unknown> };
  return (
    typeof task['id'] === 'string' &&
    isId(task['id']) &&
    isObject(task['spec']) &&
    isTaskState(status['state'])
  );
}

function isManagerList(value: unknown): value is ManagerPeer[] {
  return (
    Array.isArray(value) &&
    value.every(
      (peer) => isObject(peer) && typeof peer['address'] === 'string' && typeof peer['nodeId'] === 'string',
    )
  );
}

function isStoredRouting(value: unknown): value is StoredRouting & { readonly snapshot?: unknown } {
  return (
    isObject(value) &&
    ['networks', 'services', 'endpoints'].every((key) => {
      const list = value[key];
      return Array.isArray(list) && list.every((item) => isObject(item));
    })
  );
}
