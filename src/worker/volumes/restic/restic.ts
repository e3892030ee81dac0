/**
 * The commands of restic that swarmd uses. Deriving a target's key takes each half a second, so a command is tried first,
 * and a repository is created or unlocked only if that fails.
 * Invariants: every snapshot holds one directory, `/data`; commands that only read take no lock, so neither a full
 * target nor a stale lock prevents a restore; NOT_FOUND means that the target answered and has no such repository.
 */
import { existsSync } from 'node:fs';
import { mkdir, readdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { PassThrough } from 'node:stream';
import type { Clock } from '../../../base/clock.ts';
import { hasCode, ignoreMissing, SwarmdError } from '../../../base/errors.ts';
import { tryParseJson } from '../../../base/json.ts';
import type { Logger } from '../../../base/log.ts';
import type { Captured, RemoteRepository, StepProgress } from '../../../model/volumes/steps.ts';
import { SingleFlight } from '../../runtime/single-flight.ts';
import { requireRoom } from '../disk.ts';
import { cacheNeeds, Caches } from './cache.ts';
import { authorityNeeds } from './authorities.ts';
import { withCause } from './causes.ts';
import { checkedWrite, newTag, tagOf } from './checked-write.ts';
import {
  type CallOptions,
  checkedId,
  type Command,
  type CreateOptions,
  ID,
  type Message,
  type Runner,
} from './command.ts';
import { Examination, openRepository } from './damage.ts';
import { EXIT_FATAL, EXIT_NO_REPOSITORY, EXIT_WRONG_PASSWORD, hasExited } from './failures.ts';
import { Locks } from './locks.ts';
import { areRaces } from './races.ts';
import { type Needs, openData, volumeNeeds } from './confine.ts';
import { createRepository } from './create.ts';
import { findRestic, type ProgramOptions } from './program.ts';
import {
  isOverNetwork,
  type LocalRepository,
  nameOf,
  proxyNoteOf,
  type Repository,
  repositoryNeeds,
  secretsOf,
} from './repository.ts';
import { requireConfinement, runRestic } from './run.ts';
import { CHANGES_MAX, deleteSparse, markChanged, unlinkShared } from './staging.ts';
import { exclusionPattern } from '../../../model/volumes/exclusions.ts';
import { sharedSshNeeds } from './shared-ssh.ts';

export type { Repository };

type ResticOptions = ProgramOptions & {
  readonly clock: Clock;
  readonly log?: Logger;
  /** One that is known to run confined. */
  readonly program?: string;
};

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
  /** For a caller that checks the target itself. */
  readonly skipsCheck?: boolean;
}

export interface RestoreOptions extends CallOptions {
  /** Paths relative to `/data`. */
  readonly include?: readonly string[];
  /** A snapshot that the directory is known to equal. Files that both have in common are then not read. */
  readonly base?: string | undefined;
  /** The directory is new, so only the confined restic needs to look into it. */
  readonly isFresh?: boolean;
}

type Saved = Omit<Captured, 'labels' | 'createdAt'>;

export interface Snapshot {
  readonly id: string;
  readonly at: number;
  readonly tags: readonly string[];
  readonly sizeBytes: number;
  /** The snapshot that it is a copy of. */
  readonly original: string | undefined;
}

