/** What the check of every new service needs of the whole state, maintained incrementally. */
import { providerNames } from '../../model/placement/sharing.ts';
import type { Service } from '../../model/objects.ts';
import { taskSpecsInUse } from '../../model/status/dependency-status.ts';
import type { Change } from '../state/actions.ts';
import type { DerivedState, StateView } from '../state/view.ts';
import { stackOf } from './patterns.ts';

const LABELLED = ['service', 'network', 'secret', 'config'] as const;

/** The services whose namespaces or volumes the service's tasks use. */
export function providersOf(service: Service): string[] {
  return taskSpecsInUse(service).flatMap(providerNames);
}

/** Obtain with `view.derived(stackIndex)`. */
export class StackIndex implements DerivedState {
  /** The names of all stacks, by their lower case, which is how DNS compares them. */
  readonly stacks = new Map<string, string[]>();
  /** The ids of the services that have providers. */
  readonly sharers = new Set<string>();
  /** The services on each network: by network id, stack and service id. */
  readonly networkUsers = new Map<string, Map<string, Map<string, Service>>>();
  /** The lower-case names of the services without a stack or a network, by id. */
  readonly unattached = new Map<string, string>();
  readonly #objectsByStack = new Map<string, number>();

  constructor(view: StateView) {
    for (const table of ['stack', ...LABELLED] as const)
      for (const after of view.all(table))
        this.changed({ table, id: after.id, before: null, after } as Change);
  }

  changed(change: Change): void {
    const { table, id, before, after } = change;
    if (table === 'stack') this.#count(id, Number(after !== null) - Number(before !== null));
    if (table !== 'service' && table !== 'network' && table !== 'secret' && table !== 'config') return;
    if (after !== null) this.#count(stackOf(after.spec), 1);
    if (before !== null) this.#count(stackOf(before.spec), -1);
    if (table !== 'service') return;
    if (after !== null && providersOf(after).length > 0) this.sharers.add(id);
    else this.sharers.delete(id);
    if (after?.spec.task.networks.length === 0 && stackOf(after.spec) === '')
      this.unattached.set(id, after.spec.name.toLowerCase());
    else this.unattached.delete(id);
    if (before !== null) this.#useNetworks(before, false);
    if (after !== null) this.#useNetworks(after, true);
  }

  #useNetworks(service: Service, isUser: boolean): void {
    const stack = stackOf(service.spec);
    for (const { target } of taskSpecsInUse(service).flatMap(({ networks }) => networks)) {
      const stacks = this.networkUsers.getOrInsertComputed(target, () => new Map());
      const users = stacks.getOrInsertComputed(stack, () => new Map());
      if (isUser) users.set(service.id, service);
      else users.delete(service.id);
      if (users.size === 0) stacks.delete(stack);
      if (stacks.size === 0) this.networkUsers.delete(target);
    }
  }

  #count(stack: string, step: number): void {
    if (stack === '') return;
    const before = this.#objectsByStack.get(stack) ?? 0;
    const after = before + step;
    if (after === 0) this.#objectsByStack.delete(stack);
    else this.#objectsByStack.set(stack, after);
    if (before > 0 === after > 0) return;
    const lower = stack.toLowerCase();
    const others = (this.stacks.get(lower) ?? []).filter((name) => name !== stack);
    if (after > 0) this.stacks.set(lower, [...others, stack]);
    else if (others.length > 0) this.stacks.set(lower, others);
    else this.stacks.delete(lower);
  }
}

/** Factory for `view.derived`. */
export function stackIndex(view: StateView): StackIndex {
  return new StackIndex(view);
}
