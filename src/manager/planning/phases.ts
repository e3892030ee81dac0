/** How planners and phases declare their order, and the check of those declarations. */
import { assert } from '../../base/assert.ts';
import type { Planner } from '../state/planner.ts';

interface Ordered {
  readonly name: string;
  /** The planners or phases that must have run before this one in an iteration, each with the reason. */
  readonly follows?: Readonly<Record<string, string>>;
}

export interface NamedPlanner extends Ordered {
  readonly plan: Planner;
  /** Set on the first planner, whose first actions are never split between two batches. */
  readonly opens?: true;
  /** Set on the last planner, which patches each task at most once (see `Store.tentatively`). */
  readonly concludes?: true;
}

export interface Phase extends Ordered {
  readonly planners: readonly NamedPlanner[];
}

/** The planners of all phases, as they are listed. Asserts that this order meets every declaration. */
export function inOrder(phases: readonly Phase[]): NamedPlanner[] {
  const done = new Set<string>();
  const begin = ({ name, follows = {} }: Ordered): void => {
    for (const [earlier, reason] of Object.entries(follows))
      assert(done.has(earlier), `${name} must follow ${earlier}: ${reason}`);
  };
  const end = ({ name }: Ordered): void => {
    assert(!done.has(name), `the name ${name} is used twice`);
    done.add(name);
  };
  const all = phases.flatMap(({ planners }) => planners);
  for (const phase of phases) {
    begin(phase);
    for (const planner of phase.planners) {
      begin(planner);
      assert(!planner.opens || planner === all[0], `${planner.name} must be first`);
      assert(!planner.concludes || planner === all.at(-1), `${planner.name} must be last`);
      end(planner);
    }
    end(phase);
  }
  return all;
}
