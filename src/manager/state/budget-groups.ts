/** An index of the services that share a disruption budget. */
import { SetMap } from '../../base/set-map.ts';
import type { ServiceId } from '../../model/ids.ts';
import { type Service, STACK_LABEL } from '../../model/objects.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

/** Identifies the service's group; undefined if it is in none. A group never reaches beyond its stack. */
export function budgetGroupOf({ spec, pendingDelete }: Service): string | undefined {
  const group = spec.disruptionBudget?.group;
  return group === undefined || pendingDelete ? undefined : JSON.stringify([spec.labels[STACK_LABEL], group]);
}

/** Obtain with `view.derived(budgetGroups)`. */
export class BudgetGroups implements DerivedState<'service'> {
  readonly tables = ['service'] as const;
  readonly #members = new SetMap<ServiceId>();

  constructor(view: StateView) {
    for (const service of view.all('service')) this.#put(service, true);
  }

  /** The services whose tasks count together with this one's, itself included. Empty if it is in no group. */
  membersWith(service: Service): Iterable<ServiceId> {
    return this.#members.get(budgetGroupOf(service) ?? '');
  }

  changed(change: Change<'service'>): void {
    if (change.before !== null) this.#put(change.before, false);
    if (change.after !== null) this.#put(change.after, true);
  }

  #put(service: Service, isMember: boolean): void {
    const key = budgetGroupOf(service);
    if (key !== undefined) this.#members.set(key, service.id, isMember);
  }
}

/** Factory for `view.derived`. */
export function budgetGroups(view: StateView): BudgetGroups {
  return new BudgetGroups(view);
}
