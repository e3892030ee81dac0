/** The form of a mutant of the mix: a deliberate defect that fresh seeds must catch. */
import { type Draws, healthyNetwork } from '../../draws.ts';
import type { Feature } from '../features.ts';

export interface Mutant {
  /** What is wrong. */
  readonly defect: string;
  /** The file in `promises/` whose check must object, without `.ts`; or `cluster-checks`. */
  readonly promise: string;
  /** The violation that counts as a catch. No other problem does. */
  readonly violation: RegExp;
  /** The violation comes while the operator acts, so a hunt need not wait for the cluster to converge. */
  readonly skipsHealing?: true;
  /** Patches the defect in, and returns the undo function. `patches.ts` has the means. */
  readonly patch: () => () => void;
  /**
   * Overrides of every seed's draws that put the promise at stake, above all a `theme` of features. Without
   * them, plain seeds must catch the mutant.
   */
  readonly stake?: Partial<Draws>;
}

/** A stake without faults and with one manager, so that nearly all events go to the theme. */
export function calm(theme: readonly Feature[], more: Partial<Draws> = {}): Partial<Draws> {
  return {
    theme,
    managers: 1,
    workers: 3,
    faults: new Set(),
    network: healthyNetwork,
    runtimeFailure: 0,
    heartbeatMs: 2_000,
    workloadEveryMs: 2_500,
    movesData: false,
    sizesHeartbeat: false,
    hasPressure: false,
    hasControllers: false,
    hasObjects: false,
    losesOverlay: false,
    ...more,
  };
}
