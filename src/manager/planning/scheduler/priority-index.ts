/** The priorities in use, so that a plan need not visit the services to learn that all are equal. */
import { tally } from '../../../base/tally.ts';
import { priorityOf } from '../../../model/placement/priority.ts';
import type { Change } from '../../state/actions.ts';
import type { DerivedState, StateView } from '../../state/view.ts';

/** Obtain with `view.derived(priorityIndex)`. */
export class PriorityIndex implements DerivedState<'service'> {
  readonly tables = ['service'] as const;
  readonly #serviceCounts = new Map<number, number>();

  constructor(view: StateView) {
    for (const service of view.all('service')) tally(this.#serviceCounts, priorityOf(service), 1);
  }

  get isUniform(): boolean {
    return this.#serviceCounts.size < 2;
  }

  hasBelow(priority: number): boolean {
    return this.#serviceCounts.keys().some((other) => other < priority);
  }

  changed(change: Change<'service'>): void {
    if (change.before !== null) tally(this.#serviceCounts, priorityOf(change.before), -1);
    if (change.after !== null) tally(this.#serviceCounts, priorityOf(change.after), 1);
  }
}

/** Factory for `view.derived`. */
export function priorityIndex(view: StateView): PriorityIndex {
  return new PriorityIndex(view);
}
