/**
 * Workers' reports on their way to the log. While one batch is on its way the next one gathers: load makes batches larger,
 * not slower. Invariant: a report is answered only once it is committed, or with the reason why it is not.
 */
import { SwarmdError, toSwarmdError } from '../../base/errors.ts';
import { proposeAll } from '../api/propose-all.ts';
import type { Action, Proposer } from '../state/actions.ts';

/** Status updates taken but not yet proposed; over it reports are refused and the worker sends them again. */
const REPORTS_PENDING_MAX = 10_000;

/** The reports of one term of leadership, which ends with `signal`. */
export class StatusBatcher {
  readonly #proposer: Proposer;
  readonly #signal: AbortSignal;
  #gathering: { readonly actions: Action[]; readonly committed: Promise<void> } | null = null;
  /** Resolves when every batch so far is answered. */
  settled: Promise<void> = Promise.resolve();

  constructor(proposer: Proposer, signal: AbortSignal) {
    this.#proposer = proposer;
    this.#signal = signal;
  }

  /** Rejects with RESOURCE_EXHAUSTED or UNAVAILABLE where the worker has to send the report again. */
  async commit(report: readonly Action[]): Promise<void> {
    if (this.#gathering === null) {
      const actions = [...report];
      this.#gathering = { actions, committed: this.settled.then(() => this.#propose(actions)) };
      this.settled = this.#gathering.committed.catch(() => {});
    } else if (this.#gathering.actions.length + report.length > REPORTS_PENDING_MAX) {
      throw new SwarmdError(
        'RESOURCE_EXHAUSTED',
        'too many status reports are waiting; send them again later',
      );
    } else this.#gathering.actions.push(...report);
    await this.#gathering.committed;
  }

  async #propose(actions: readonly Action[]): Promise<void> {
    this.#gathering = null;
    const interruption = await proposeAll(this.#proposer, actions, this.#signal).catch((cause: unknown) => {
      throw toSwarmdError(cause);
    });
    if (interruption === null) return;
    const { kind } = interruption.result;
    throw new SwarmdError('UNAVAILABLE', `the status report was not taken (${kind}); send it again`);
  }
}
