/**
 * Tracks proposals, which are queued until the driver's next iteration and then in flight until their entry commits.
 *
 * Invariants:
 * - Every proposal gets exactly one outcome.
 * - A proposal that entered the log is `refused` only if another entry was committed at its index.
 * - The queue is bounded in entries and bytes.
 */
import { errorMessage } from '../base/errors.ts';
import type { NotCommitted } from './transport/thread-messages.ts';
import type { ProposeOutcome, RefusalReason } from './types.ts';

interface Queued {
  readonly id: number;
  readonly data: Uint8Array;
}

/** An appended entry whose outcome is awaited, by the node's proposal `id` or by the driver through `resolve`. */
interface InFlight {
  readonly term: number;
  readonly id: number;
  readonly resolve: ((outcome: ProposeOutcome) => void) | null;
}

/** Limits of the proposal queue, beyond which proposals are refused as `busy`. */
export const proposalLimits = {
  queueEntries: 16_384,
  queueBytes: 64 * 1024 * 1024,
  /** Payload bytes per batch; the core accepts all of a batch or none. */
  batchBytes: 1024 * 1024,
} as const;

/** The reason given with the outcome `unknown` after the log failed with `error`. */
export function logFailed(error: unknown): string {
  return `the raft log failed while the change was in flight: ${errorMessage(error)}`;
}

export class Proposals {
  readonly #report: (ids: readonly number[], outcome: NotCommitted) => void;
  #queue: Queued[] = [];
  #queuedBytes = 0;
  readonly #inFlight = new Map<number, InFlight>();

  /** `report` is called with the proposals that did not commit. */
  constructor(report: (ids: readonly number[], outcome: NotCommitted) => void) {
    this.#report = report;
  }

  get queued(): number {
    return this.#queue.length;
  }

  /** Queues a proposal; a full queue refuses it as busy. */
  enqueue(id: number, data: Uint8Array, leaderId: number | null): void {
    const bytes = this.#queuedBytes + data.length;
    if (this.#queue.length >= proposalLimits.queueEntries || bytes > proposalLimits.queueBytes) {
      this.#report([id], { kind: 'refused', reason: 'busy', leaderId });
      return;
    }
    this.#queue.push({ id, data });
    this.#queuedBytes = bytes;
  }

  /**
   * Passes the queue to the core in batches. `propose` returns whether the core accepted a batch, and `place` the term
   * and index of its last entry.
   */
  submit(
    propose: (payloads: readonly Uint8Array[]) => boolean,
    place: () => { readonly term: number; readonly lastIndex: number },
    refusal: () => { readonly reason: RefusalReason; readonly leaderId: number | null },
  ): void {
    const queue = this.#takeQueue();
    for (let start = 0; start < queue.length;) {
      const end = batchEnd(queue, start);
      const batch = queue.slice(start, end);
      start = end;
      if (!propose(batch.map(({ data }) => data))) {
        this.#report(idsOf(batch), { kind: 'refused', ...refusal() });
        continue;
      }
      const { term, lastIndex } = place();
      const first = lastIndex - batch.length + 1;
      batch.forEach(({ id }, position) => this.#inFlight.set(first + position, { term, id, resolve: null }));
    }
  }

  /** Tracks an entry that is already in the log, and resolves with its outcome. */
  track(index: number, term: number): Promise<ProposeOutcome> {
    return new Promise((resolve) => {
      this.#inFlight.set(index, { term, id: 0, resolve });
    });
  }

  /** Returns the id of the proposal committed at `index`, or 0. A proposal that this entry replaced is refused. */
  committed(index: number, term: number): number {
    const waiting = this.#inFlight.get(index);
    if (waiting === undefined) return 0;
    this.#inFlight.delete(index);
    if (waiting.term !== term) {
      this.#settle([waiting], { kind: 'refused', reason: 'not-leader', leaderId: null });
      return 0;
    }
    waiting.resolve?.({ kind: 'committed', index, result: undefined });
    return waiting.id;
  }

  /** Refuses every queued proposal. */
  refuseQueued(reason: RefusalReason, leaderId: number | null): void {
    const queue = this.#takeQueue();
    if (queue.length > 0) this.#report(idsOf(queue), { kind: 'refused', reason, leaderId });
  }

  /** Gives every proposal in flight the outcome `unknown`. */
  abandon(reason: string): void {
    const waiting = [...this.#inFlight.values()];
    this.#inFlight.clear();
    this.#settle(waiting, { kind: 'unknown', reason });
  }

  #takeQueue(): Queued[] {
    const queue = this.#queue;
    this.#queue = [];
    this.#queuedBytes = 0;
    return queue;
  }

  #settle(waiting: readonly InFlight[], outcome: NotCommitted): void {
    const ids: number[] = [];
    for (const { id, resolve } of waiting) {
      if (resolve === null) ids.push(id);
      else resolve(outcome);
    }
    if (ids.length > 0) this.#report(ids, outcome);
  }
}

function idsOf(queued: readonly Queued[]): number[] {
  return queued.map(({ id }) => id);
}

function batchEnd(queue: readonly Queued[], start: number): number {
  let bytes = 0;
  let end = start;
  while (end < queue.length) {
    bytes += (queue[end] as Queued).data.length;
    if (bytes > proposalLimits.batchBytes && end > start) break;
    end++;
  }
  return end;
}
