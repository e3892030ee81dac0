/**
 * Tracked connections to tasks that are no targets any more: dropped, so that what comes next finds another task.
 *
 * Invariants: nothing waits for it. A datagram that such a task still sends begins a connection of its own, and its
 * client's datagrams belong to that as long as the client sends any, so these are dropped again and again until the task
 * has ended; an address that is a target again is left alone.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { CommandRunner } from './commands.ts';

/** Looks for connections that a former target began come after 1 s, 2 s more, 4 s more, and so on up to this; ms. */
const FIRST_LOOK_MS = 1_000;
const LAST_LOOK_MS = 64_000;

export interface TrackedConnectionsDependencies {
  readonly commands: CommandRunner;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class TrackedConnections {
  readonly #deps: TrackedConnectionsDependencies;
  /** Arguments for conntrack, of connections still to be dropped. */
  readonly #toDrop: string[][] = [];
  #dropping: Promise<void> | null = null;
  /** Former targets, and when to look for connections that they began; `stepMs` is the time since the last look. */
  readonly #former = new Map<string, { readonly atMs: number; readonly stepMs: number }>();
  #timer: Timer | null = null;

  constructor(deps: TrackedConnectionsDependencies) {
    this.#deps = deps;
  }

  /** Drops the datagrams' connections to each address; all of its connections where the value says so. */
  drop(addresses: ReadonlyMap<string, 'datagrams' | 'all'>, signal: AbortSignal): void {
    if (addresses.size === 0) return;
    const atMs = this.#deps.clock.monotonicMs() + FIRST_LOOK_MS;
    for (const [address, what] of addresses) {
      this.#toDrop.push(['-D', '--reply-src', address, ...(what === 'all' ? [] : ['-p', 'udp'])]);
      this.#former.set(address, { atMs, stepMs: FIRST_LOOK_MS });
    }
    this.#run(signal);
    this.#arm(signal);
  }

  /** These are targets, perhaps again. */
  keep(targets: () => Iterable<string>): void {
    if (this.#former.size > 0) for (const address of targets()) this.#former.delete(address);
  }

  /** Resolves once everything that is to be dropped now is. */
  async settled(): Promise<void> {
    await this.#dropping;
  }

  close(): void {
    this.#timer?.cancel();
    this.#former.clear();
  }

  #arm(signal: AbortSignal): void {
    if (this.#former.size === 0 || signal.aborted) return;
    this.#timer ??= this.#deps.clock.setTimer(FIRST_LOOK_MS, () => {
      this.#timer = null;
      this.#look(signal);
      this.#arm(signal);
    });
  }

  #look(signal: AbortSignal): void {
    const now = this.#deps.clock.monotonicMs();
    for (const [address, { atMs, stepMs }] of this.#former) {
      if (atMs > now) continue;
      this.#toDrop.push(['-D', '--orig-src', address, '-p', 'udp']);
      const next = 2 * stepMs;
      if (next > LAST_LOOK_MS) this.#former.delete(address);
      else this.#former.set(address, { atMs: now + next, stepMs: next });
    }
    if (this.#toDrop.length > 0) this.#run(signal);
  }

  #run(signal: AbortSignal): void {
    this.#dropping ??= this.#dropAll(signal).finally(() => {
      this.#dropping = null;
    });
  }

  async #dropAll(signal: AbortSignal): Promise<void> {
    const { commands, logger } = this.#deps;
    try {
      while (this.#toDrop.length > 0) {
        const selectors = this.#toDrop.splice(0);
        if (selectors.length > 1) {
          const input = `${selectors.map((words) => words.join(' ')).join('\n')}\n`;
          const { exitCode } = await commands(['conntrack', '-R', '-'], { signal, input });
          if (exitCode === 0) continue;
        }
        // One, or a conntrack that takes no lists. It ends with 1 when there was nothing to drop.
        for (const words of selectors) await commands(['conntrack', ...words], { signal });
      }
    } catch (error) {
      this.#toDrop.length = 0;
      logger.debug('tracked connections stay', { error: errorMessage(error) });
    }
  }
}
