/**
 * Delivers a daemon's audit entries to the leader.
 * Invariants:
 * - `require` resolves only once its entry is committed.
 * - `offer` never rejects, and waits no longer than its timeout. What it cannot deliver by then goes to the daemon's log
 *   and into a bounded queue.
 */
import { type Clock, sleep } from '../base/clock.ts';
import { errorMessage, SwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { type Random, randomBase36 } from '../base/random.ts';
import { type AuditEntry, DELIVERY_ENTRIES_MAX, type DeliveredEntry } from '../model/audit/record.ts';

export const QUEUED_ENTRIES_MAX = 1_000;
/** Time for one delivery. It covers an election. */
export const DELIVERY_MS = 10_000;
/** Delay before queued entries are sent, so that those of one command travel together. */
const GATHER_MS = 250;
const RETRY_MS = 2_000;

export interface OutboxDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  deliver(entries: readonly DeliveredEntry[], signal: AbortSignal): Promise<unknown>;
}

export class AuditOutbox {
  /** Entries that found the queue full. They are in the daemon's log only. */
  dropped = 0;
  readonly #dependencies: OutboxDependencies;
  readonly #stop = new AbortController();
  readonly #idPrefix: string;
  #sequence = 0;
  #queue: DeliveredEntry[] = [];
  #draining: Promise<void> | null = null;

  constructor(dependencies: OutboxDependencies) {
    this.#dependencies = dependencies;
    this.#idPrefix = randomBase36(dependencies.random, 8);
  }

  get queued(): number {
    return this.#queue.length;
  }

  /** Gives the entry an id. Ids rise, because they order the records of one log entry. */
  identify(entry: AuditEntry): DeliveredEntry {
    return { id: `${this.#idPrefix}${(this.#sequence++).toString(36).padStart(8, '0')}`, entry };
  }

  /** Throws UNAVAILABLE if the entry cannot be recorded. */
  async require(entry: AuditEntry): Promise<void> {
    try {
      await this.send([this.identify(entry)], DELIVERY_MS);
    } catch (cause) {
      throw new SwarmdError(
        'UNAVAILABLE',
        `${entry.operation} is refused because the audit log cannot record it (${errorMessage(cause)}); try again, or use this node's unix socket without a token`,
      );
    }
  }

  async offer(entry: AuditEntry, waitMs: number): Promise<void> {
    const item = this.identify(entry);
    // A queue means that the last attempt failed, and another would only delay the caller.
    if (waitMs > 0 && this.#queue.length === 0 && (await this.#tried([item], waitMs))) return;
    this.log(entry);
    // The oldest are kept, so that a flood cannot erase what came before it.
    if (this.#queue.length >= QUEUED_ENTRIES_MAX) this.dropped++;
    else this.#queue.push(item);
    this.#draining ??= this.#drain();
  }

  log({ caller, operation, objects, detail, count }: AuditEntry): void {
    const object = objects.at(-1)?.name;
    const fields = { user: caller.name, from: caller.from, operation, object, detail, count };
    this.#dependencies.log.info('audited call', fields);
  }

  /** Forgets the queue, whose entries belong to a cluster that this node has left. */
  clear(): void {
    this.dropped += this.#queue.length;
    this.#queue = [];
  }

  /** Tries once more to deliver the queue, for at most `waitMs`. */
  async stop(waitMs: number): Promise<void> {
    if (this.#queue.length > 0) await this.#tried(this.#queue.slice(0, DELIVERY_ENTRIES_MAX), waitMs);
    this.#stop.abort(new SwarmdError('CANCELLED', 'the daemon is stopping'));
    await this.#draining;
  }

  /** Rejects after `waitMs` even if the delivery ignores its signal. */
  async send(items: readonly DeliveredEntry[], waitMs: number): Promise<void> {
    const { clock, deliver } = this.#dependencies;
    const attempt = new AbortController();
    const signal = AbortSignal.any([attempt.signal, this.#stop.signal]);
    const timeout = sleep(clock, waitMs, signal).then(() => {
      throw new SwarmdError('TIMEOUT', `no leader committed it within ${waitMs} ms`);
    });
    try {
      await Promise.race([timeout, Promise.try(deliver, items, signal)]);
    } finally {
      attempt.abort(new SwarmdError('CANCELLED', 'the delivery took too long'));
    }
  }

  #tried(items: readonly DeliveredEntry[], waitMs: number): Promise<boolean> {
    return this.send(items, waitMs).then(
      () => true,
      () => false,
    );
  }

  async #drain(): Promise<void> {
    const { signal } = this.#stop;
    let delayMs = GATHER_MS;
    do {
      await sleep(this.#dependencies.clock, delayMs, signal).catch(() => {});
      const queue = this.#queue;
      const items = queue.slice(0, DELIVERY_ENTRIES_MAX);
      const isSent = items.length > 0 && !signal.aborted && (await this.#tried(items, DELIVERY_MS));
      if (isSent) queue.splice(0, items.length);
      delayMs = isSent ? GATHER_MS : RETRY_MS;
    } while (this.#queue.length > 0 && !signal.aborted);
    this.#draining = null;
  }
}
