/** Runs the plans of core/notes.ts for one term of leadership. It has a timer only while a node flaps. */
import type { Clock } from '../../../base/clock.ts';
import type { RaftStatus } from '../../../raft/types.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext } from '../../calls/context.ts';
import { Rounds } from '../rounds.ts';
import type { Action, Change } from '../../state/actions.ts';
import { FLAP_MS_MAX, hasDeferredAlert, planElection, planLosses } from './core/notes.ts';

const RETRY_MS = 1_000;

export class NodeNoter {
  readonly #context: ApiContext;
  readonly #abort = new AbortController();
  readonly #rounds: Rounds;
  /** The status at the election, until that is noted. */
  #elected: RaftStatus | null;

  constructor(context: ApiContext, clock: Clock, elected: RaftStatus) {
    this.#context = context;
    this.#elected = elected;
    this.#rounds = new Rounds(clock, () => this.#run().catch(() => this.#rounds.runWithin(RETRY_MS)));
    this.#rounds.runWithin(0);
  }

  changed(changes: readonly Change[]): void {
    if (changes.some(({ table, after }) => table === 'node' && after !== null && hasDeferredAlert(after)))
      this.#rounds.runWithin(FLAP_MS_MAX);
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('no longer the leader'));
    await this.#rounds.stop();
  }

  async #run(): Promise<void> {
    const context = this.#context;
    const elected = this.#elected;
    const { signal } = this.#abort;
    if (elected !== null)
      await commitLatest(context, () => planElection(context.view, elected, context.nowMs()), signal);
    this.#elected = null;
    const losses = (): Action[] => {
      const { actions, waitMs } = planLosses(context.view, context.nowMs());
      if (waitMs < Infinity) this.#rounds.runWithin(Math.max(waitMs, RETRY_MS));
      return actions;
    };
    await commitLatest(context, losses, signal);
  }
}
