/** The form of a mutant of the mix: a deliberate defect that fresh seeds must catch. */
import type { Draws } from '../../draws.ts';

export interface Mutant {
  /** What is wrong. */
  readonly defect: string;
  /** The file in `promises/` whose check must object, without `.ts`. */
  readonly promise: string;
  /** The violation that counts as a catch. No other problem does. */
  readonly violation: RegExp;
  /** Patches the defect in, and returns the undo function. `patches.ts` has the means. */
  readonly patch: () => () => void;
  /** Overrides of every seed's draws that put the promise at stake, above all a `theme` of features. */
  readonly stake: Partial<Draws>;
}
