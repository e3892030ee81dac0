/**
 * Group commit for workers' status reports: while one batch is in flight the next accumulates, so load makes batches
 * larger rather than slower. A report is acknowledged only after it is committed.
 */
import { SwarmdError, toSwarmdError } from '../../../base/errors.ts';
import { proposeAll } from '../../state/propose-all.ts';
import type { Action, Proposer } from '../../state/actions.ts';

/** Limit on status updates waiting to be proposed. Beyond it reports are rejected, and workers retry them. */
const REPORTS_PENDING_MAX = 10_000;

/** Batches the reports of one leadership term, which ends when `signal` aborts. */
export class StatusBatcher {
  readonly #proposer: Proposer;
  readonly #signal: AbortSignal;
  #nextBatch: { readonly actions: Action[]; readonly committed: Promise<void> } | null = null;
  /** Resolves when all batches so far have settled. */
  settled: Promise<void> = Promise.resolve();

  constructor(proposer: Proposer, signal: AbortSignal) {
    this.#proposer = proposer;
    this.#signal = signal;
  }

  /** Rejects with RESOURCE_EXHAUSTED or UNAVAILABLE if the worker must retry the report. */
  async commit(report: readonly Action[]): Promise<void> {
    if (this.#nextBatch === null) {
      const actions = [...report];
      this.#nextBatch = { actions, committed: this.settled.then(() => this.#propose(actions)) };
      this.settled = this.#nextBatch.committed.catch(() => {});
    } else if (this.#nextBatch.actions.length + report.length > REPORTS_PENDING_MAX) {
      throw new SwarmdError(
        'RESOURCE_EXHAUSTED',
        'too many status reports are waiting; send them again later',
      );
    } else this.#nextBatch.actions.push(...report);
    await this.#nextBatch.committed;
  }

  async #propose(actions: readonly Action[]): Promise<void> {
    this.#nextBatch = null;
    const interruption = await proposeAll(this.#proposer, actions, this.#signal).catch((cause: unknown) => {
      throw toSwarmdError(cause);
    });
    if (interruption === null) return;
    const { kind } = interruption.result;
    throw new SwarmdError('UNAVAILABLE', `the status report was not committed (${kind}); send it again`);
  }
}
