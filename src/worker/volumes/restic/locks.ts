/**
 * Runs commands past the locks of dead writers (ADR 147). restic's own rule waits half an hour, and takes a
 * living writer for dead if its machine has the same host name.
 * Invariant: after removing a lock whose holder may live, this daemon prunes nothing there for a while.
 */
import { sleep } from '../../../base/clock.ts';
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import { tryParseJson } from '../../../base/json.ts';
import { type CallOptions, type Command, ID, type Runner } from './command.ts';
import { nameOf, type Repository } from './repository.ts';

/** A living restic renews its lock every five minutes. */
export const LOCK_STALE_MS = 15 * 60_000;
/** How long a backup leaves another cluster's prune alone. */
export const LOCK_WAIT_MS = 20_000;

type Lock = Partial<Readonly<{ time: string; exclusive: boolean; username: string }>>;

export class Locks {
  readonly #runner: Pick<Runner, 'run' | 'clock'>;
  /** By repository, in monotonic time. */
  readonly #overriddenAt = new Map<string, number>();

  constructor(runner: Pick<Runner, 'run' | 'clock'>) {
    this.#runner = runner;
  }

  async run(repository: Repository, command: Command, options: CallOptions): Promise<void> {
    const [{ run, clock }, name] = [this.#runner, nameOf(repository)];
    const isWriter = options.isWriter ?? 'directory' in repository;
    const isShared = clock.monotonicMs() < (this.#overriddenAt.get(name) ?? -Infinity) + LOCK_STALE_MS;
    if (isShared && !isWriter && command.overrides === undefined)
      throw new SwarmdError('LOCKED', `repository ${name}: another cluster may still be writing to it`);
    try {
      await run(repository, command, options);
    } catch (error) {
      if (!hasCode(error, 'LOCKED')) throw error;
      if (isWriter || (await this.#mayRemove(repository, command, options)))
        await run(
          repository,
          { args: ['unlock', '--remove-all'], access: isWriter ? 'recover' : 'write' },
          options,
        );
      await run(repository, command, options);
    }
  }

  /** restic can only remove all locks at once. */
  async #mayRemove(repository: Repository, { overrides }: Command, options: CallOptions): Promise<boolean> {
    const { clock } = this.#runner;
    const ageMs = ({ time = '' }: Lock): number => Math.abs(clock.nowMs() - Date.parse(time)) || 0;
    const isOwn = ({ username }: Lock): boolean => username !== undefined && username === options.owner;
    const output = async (...args: string[]): Promise<string[]> => {
      const lines: string[] = [];
      await this.#runner.run(
        repository,
        { args, access: 'read', onLine: (line) => lines.push(line) },
        options,
      );
      return lines;
    };
    const list = async (): Promise<string[]> => (await output('list', 'locks')).filter((id) => ID.test(id));
    const ids = await list();
    const living: Lock[] = [];
    for (const id of ids) {
      // One that has gone meanwhile had a living holder.
      const lock = (tryParseJson((await output('cat', 'lock', id).catch(() => [])).join('')) ?? {}) as Lock;
      if (!isOwn(lock) && ageMs(lock) < LOCK_STALE_MS) living.push(lock);
    }
    if (living.length > 0) {
      if (
        overrides === undefined ||
        living.some(({ exclusive }) => exclusive !== (overrides === 'exclusive'))
      )
        return false;
      await sleep(clock, Math.max(0, ...living.map((lock) => LOCK_WAIT_MS - ageMs(lock))), options.signal);
    }
    const left = await list();
    if (left.length === 0 || left.some((id) => !ids.includes(id))) return false;
    if (living.length > 0) this.#overriddenAt.set(nameOf(repository), clock.monotonicMs());
    return true;
  }
}
