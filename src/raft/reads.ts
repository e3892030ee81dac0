/**
 * Batches linearizable reads, one batch per iteration, and tracks them until the leader confirms them.
 *
 * Invariants: no member reuses a batch's context, so an old response cannot confirm a new read; every read gets exactly
 * one index or error.
 */
import { SwarmdError } from '../base/errors.ts';
import type { Random } from '../base/random.ts';

interface Batch {
  readonly ids: number[];
  ticks: number;
}

const CONTEXT_LIMIT = 2 ** 48;

/** The error for an operation that needs a leader while none is known. */
export function noLeader(what: string): SwarmdError {
  return new SwarmdError('NO_LEADER', `${what}: this node knows no leader; try again when one is elected`);
}

/** The pending reads of one driver, by id. */
export class Reads {
  #queue: number[] = [];
  readonly #batches = new Map<number, Batch>();
  #context: number;

  constructor(random: Random) {
    // A counter with a random 48-bit start is unlikely to collide with another member's, or with its own before a
    // restart.
    this.#context = (random.uint32() % 0x1_0000) * 0x1_0000_0000 + random.uint32();
  }

  enqueue(id: number): void {
    this.#queue.push(id);
  }

  /** Turns the queue into one batch; returns its context, or null when nothing is queued. */
  startBatch(): number | null {
    if (this.#queue.length === 0) return null;
    this.#context = (this.#context + 1) % CONTEXT_LIMIT;
    // Zero means "no context".
    if (this.#context === 0) this.#context = 1;
    this.#batches.set(this.#context, { ids: this.#queue, ticks: 0 });
    this.#queue = [];
    return this.#context;
  }

  /** Removes a confirmed batch and returns its reads; empty if the batch is unknown or expired. */
  confirmed(context: number): readonly number[] {
    const batch = this.#batches.get(context);
    this.#batches.delete(context);
    return batch?.ids ?? [];
  }

  /** Requeues batches that have had no response for `maxTicks`, since their message may be lost. */
  tick(maxTicks: number): void {
    for (const [context, batch] of this.#batches) {
      batch.ticks++;
      if (batch.ticks < maxTicks) continue;
      this.#batches.delete(context);
      this.#queue.push(...batch.ids);
    }
  }

  get queued(): number {
    return this.#queue.length;
  }

  /** Removes and returns every unconfirmed read. */
  takeUnconfirmed(): number[] {
    const ids = [...this.#queue];
    for (const batch of this.#batches.values()) ids.push(...batch.ids);
    this.#queue = [];
    this.#batches.clear();
    return ids;
  }
}
