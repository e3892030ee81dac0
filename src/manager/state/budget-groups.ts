/** An index of the services that share a disruption budget. */
import type { ServiceId } from '../../model/ids.ts';
import { type Service, STACK_LABEL } from '../../model/objects.ts';
import type { Change } from './actions.ts';
import type { Follower, StateView } from './view.ts';

/** Identifies the service's group; undefined if it is in none. A group never reaches beyond its stack. */
export function budgetGroupOf({ spec, pendingDelete }: Service): string | undefined {
  const group = spec.disruptionBudget?.group;
  return group === undefined || pendingDelete ? undefined : JSON.stringify([spec.labels[STACK_LABEL], group]);
}

/** Obtain with `view.derived(budgetGroups)`. */
export class BudgetGroups implements Follower {
  readonly #members = new Map<string, Set<ServiceId>>();

  constructor(view: StateView) {
    for (const service of view.all('service')) this.#add(service);
  }

  /** The services whose tasks count together with this one's, itself included. Empty if it is in no group. */
  membersWith(service: Service): Iterable<ServiceId> {
    return this.#members.get(budgetGroupOf(service) ?? '') ?? [];
  }

  changed(change: Change): void {
    if (change.table !== 'service') return;
    if (change.before !== null) this.#remove(change.before);
    if (change.after !== null) this.#add(change.after);
  }

  #add(service: Service): void {
    const key = budgetGroupOf(service);
    if (key !== undefined) this.#members.set(key, (this.#members.get(key) ?? new Set()).add(service.id));
  }

  #remove(service: Service): void {
    const key = budgetGroupOf(service) ?? '';
    const members = this.#members.get(key);
    if (members?.delete(service.id) === true && members.size === 0) this.#members.delete(key);
  }
}

/** Factory for `view.derived`. */
export function budgetGroups(view: StateView): BudgetGroups {
  return new BudgetGroups(view);
}
