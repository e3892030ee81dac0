/**
 * Finds out whether a repository is damaged, and which snapshots that spares (ADR 147). restic has one exit code
 * for damage and for a lost connection.
 * Invariant: a repository at a target is damaged only if two checks have failed, and it opened after each.
 */
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import { INDEX_REBUILT_NOTE } from '../../../model/volumes/checks.ts';
import type { Reading } from '../../../model/volumes/steps.ts';
import { CLUSTER_PATH } from '../../../model/volumes/target.ts';
import { type CallOptions, checkedId, type Command, ID, type Message, type Runner } from './command.ts';
import { EXIT_UNAVAILABLE } from './confine.ts';
import { EXIT_FATAL, EXIT_NO_REPOSITORY, EXIT_WRONG_PASSWORD, hasExited, wordsOf } from './failures.ts';
import { readAfresh } from './quick-check.ts';
import { isOverNetwork, nameOf, openingAdvice, type Repository } from './repository.ts';

/** restic copies each pack that it repairs into its working directory, which is in memory. */
const PACKS_PER_REPAIR = 4;

export interface Findings {
  /** '' if there is none. */
  readonly damage: string;
  /** The snapshots that are known to be whole, as far as the data was read. */
  readonly intact: readonly string[];
  readonly isRepaired?: boolean;
}

/** restic 0.17 reports neither a count nor the packs. */
interface Fault {
  readonly damage: string;
  readonly count: number | undefined;
  readonly brokenPacks: readonly string[];
}

/** Rejects unless the repository opens. */
export async function openRepository(
  { run }: Runner,
  repository: Repository,
  options: CallOptions,
): Promise<void> {
  await run(repository, { args: ['cat', 'config'], access: 'read', retryPolicy: 'none' }, options).catch(
    (error: unknown) => {
      if (!hasExited(error, EXIT_FATAL)) throw error;
      const code = error.code === 'RUNTIME' ? 'UNAVAILABLE' : error.code;
      throw new SwarmdError(code, error.message + openingAdvice(repository), {
        details: error.details,
      });
    },
  );
}

function checkArguments(reading: Reading): string[] {
  if (reading === 'none') return ['check'];
  return ['check', reading === 'all' ? '--read-data' : `--read-data-subset=${reading.part}/${reading.parts}`];
}

/** One look at one repository. Its methods reject if the target cannot be read. */
export class Examination {
  readonly #runner: Runner;
  readonly #repository: Repository;
  readonly #options: CallOptions;

  constructor(runner: Runner, repository: Repository, options: CallOptions) {
    this.#runner = runner;
    this.#repository = repository;
    this.#options = options;
  }

