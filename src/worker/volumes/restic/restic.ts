/**
 * The commands of restic that swarmd uses. Deriving a target's key takes each half a second, so a command is tried first,
 * and a repository is created or unlocked only if that fails.
 * Invariants: every snapshot holds one directory, `/data`; commands that only read take no lock, so neither a full
 * target nor a stale lock prevents a restore; NOT_FOUND means that the target answered and has no such repository.
 */
import { existsSync } from 'node:fs';
import { mkdir, readdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Clock } from '../../../base/clock.ts';
import { errorMessage, hasCode, ignoreMissing, invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { tryParseJson } from '../../../base/json.ts';
import type { Logger } from '../../../base/log.ts';
import type { Captured, StepProgress } from '../../../model/volumes/steps.ts';
import { SingleFlight } from '../../runtime/single-flight.ts';
import { runTool } from '../disk.ts';
import { Caches } from './cache.ts';
import { type Needs, openData, volumeNeeds } from './confine.ts';
import { createRepository } from './create.ts';
import { findRestic, type ProgramOptions } from './program.ts';
import {
  type Access,
  isOverNetwork,
  nameOf,
  proxyNoteOf,
  type Repository,
  repositoryNeeds,
  secretsOf,
} from './repository.ts';
import { requireConfinement, runRestic } from './run.ts';
import { CHANGES_MAX, deleteSparse, markChanged, unlinkShared } from './staging.ts';
import { exclusionPattern } from '../../../model/volumes/exclusions.ts';

export type { Repository };

type ResticOptions = ProgramOptions & { readonly clock: Clock; readonly log?: Logger };

export interface CallOptions {
  readonly signal: AbortSignal;
  readonly onProgress?: ((progress: StepProgress) => void) | undefined;
  /** Whether the caller is the repository's one writer, so that any lock is stale. */
  readonly isWriter?: boolean | undefined;
  /** For one of several writers: clears the locks that restic itself finds stale. */
  readonly clearsStaleLocks?: boolean;
}

export interface CreateOptions extends CallOptions {
  readonly mayCreate?: boolean | undefined;
  /** A new repository splits files as this one does, if it exists, so that copies between them share their data. */
  readonly like?: Repository | undefined;
}

export interface BackupOptions extends CreateOptions {
  /** Files that look as they did in this snapshot are not read. If it is gone, all are. Default: the latest. */
  readonly parent?: string | undefined;
  /** For clones. Only the size and mtime then tell that a file has changed. */
  readonly ignoresInodes?: boolean | undefined;
  /** Whether writers are running, so that files may vanish. */
  readonly isLive?: boolean | undefined;
  readonly readsAll?: boolean | undefined;
  readonly exclude?: readonly string[] | undefined;
  readonly tags?: readonly string[];
}

export interface RestoreOptions extends CallOptions {
  /** Paths relative to `/data`. */
  readonly include?: readonly string[];
  /** A snapshot that the directory is known to equal. Files that both have in common are then not read. */
  readonly base?: string | undefined;
  /** The directory is new, so only the confined restic needs to look into it. */
  readonly isFresh?: boolean;
}

export interface Snapshot {
  readonly id: string;
  readonly at: number;
  readonly tags: readonly string[];
  readonly sizeBytes: number;
  /** The snapshot that it is a copy of. */
  readonly original: string | undefined;
}

interface Command {
  readonly args: readonly string[];
  readonly access: Access;
  readonly source?: Repository | undefined;
  readonly volume?: Needs;
  readonly isLive?: boolean | undefined;
  readonly activity?: string;
  onMessage?(message: Message): void;
  onLine?(line: string): void;
  /** After a success, with a directory that has the snapshot files which restic wrote: the repository, or its cache. */
  afterwards?(directory: string): Promise<void>;
}

/** The fields of restic's JSON output that are used. It omits those that are zero. */
type Message = Partial<
  Record<'message_type' | 'snapshot_id' | 'path' | 'modifier' | 'id' | 'time' | 'original', string> &
    Record<
      | 'total_bytes'
      | 'bytes_done'
      | 'bytes_restored'
      | 'bytes_skipped'
      | 'total_bytes_processed'
      | 'data_added_packed',
      number
    > & {
      tags: string[];
      summary: Message;
    }
>;

/** restic's usual size. `copy` and `check` count only packs. */
const PACK_BYTES = 16 * 1024 * 1024;
const ID = /^[\da-f]{64}$/;

/** The ids of the snapshots in a repository of the node. */
export async function localSnapshots(directory: string): Promise<string[]> {
  if (!existsSync(join(directory, 'config'))) return [];
  const names = await readdir(join(directory, 'snapshots')).catch(ignoreMissing);
  return names?.filter((name) => ID.test(name)) ?? [];
}

export class Restic {
  readonly #options: ResticOptions;
  readonly #caches: Caches;
  readonly #searches = new SingleFlight<string>();
  #program = '';

  constructor(options: ResticOptions) {
    this.#options = { ...options, directory: resolve(options.directory) };
    this.#caches = new Caches(join(this.#options.directory, 'cache'), options.clock);
  }

  /** Finds or brings restic, and checks that it runs confined. Otherwise the first command does so. */
  async ready(signal: AbortSignal): Promise<void> {
    const root = join(this.#options.directory, 'root');
    await mkdir(root, { recursive: true, mode: 0o700 });
    if (existsSync(this.#program)) return;
    const search = async (abort: AbortController): Promise<string> => {
      const program = await findRestic(this.#options, abort.signal);
      await requireConfinement(program, root, this.#options.clock, abort.signal);
      return program;
    };
    this.#program = await this.#searches.join('', search, signal);
  }

  /** Rejects if the target does not answer, or the password is wrong. */
  async exists(repository: Repository, options: CallOptions): Promise<boolean> {
    try {
      await this.#run(repository, { args: ['cat', 'config'], access: 'read' }, options);
      return true;
    } catch (error) {
      if (hasCode(error, 'NOT_FOUND')) return false;
      throw error;
    }
  }

  async ensure(repository: Repository, options: CreateOptions): Promise<void> {
    if (!options.mayCreate) await this.#run(repository, { args: ['cat', 'config'], access: 'read' }, options);
    else if (!(await this.exists(repository, options))) await this.#init(repository, options);
  }

  /** Rejects unless every file was read. */
  async backup(
    repository: Repository,
    directory: string,
    options: BackupOptions,
  ): Promise<Omit<Captured, 'labels' | 'createdAt'>> {
    const { parent, ignoresInodes, readsAll, isLive, tags = [] } = options;
    const args = ['backup', '/data', '--json', '--host=swarmd', ...tags.map((tag) => `--tag=${tag}`)];
    for (const path of options.exclude ?? []) args.push(`--exclude=${exclusionPattern('/data', path)}`);
    if (ignoresInodes) args.push('--ignore-inode');
    if (readsAll) args.push('--force');
    else if (parent !== undefined) args.push(`--parent=${checkedId(parent)}`);
    let summary: Message = {};
    const onMessage = (message: Message): void => {
      if (message.message_type === 'summary') summary = message;
    };
    await using opened = await openData(directory);
    const volume = await volumeNeeds(opened, '/data', 'ro');
    const command: Command = { args, access: 'write', volume, isLive, activity: 'reading', onMessage };
    try {
      await this.#write(repository, command, options);
    } catch (error) {
      if (readsAll || parent === undefined || !hasCode(error, 'RUNTIME')) throw error;
      if ((await this.snapshots(repository, options)).some(({ id }) => id === parent)) throw error;
      return await this.backup(repository, directory, { ...options, readsAll: true });
    }
    const { snapshot_id: snapshot = '', total_bytes_processed = 0, data_added_packed = 0 } = summary;
    if (!ID.test(snapshot)) throw new SwarmdError('RUNTIME', 'restic reported no snapshot');
    return { snapshot, sizeBytes: total_bytes_processed, addedBytes: data_added_packed };
  }

  /** Returns the snapshot's id in `to`. At most one of the repositories may be on the network. */
  async copy(from: Repository, to: Repository, snapshot: string, options: CreateOptions): Promise<string> {
    // Only the source goes without a lock.
    const args = ['copy', '--no-lock', checkedId(snapshot)];
    const missing = new SwarmdError(
      'FAILED_PRECONDITION',
      `repository ${nameOf(from)} has no snapshot ${snapshot}`,
    );
    if ('directory' in from && !(await localSnapshots(from.directory)).includes(snapshot)) throw missing;
    // restic prints only the start of the id. The file's name has the rest, which saves opening the target again.
    let prefix: string | undefined;
    let saved = '';
    const onLine = (line: string): void => {
      prefix ??= /^snapshot ([\da-f]{8}) saved/.exec(line)?.[1];
    };
    const afterwards = async (directory: string): Promise<void> => {
      if (prefix !== undefined) saved = await snapshotNames(directory, prefix, options.signal);
    };
    await this.#write(
      to,
      { args, access: 'write', source: from, activity: 'uploading', onLine, afterwards },
      { ...options, like: from },
    );
    if (ID.test(saved)) return saved;
    const copy = (await this.snapshots(to, options)).findLast(({ original }) => original === snapshot);
    if (copy === undefined) throw missing;
    return copy.id;
  }

  /** Makes `directory`, which nothing else may write, equal to `/data`. It is verified, but not synced. */
  async restore(
    repository: Repository,
    snapshot: string,
    directory: string,
    options: RestoreOptions,
  ): Promise<void> {
    const { include = [], base } = options;
    const args = [
      'restore',
      checkedId(snapshot),
      '--json',
      '--target=/restore',
      '--sparse',
      '--delete',
      '--verify',
    ];
    args.push(...include.map((path) => `--include=${join('/data', path)}`));
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await using opened = await openData(directory);
    if (!options.isFresh) await unlinkShared(directory, options.signal);
    const changed = base === undefined ? null : await this.#changedFiles(repository, base, snapshot, options);
    if (changed !== null && (await markChanged(directory, changed))) args.push('--overwrite=if-changed');
    else if (!options.isFresh) await deleteSparse(directory, options.signal);
    const volume = await volumeNeeds(opened, '/restore/data', 'rw');
    await this.#run(repository, { args, access: 'read', volume, activity: 'restoring' }, options);
  }

  /** Oldest first. */
  async snapshots(repository: Repository, options: CallOptions): Promise<Snapshot[]> {
    const found: Snapshot[] = [];
    const onMessage = ({ id, time = '', tags = [], summary, original }: Message): void => {
      const sizeBytes = summary?.total_bytes_processed ?? 0;
      if (id !== undefined) found.push({ id, at: Date.parse(time), tags, sizeBytes, original });
    };
    await this.#run(repository, { args: ['snapshots', '--json'], access: 'read', onMessage }, options);
    return found.sort((a, b) => a.at - b.at);
  }

  /** Snapshots that are gone already are ignored. */
  async forget(
    repository: Repository,
    snapshots: readonly string[],
    options: CallOptions & { readonly prunes?: boolean },
  ): Promise<void> {
    if (snapshots.length === 0) return;
    const args = ['forget', ...snapshots.map(checkedId), ...(options.prunes ? ['--prune'] : [])];
    await this.#write(repository, { args, access: 'write' }, options);
  }

  /** Returns the damage or ''. Rejects if the repository cannot be read. `skipsData`: packs need only have their size. */
  async check(
    repository: Repository,
    snapshots: readonly string[],
    options: CallOptions & { readonly skipsData?: boolean },
  ): Promise<string> {
    try {
      await this.#run(
        repository,
        {
          args: ['check', ...(options.skipsData ? [] : ['--read-data'])],
          access: 'read',
          activity: 'verifying',
        },
        options,
      );
    } catch (error) {
      if (hasCode(error, 'CORRUPT')) return errorMessage(error);
      throw error;
    }
    if (snapshots.length === 0) return '';
    const present = new Set((await this.snapshots(repository, options)).map(({ id }) => id));
    const missing = snapshots.filter((id) => !present.has(id)).map((id) => id.slice(0, 8));
    return missing.length === 0
      ? ''
      : `repository ${nameOf(repository)}: snapshots are missing: ${missing.join(', ')}`;
  }

  /** Removes every lock. Only for the repository's one writer. */
  async unlock(repository: Repository, options: CallOptions): Promise<void> {
    await this.#run(repository, { args: ['unlock', '--remove-all'], access: 'recover' }, options);
  }

  /** The files of both snapshots whose contents differ; null if they are too many, or the base is gone. */
  async #changedFiles(
    repository: Repository,
    base: string,
    snapshot: string,
    options: CallOptions,
  ): Promise<string[] | null> {
    const paths: string[] = [];
    const onMessage = ({ modifier, path = '' }: Message): void => {
      if (modifier?.includes('M') && paths.length < CHANGES_MAX) paths.push(path);
    };
    const args = ['diff', '--json', `${checkedId(base)}:/data`, `${snapshot}:/data`];
    return await this.#run(repository, { args, access: 'read', onMessage }, options).then(
      () => (paths.length < CHANGES_MAX ? paths : null),
      () => null,
    );
  }

  async #init(repository: Repository, options: CreateOptions): Promise<void> {
    const { like: source } = options;
    const args = source === undefined ? ['init'] : ['init', '--copy-chunker-params'];
    try {
      if ('directory' in repository)
        await createRepository(repository, source && (await this.#polynomialOf(source, options)));
      else await this.#run(repository, { args, access: 'create', source }, options);
    } catch (error) {
      if (source === undefined || !hasCode(error, 'NOT_FOUND')) throw error;
      await this.#init(repository, { ...options, like: undefined });
    }
  }

  async #polynomialOf(repository: Repository, options: CallOptions): Promise<string | undefined> {
    let polynomial: string | undefined;
    const onLine = (line: string): void => {
      polynomial ??= /"chunker_polynomial": *"([\da-f]+)"/.exec(line)?.[1];
    };
    await this.#run(repository, { args: ['cat', 'config'], access: 'read', onLine }, options);
    return polynomial;
  }

  async #write(repository: Repository, command: Command, options: CreateOptions): Promise<void> {
    try {
      await this.#run(repository, command, options);
    } catch (error) {
      const isWriter = options.isWriter ?? 'directory' in repository;
      if (hasCode(error, 'NOT_FOUND') && options.mayCreate) await this.#init(repository, options);
      else if (hasCode(error, 'LOCKED') && isWriter) await this.unlock(repository, options);
      else if (hasCode(error, 'LOCKED') && options.clearsStaleLocks)
        await this.#run(repository, { args: ['unlock'], access: 'recover' }, options);
      else throw error;
      await this.#run(repository, command, options);
    }
  }

  async #run(repository: Repository, command: Command, { signal, onProgress }: CallOptions): Promise<void> {
    const { args, access, source, volume = {}, activity, isLive } = command;
    const needs = [
      { args: access === 'read' ? [...args, '--no-lock'] : args, env: { RESTIC_PROGRESS_FPS: '2' } },
      volume,
      ...(source === undefined ? [] : repositoryNeeds(source, 'source')),
      ...repositoryNeeds(repository, access),
    ];
    const onLine = (line: string): void => {
      command.onLine?.(line);
      const messages = [tryParseJson(line) ?? []].flat() as Message[];
      for (const message of messages) command.onMessage?.(message);
      const progress = progressOf(line, messages[0]);
      if (activity !== undefined && progress !== null) onProgress?.({ activity, ...progress });
    };
    await this.ready(signal);
    const { clock, directory, log } = this.#options;
    const startMs = clock.monotonicMs();
    // Of two repositories, that at a target is the one that fails.
    const remote = 'directory' in repository ? (source ?? repository) : repository;
    const name = `repository ${nameOf(remote)}`;
    const secrets = [repository, source ?? repository].flatMap(secretsOf);
    const run = {
      program: this.#program,
      root: join(directory, 'root'),
      name: name + proxyNoteOf(remote),
      secrets,
      isLive,
      onLine,
    };
    const runWith = (cache: Needs): Promise<void> =>
      runRestic({ ...run, needs: [...needs, cache] }, clock, signal).finally(() =>
        log?.debug('restic ended', {
          command: args[0],
          durationMs: Math.round(clock.monotonicMs() - startMs),
        }),
      );
    if (!isOverNetwork(repository)) {
      await runWith({ args: ['--no-cache'] });
      return await command.afterwards?.(nameOf(repository));
    }
    await this.#caches.use(name, async (cache) => {
      await runWith({
        args: ['--cache-dir=/cache'],
        mounts: [{ source: cache, target: '/cache', options: 'bind' }],
      });
      await command.afterwards?.(cache);
    });
  }
}

/** The names of the snapshot files with a prefix, joined. A hung file system blocks `find`, and not the daemon. */
function snapshotNames(directory: string, prefix: string, signal: AbortSignal): Promise<string> {
  const file = ['-regex', `.*/snapshots/\\(../\\)?${prefix}[0-9a-f]*`, '-printf', '%f'];
  return runTool(['find', `${directory}/.`, '-name', 'data', '-prune', '-o', ...file], signal, true);
}

function checkedId(id: string): string {
  if (!ID.test(id)) throw invalidArgument(`invalid id of a snapshot: ${JSON.stringify(id)}`);
  return id;
}

function progressOf(line: string, message: Message = {}): Omit<StepProgress, 'activity'> | null {
  const { message_type, bytes_done = 0, bytes_restored = 0, bytes_skipped = 0, total_bytes = null } = message;
  if (message_type === 'status')
    return { doneBytes: bytes_done + bytes_restored + bytes_skipped, totalBytes: total_bytes };
  const packs = /% +(\d+) \/ (\d+) packs/.exec(line);
  return packs && { doneBytes: Number(packs[1]) * PACK_BYTES, totalBytes: Number(packs[2]) * PACK_BYTES };
}
