/**
 * Deletes conntrack entries of removed backends in the background, so that later packets are balanced to another task.
 *
 * A datagram that such a task still sends creates a new entry, which captures its client's datagrams for as long as the
 * client keeps sending. So those entries are deleted repeatedly, with exponential backoff, until the task has had time
 * to exit or its address is a backend again.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { CommandRunner } from './commands.ts';

/** Sweeps for entries created by a removed backend start at the first delay, which doubles up to the last. */
const SWEEP_DELAY_FIRST_MS = 1_000;
const SWEEP_DELAY_LAST_MS = 64_000;
/** `conntrack` opens /dev/stdin, which fails for the socket that Node gives a child. `cat` makes it a pipe. */
const BATCH_COMMAND = ['sh', '-c', 'cat | conntrack -R -'];

export interface TrackedConnectionsDependencies {
  readonly commands: CommandRunner;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Whether a task has the address now. Its entries are not swept. */
  isInUse(address: string): boolean;
}

export class TrackedConnections {
  readonly #deps: TrackedConnectionsDependencies;
  /** Queued `conntrack` arguments, one list per deletion. */
  readonly #toDrop: string[][] = [];
  #dropping: Promise<void> | null = null;
  /** Removed backends by address, with the time of the next sweep and the delay that preceded it. */
  readonly #removedBackends = new Map<string, { readonly atMs: number; readonly stepMs: number }>();
  #timer: Timer | null = null;

  constructor(deps: TrackedConnectionsDependencies) {
    this.#deps = deps;
  }

  /** Deletes the UDP entries, or all entries, of connections to each address. A port after a space limits it to UDP entries of that port. */
  drop(addresses: ReadonlyMap<string, 'datagrams' | 'all'>, signal: AbortSignal): void {
    if (addresses.size === 0) return;
    const atMs = this.#deps.clock.monotonicMs() + SWEEP_DELAY_FIRST_MS;
    for (const [key, what] of addresses) {
      const [address = '', port] = key.split(' ');
      if (port !== undefined) {
        const ofPort = port === '0' ? ['--dst-nat'] : ['--reply-port-src', port];
        this.#toDrop.push(['-D', '--reply-src', address, '-p', 'udp', ...ofPort]);
        continue;
      }
      this.#toDrop.push(['-D', '--reply-src', address, ...(what === 'all' ? [] : ['-p', 'udp'])]);
      this.#removedBackends.set(address, { atMs, stepMs: SWEEP_DELAY_FIRST_MS });
    }
    this.#run(signal);
    this.#arm(signal);
  }

  /** Resolves when the queued deletions are done. */
  async settled(): Promise<void> {
    await this.#dropping;
  }

  close(): void {
    this.#timer?.cancel();
    this.#removedBackends.clear();
  }

  #arm(signal: AbortSignal): void {
    if (this.#removedBackends.size === 0 || signal.aborted) return;
    this.#timer ??= this.#deps.clock.setTimer(SWEEP_DELAY_FIRST_MS, () => {
      this.#timer = null;
      this.#sweep(signal);
      this.#arm(signal);
    });
  }

  #sweep(signal: AbortSignal): void {
    const now = this.#deps.clock.monotonicMs();
    for (const [address, { atMs, stepMs }] of this.#removedBackends) {
      if (atMs > now) continue;
      if (this.#deps.isInUse(address)) {
        this.#removedBackends.delete(address);
        continue;
      }
      this.#toDrop.push(['-D', '--orig-src', address, '-p', 'udp']);
      const next = 2 * stepMs;
      if (next > SWEEP_DELAY_LAST_MS) this.#removedBackends.delete(address);
      else this.#removedBackends.set(address, { atMs: now + next, stepMs: next });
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
          const input = `${selectors.map((args) => args.join(' ')).join('\n')}\n`;
          const { exitCode } = await commands(BATCH_COMMAND, { signal, input });
          if (exitCode === 0) continue;
        }
        // A single selector, or a conntrack without batch support. It exits with 1 if nothing matched.
        for (const args of selectors) await commands(['conntrack', ...args], { signal });
      }
    } catch (error) {
      this.#toDrop.length = 0;
      logger.debug('failed to delete conntrack entries', { error: errorMessage(error) });
    }
  }
}
