/** Raises the cluster's feature level as soon as every manager supports a higher one. Runs on the leader. */
import { type Clock, sleep } from '../../../base/clock.ts';
import type { Logger } from '../../../base/log.ts';
import type { Proposer } from '../../state/actions.ts';
import { clusterLevel, planRaise } from '../../state/feature-levels.ts';
import type { StoreStateMachine } from '../../state/state-machine.ts';

/** Delay before retrying a raise that was not applied. */
const RETRY_MS = 1_000;

export interface LevelRaiserDependencies {
  readonly stateMachine: StoreStateMachine;
  readonly proposer: Proposer;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Proposes raises, one at a time, for one term of leadership. */
export class LevelRaiser {
  readonly #dependencies: LevelRaiserDependencies;
  readonly #abort = new AbortController();
  #isRaising = false;
  #done: Promise<void> = Promise.resolve();

  constructor(dependencies: LevelRaiserDependencies) {
    this.#dependencies = dependencies;
  }

  /** Call when leadership begins and whenever a node changes. */
  wake(): void {
    if (!this.#isRaising) this.#done = this.#raise();
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('no longer the leader'));
    await this.#done;
  }

  async #raise(): Promise<void> {
    const { stateMachine, proposer, clock, log } = this.#dependencies;
    const { store, features } = stateMachine;
    const { signal } = this.#abort;
    this.#isRaising = true;
    while (!signal.aborted) {
      const actions = planRaise(store, features.supported);
      if (actions.length === 0) break;
      const result = await proposer.propose(actions, signal);
      if (result.kind === 'applied') log.info('feature level raised', { level: clusterLevel(store) });
      else await sleep(clock, RETRY_MS, signal).catch(() => {});
    }
    this.#isRaising = false;
  }
}