  /** At a target it rebuilds a damaged index, which loses nothing. */
  async findings(snapshots: readonly string[], reading: Reading): Promise<Findings> {
    if ('directory' in this.#repository) {
      const fault = await this.#check(reading);
      if (fault !== null || snapshots.length === 0) return { damage: fault?.damage ?? '', intact: [] };
      return this.#ofPresent(snapshots, await this.#list());
    }
    const present = await readAfresh(
      this.#runner,
      this.#repository,
      { args: ['check', '--with-cache'] },
      this.#options,
    );
    const loss = present === null ? await this.#loss() : '';
    if (loss !== '') return { damage: loss, intact: [] };
    const first = present === null ? await this.#check('none') : null;
    if (first !== null) {
      // A new index would drop what a truncated pack still has.
      if (first.brokenPacks.length > 0 || !(await this.#triesRepair('index')))
        return { damage: first.damage, intact: [] };
      const left = await this.#check('none');
      if (left !== null)
        return { damage: first.damage, intact: await this.#spared(snapshots, reading, left) };
      this.#options.onWarning?.(INDEX_REBUILT_NOTE);
    }
    const fault = reading === 'none' ? null : await this.#read(reading);
    if (fault !== null) return { damage: fault.damage, intact: [] };
    // A full disk may have kept a snapshot out of the cache.
    const hasAll = present !== null && snapshots.length > 0 && snapshots.every((id) => present.includes(id));
    return {
      ...this.#ofPresent(snapshots, hasAll ? present : await this.#list()),
      isRepaired: first !== null,
    };
  }

  /** After reading a snapshot has failed with `error`. Resolves if a repair makes another attempt worthwhile. */
  async requireRepair(snapshot: string, error: unknown): Promise<void> {
    if (!hasExited(error, EXIT_FATAL, EXIT_UNAVAILABLE)) throw error;
    // A target that keeps failing is not read whole.
    for (const reading of hasExited(error, EXIT_FATAL) ? (['none', 'all'] as const) : (['none'] as const)) {
      const { damage, intact, isRepaired } = await this.findings([snapshot], reading);
      if (!intact.includes(snapshot)) throw new SwarmdError('CORRUPT', damage);
      if (isRepaired) return;
    }
    throw error;
  }

  /**
   * '' if the repository opens. If it does not, a disk may be unmounted or a login refused. But if the cluster's
   * repository beside it answers, the target has lost the files.
   */
  async #loss(): Promise<string> {
    const repository = this.#repository;
    const attempt = (one: Repository): Promise<unknown> =>
      openRepository(this.#runner, one, this.#options).catch((error: unknown) => error);
    const isRefusal = (error: unknown): boolean =>
      hasExited(error, EXIT_FATAL, EXIT_NO_REPOSITORY, EXIT_WRONG_PASSWORD);
    const error = await attempt(repository);
    if (error === undefined) return '';
    if ('url' in repository && repository.path !== CLUSTER_PATH && isRefusal(error)) {
      // A node has no password for it, so restic's refusal of this one is the answer.
      const isThere = hasExited(await attempt({ ...repository, path: CLUSTER_PATH }), EXIT_WRONG_PASSWORD);
      if (isThere && isRefusal(await attempt(repository)))
        return this.#text('the target has lost it, or its config or key');
    }
    throw error;
  }

  /** Takes damaged and missing packs out of the index, so that the next backup stores their data again. */
  async dropBrokenPacks(reading: Reading): Promise<void> {
    const { brokenPacks = [] } = (await this.#check(reading)) ?? {};
    for (let at = 0; at < brokenPacks.length; at += PACKS_PER_REPAIR)
      await this.#triesRepair('packs', ...brokenPacks.slice(at, at + PACKS_PER_REPAIR).map(checkedId));
    await this.#triesRepair('index');
  }

  /** Replaces the snapshots that lack data with what is left of them, under the tag `repaired`. */
  async trimSnapshots(): Promise<void> {
    await this.#triesRepair('snapshots', '--forget');
  }

  /** The credentials may only allow reading. The check that follows tells what is left. */
  async #triesRepair(...args: readonly string[]): Promise<boolean> {
    const command: Command = { args: ['repair', ...args], access: 'write', overrides: 'shared' };
    const [{ status }] = await Promise.allSettled([
      this.#runner.write(this.#repository, command, this.#options),
    ]);
    this.#options.signal.throwIfAborted();
    return status === 'fulfilled';
  }

  /** Only the first pass can show its progress, and only the second has findings as JSON. */
  async #read(reading: Reading): Promise<Fault | null> {
    try {
      await this.#run({ args: checkArguments(reading), activity: 'verifying' });
      return null;
    } catch (error) {
      if (!hasCode(error, 'RUNTIME', 'UNAVAILABLE')) throw error;
    }
    await openRepository(this.#runner, this.#repository, this.#options);
    return await this.#check(reading);
  }

  async #check(reading: Reading): Promise<Fault | null> {
    let summary: Message = {};
    try {
      await this.#run({ args: [...checkArguments(reading), '--json'], onMessage: (one) => (summary = one) });
      return null;
    } catch (error) {
      if (!hasExited(error, EXIT_FATAL)) throw error;
      if ('url' in this.#repository) await openRepository(this.#runner, this.#repository, this.#options);
      if (isOverNetwork(this.#repository)) await this.#runner.requireCacheRoom();
      const { num_errors: count, broken_packs } = summary;
      return { damage: this.#text(wordsOf(error)), count, brokenPacks: broken_packs ?? [] };
    }
  }

  /** With a true index, and no fault in the data that is left, a snapshot is whole if the index has all of it. */
  async #spared(snapshots: readonly string[], reading: Reading, { count }: Fault): Promise<string[]> {
    if (snapshots.length === 0) return [];
    if (reading !== 'none' && (count === undefined || (await this.#check(reading))?.count !== count))
      return [];
    const spared: string[] = [];
    for (const id of snapshots) {
      // A snapshot that cannot be loaded is not counted.
      const onMessage = ({ snapshots_count }: Message): void => {
        if (snapshots_count === 1) spared.push(id);
      };
      const args = ['stats', '--mode=raw-data', '--json', checkedId(id)];
      await this.#run({ args, onMessage, cache: null }).catch((error: unknown) => {
        if (!hasExited(error, EXIT_FATAL)) throw error;
      });
    }
    await openRepository(this.#runner, this.#repository, this.#options);
    return spared;
  }

  #ofPresent(snapshots: readonly string[], present: readonly string[]): Findings {
    const missing = snapshots.filter((id) => !present.includes(id)).map((id) => id.slice(0, 8));
    const damage = `repository ${nameOf(this.#repository)}: snapshots are missing: ${missing.join(', ')}`;
    return { damage: missing.length === 0 ? '' : damage, intact: present };
  }

  async #list(): Promise<string[]> {
    const lines: string[] = [];
    await this.#run({ args: ['list', 'snapshots'], onLine: (line) => lines.push(line) });
    return lines.filter((line) => ID.test(line));
  }

  #run(command: Omit<Command, 'access'>): Promise<void> {
    return this.#runner.run(
      this.#repository,
      { ...command, access: 'read', retryPolicy: 'full' },
      this.#options,
    );
  }

  #text(reason: string): string {
    return `repository ${nameOf(this.#repository)}: it is damaged (${reason})`;
  }
}
