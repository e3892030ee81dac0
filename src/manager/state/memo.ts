/** Results that many objects share, kept until the state changes. */
import type { DerivedState, StateView } from './view.ts';

class Memo<T> implements DerivedState {
  readonly results = new Map<string, T>();

  changed(): void {
    if (this.results.size > 0) this.results.clear();
  }
}

/** A cache for each view. `compute` must depend only on the state and the key. */
export function newMemo<T>(): (view: StateView, key: string, compute: () => T) => T {
  const create = (): Memo<T> => new Memo();
  return (view, key, compute) => view.derived(create).results.getOrInsertComputed(key, compute);
}
