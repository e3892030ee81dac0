/** The distinct taints of all nodes, so that a plan need not visit the nodes to learn that there are none. */
import { tally } from '../../base/tally.ts';
import type { ClusterNode } from '../../model/objects.ts';
import { type Taint, taintText } from '../../model/placement/taints.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

export class TaintIndex implements DerivedState<'node'> {
  readonly tables = ['node'] as const;
  readonly #byText = new Map<string, Taint>();
  readonly #nodeCounts = new Map<string, number>();

  constructor(view: StateView) {
    for (const node of view.all('node')) this.#count(node, 1);
  }

  get taints(): readonly Taint[] {
    return [...this.#byText.values()];
  }

  changed(change: Change<'node'>): void {
    this.#count(change.before, -1);
    this.#count(change.after, 1);
  }

  #count(node: ClusterNode | null, by: 1 | -1): void {
    for (const taint of node?.spec.taints ?? []) {
      const text = taintText(taint);
      tally(this.#nodeCounts, text, by);
      if (this.#nodeCounts.has(text)) this.#byText.set(text, taint);
      else this.#byText.delete(text);
    }
  }
}

/** For `view.derived`. */
export function taintIndex(view: StateView): TaintIndex {
  return new TaintIndex(view);
}