/** restic's usual size. `copy` and `check` count only packs. */
const PACK_BYTES = 16 * 1024 * 1024;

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
  readonly #runner: Runner;
  #program: string;

  constructor(options: ResticOptions) {
    this.#options = { ...options, directory: resolve(options.directory) };
    this.#caches = new Caches(join(this.#options.directory, 'cache'), options.clock);
    this.#program = options.program ?? '';
    this.#runner = {
      clock: options.clock,
      run: (...call) => this.#run(...call),
      write: (...call) => locks.run(...call),
      withCache: (repository, work) => this.#caches.use(`repository ${nameOf(repository)}`, work),
      requireCacheRoom: () => requireRoom(this.#options.directory, 0, 'to check a backup'),
    };
    const locks = new Locks(this.#runner);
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
      await openRepository(this.#runner, repository, options);
      return true;
    } catch (error) {
      if (hasCode(error, 'NOT_FOUND')) return false;
      throw error;
    }
  }

  async ensure(repository: Repository, options: CreateOptions): Promise<void> {
    if (!options.mayCreate) await openRepository(this.#runner, repository, options);
    else if (!(await this.exists(repository, options))) await this.#init(repository, options);
  }

  /** Rejects unless every file was read, and a target has all that the snapshot needs. */
  async backup(repository: Repository, directory: string, given: BackupOptions): Promise<Saved> {
    const tag = newTag();
    const options = { ...given, tags: [...(given.tags ?? []), tag], tag: Promise.resolve(tag) };
    if ('directory' in repository || options.skipsCheck)
      return await this.#backup(repository, directory, options);
    let saved: Saved = { snapshot: '', sizeBytes: 0, addedBytes: 0 };
    await checkedWrite(this.#runner, repository, options, async () => {
      saved = await this.#backup(repository, directory, options);
      return saved.snapshot;
    });
    return saved;
  }

  async #backup(repository: Repository, directory: string, options: BackupOptions): Promise<Saved> {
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
    const startMs = this.#options.clock.nowMs();
    const mayLack = isLive ? (paths: Iterable<string>) => areRaces(directory, paths, startMs) : undefined;
    const command: Command = {
      args,
      access: 'write',
      overrides: 'exclusive',
      volume,
      mayLack,
      activity: 'reading',
      onMessage,
    };
    try {
      await this.#write(repository, command, options);
    } catch (error) {
      if (readsAll || parent === undefined || !hasCode(error, 'RUNTIME')) throw error;
      if ((await this.snapshots(repository, options)).some(({ id }) => id === parent)) throw error;
      return await this.#backup(repository, directory, { ...options, readsAll: true });
    }
    const { snapshot_id: snapshot = '', total_bytes_processed = 0, data_added_packed = 0 } = summary;
    if (!ID.test(snapshot)) throw new SwarmdError('RUNTIME', 'restic reported no snapshot');
    return { snapshot, sizeBytes: total_bytes_processed, addedBytes: data_added_packed };
  }

  /** Returns the snapshot's id in `to`, once it has passed the check there. */
  async copy(
    from: LocalRepository,
    to: RemoteRepository,
    snapshot: string,
    options: CreateOptions,
  ): Promise<string> {
    // Only the source goes without a lock.
    const args = ['copy', '--no-lock', checkedId(snapshot)];
    const missing = new SwarmdError(
      'FAILED_PRECONDITION',
      `repository ${nameOf(from)} has no snapshot ${snapshot}`,
    );
    if (!(await localSnapshots(from.directory)).includes(snapshot)) throw missing;
    const tag = tagOf(this.#runner, from, snapshot, options);
    return await checkedWrite(this.#runner, to, { ...options, tag }, async () => {
      // This saves opening the target again. restic prints no id if the target had the snapshot already.
      let id: string | undefined;
      const onLine = (line: string): void => {
        id ??= /^snapshot ([\da-f]{8}) saved/.exec(line)?.[1];
      };
      const command: Command = { args, access: 'write', source: from, activity: 'uploading', onLine };
      await this.#write(to, command, { ...options, like: from });
      id ??= (await this.snapshots(to, options)).findLast(({ original }) => original === snapshot)?.id;
      if (id === undefined) throw missing;
      return id;
    });
  }

  /** Makes `directory`, which nothing else may write, equal to `/data`. It is verified, but not synced. */
  restore(
    repository: Repository,
    snapshot: string,
    directory: string,
    options: RestoreOptions,
  ): Promise<void> {
    return this.#restore(repository, snapshot, directory, options).catch(async (error: unknown) => {
      await this.examine(repository, options).requireRepair(snapshot, error);
      await this.#restore(repository, snapshot, directory, { ...options, base: undefined });
    });
  }

  async #restore(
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

  /** The bytes that a reading command prints. restic waits for the caller, and ends with the iteration. */
  async *output(repository: Repository, args: readonly string[], outer: AbortSignal): AsyncGenerator<Buffer> {
    const [output, abort] = [new PassThrough(), new AbortController()];
    const signal = AbortSignal.any([outer, abort.signal]);
    const ended = this.#run(repository, { args, access: 'read', output }, { signal });
    const settled = ended.catch(() => {}).then(() => output.end());
    try {
      yield* output;
      await ended;
    } finally {
      abort.abort();
      await settled;
    }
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
    await this.#write(repository, { args, access: 'write', retryPolicy: 'full' }, options);
  }

  /** Returns the damage or ''. Rejects if the repository cannot be read. `skipsData`: packs need only have their size. */
  async check(
    repository: Repository,
    snapshots: readonly string[],
    options: CallOptions & { readonly skipsData?: boolean },
  ): Promise<string> {
    const reading = options.skipsData ? 'none' : 'all';
    return (await this.examine(repository, options).findings(snapshots, reading)).damage;
  }

  examine(repository: Repository, options: CallOptions): Examination {
    return new Examination(this.#runner, repository, options);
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
      // The upload that follows finds out what is wrong with a target.
      const isUnread = 'directory' in repository && hasExited(error, EXIT_FATAL, EXIT_WRONG_PASSWORD);
      if (source === undefined || !(isUnread || hasExited(error, EXIT_NO_REPOSITORY))) throw error;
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
      await this.#runner.write(repository, command, options);
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND') || !options.mayCreate) throw error;
      await this.#init(repository, options);
      await this.#run(repository, command, options);
    }
  }

  async #run(
    repository: Repository,
    command: Command,
    { signal, onProgress, owner }: CallOptions,
  ): Promise<void> {
    const { args, access, source, volume = {}, activity, mayLack, retryPolicy, cache } = command;
    const needs: Needs[] = [
      { user: owner },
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
    needs.push(
      await authorityNeeds(remote, directory),
      await sharedSshNeeds(remote, directory, clock, signal),
    );
    const secrets = [repository, source ?? repository].flatMap(secretsOf);
    const run = {
      program: this.#program,
      root: join(directory, 'root'),
      name: name + proxyNoteOf(remote),
      secrets,
      output: command.output,
      mayLack,
      retryPolicy,
      isEnough: command.isEnough,
      isReader: access === 'read',
      onLine,
    };
    const runWith = (path: string | null): Promise<void> =>
      runRestic({ ...run, needs: [...needs, cacheNeeds(path)] }, clock, signal).finally(() =>
        log?.debug('restic ended', {
          command: args[0],
          durationMs: Math.round(clock.monotonicMs() - startMs),
        }),
      );
    try {
      if (cache === undefined && isOverNetwork(repository)) await this.#runner.withCache(repository, runWith);
      else await runWith(cache ?? null);
    } catch (error) {
      const isWrite = access !== 'read';
      // After a failed check the repository is opened, which finds the cause.
      const isCheck = !isWrite && (cache !== undefined || retryPolicy === 'full');
      if (isCheck || 'directory' in repository) throw error;
      throw await withCause(error, { repository, isWrite, root: run.root, clock, signal });
    }
  }
}

function progressOf(line: string, message: Message = {}): Omit<StepProgress, 'activity'> | null {
  const { message_type, bytes_done = 0, bytes_restored = 0, bytes_skipped = 0, total_bytes = null } = message;
  if (message_type === 'status')
    return { doneBytes: bytes_done + bytes_restored + bytes_skipped, totalBytes: total_bytes };
  const packs = /% +(\d+) \/ (\d+) packs/.exec(line);
  return packs && { doneBytes: Number(packs[1]) * PACK_BYTES, totalBytes: Number(packs[2]) * PACK_BYTES };
}
