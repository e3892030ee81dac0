/**
 * Records denied calls and failed authentications without making their responses wait.
 * Invariant: however many there are, they cause one flush per {@link FLUSH_INTERVAL_MS}, and one line in the daemon's log
 * per {@link LOG_INTERVAL_MS}.
 */
import { type Clock, sleep } from '../base/clock.ts';
import type { Logger } from '../base/log.ts';
import { type AuditEntry, DELIVERY_ENTRIES_MAX, type DeliveredEntry } from '../model/audit/record.ts';
import { type AuditOutbox, DELIVERY_MS } from './outbox.ts';
import { type DenialKey, DenialTally } from './tally.ts';

export const FLUSH_INTERVAL_MS = 2_000;
const LOG_INTERVAL_MS = 60_000;

export interface DenialLogDependencies {
  readonly clock: Clock;
  readonly log: Logger;
  readonly outbox: Pick<AuditOutbox, 'identify' | 'send'>;
}

export class DenialLog {
  /** Since the daemon started. */
  readonly totals = { denied: 0, unauthenticated: 0 };
  readonly #dependencies: DenialLogDependencies;
  readonly #tally = new DenialTally();
  readonly #stop = new AbortController();
  /** A flush that is not delivered yet. Meanwhile the tally keeps counting. */
  #unsent: DeliveredEntry[] = [];
  #isFlushing = false;
  #logged = { atMs: -Infinity, total: 0 };

  constructor(dependencies: DenialLogDependencies) {
    this.#dependencies = dependencies;
  }

  add(key: DenialKey, describe: () => AuditEntry): void {
    const { clock, log } = this.#dependencies;
    this.totals[key.name === '' ? 'unauthenticated' : 'denied']++;
    this.#tally.add(key, clock.nowMs(), describe);
    const atMs = clock.monotonicMs();
    if (atMs - this.#logged.atMs >= LOG_INTERVAL_MS) {
      const total = this.totals.denied + this.totals.unauthenticated;
      const count = total - this.#logged.total;
      log.warn('calls were denied; "swarmd audit --denied" lists them', {
        count,
        user: key.name,
        from: key.from,
      });
      this.#logged = { atMs, total };
    }
    if (!this.#isFlushing) void this.#run();
  }

  /** Forgets what belongs to a cluster that this node has left. */
  clear(): void {
    this.#tally.take();
    this.#unsent = [];
  }

  /** Flushes once more, for about `waitMs`. */
  async stop(waitMs: number): Promise<void> {
    this.#stop.abort();
    this.#unsent.push(...this.#take());
    await this.#flush(waitMs);
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    this.#isFlushing = true;
    do {
      await this.#flush(DELIVERY_MS);
      await sleep(this.#dependencies.clock, FLUSH_INTERVAL_MS, signal).catch(() => {});
    } while (!signal.aborted && (!this.#tally.isEmpty || this.#unsent.length > 0));
    this.#isFlushing = false;
  }

  #take(): DeliveredEntry[] {
    return this.#tally.take().map((entry) => this.#dependencies.outbox.identify(entry));
  }

  /** Never rejects. */
  async #flush(waitMs: number): Promise<void> {
    const { outbox } = this.#dependencies;
    if (this.#unsent.length === 0) this.#unsent = this.#take();
    try {
      while (this.#unsent.length > 0) {
        const items = this.#unsent.slice(0, DELIVERY_ENTRIES_MAX);
        await outbox.send(items, waitMs);
        if (this.#unsent[0] === items[0]) this.#unsent.splice(0, items.length);
      }
    } catch {
      // The next flush sends them again.
    }
  }
}
