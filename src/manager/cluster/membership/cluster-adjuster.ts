/**
 * Adjusts the cluster to its nodes: the feature level to the managers' versions, and the heartbeat period to
 * the size.
 */
import { type Clock, sleep } from '../../../base/clock.ts';
import type { Logger } from '../../../base/log.ts';
import { heartbeatMsOf, type HeartbeatSteps } from '../../../model/session/lease.ts';
import { planHeartbeat } from '../dispatcher/core/cluster-size.ts';
import type { Proposer } from '../../state/actions.ts';
import { clusterLevel, planRaise } from '../../state/feature-levels.ts';
import type { StoreStateMachine } from '../../state/state-machine.ts';

/** Delay before retrying a change that was not applied. */
const RETRY_MS = 1_000;

export interface ClusterAdjusterDependencies {
  readonly stateMachine: StoreStateMachine;
  readonly proposer: Proposer;
  readonly clock: Clock;
  readonly log: Logger;
  readonly heartbeatSteps?: HeartbeatSteps | undefined;
}

/** Proposes changes, one at a time, for one term of leadership. */
export class ClusterAdjuster {
  readonly #dependencies: ClusterAdjusterDependencies;
  readonly #abort = new AbortController();
  #isAdjusting = false;
  #done: Promise<void> = Promise.resolve();

  constructor(dependencies: ClusterAdjusterDependencies) {
    this.#dependencies = dependencies;
  }

  /** Call when leadership begins and whenever a node changes. */
  wake(): void {
    if (!this.#isAdjusting) this.#done = this.#adjust();
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('no longer the leader'));
    await this.#done;
  }

  async #adjust(): Promise<void> {
    const { stateMachine, proposer, clock, log, heartbeatSteps } = this.#dependencies;
    const { store, features } = stateMachine;
    const { signal } = this.#abort;
    this.#isAdjusting = true;
    while (!signal.aborted) {
      const raise = planRaise(store, features.supported);
      const actions = raise.length > 0 ? raise : planHeartbeat(store, heartbeatSteps);
      if (actions.length === 0) break;
      const result = await proposer.propose(actions, signal);
      const [cluster] = store.all('cluster');
      if (result.kind !== 'applied') await sleep(clock, RETRY_MS, signal).catch(() => {});
      else if (raise.length > 0) log.info('feature level raised', { level: clusterLevel(store) });
      else
        log.info('cluster size changed', { nodes: store.count('node'), heartbeatMs: heartbeatMsOf(cluster) });
    }
    this.#isAdjusting = false;
  }
}
