/**
 * Incrementally maintained indexes between selector services and what they select. Neither direction examines the
 * services that do not match.
 */
import type { ServiceId } from '../../model/ids.ts';
import type { Service, Task } from '../../model/objects.ts';
import type { Labels, ServiceSpec } from '../../model/spec.ts';
import {
  type Selectable,
  selectableOf,
  selectsSpec,
  selectsTask,
  stackOf,
} from '../../model/network/selection.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

/** Selectors whose sorted labels begin alike: those that have no more labels, and the others by their next one. */
interface Branch {
  readonly services: Map<ServiceId, Service>;
  readonly next: Map<string, Branch>;
}

const newBranch = (): Branch => ({ services: new Map(), next: new Map() });

const labelKeys = (stack: string, labels: Labels): string[] =>
  Object.entries(labels).map((label) => JSON.stringify([stack, ...label]));

/** The selector services by their labels. One that is being removed selects nothing. */
class SelectorIndex implements DerivedState<'service'> {
  readonly tables = ['service'] as const;
  /** A trie, so that a lookup follows only the labels that the subject has. */
  readonly #root = newBranch();
  /** How many selector services a stack has on a network, by both. */
  readonly #onNetwork = new Map<string, number>();

  constructor(view: StateView) {
    for (const service of view.all('service')) this.#put(service, true);
  }

  /** The services whose labels match, by id. */
  candidates(subject: Selectable): Service[] {
    if (this.#root.next.size === 0) return [];
    const keys = labelKeys(stackOf(subject), subject.task.container.labels);
    const below = (branch: Branch | undefined): Service[] =>
      branch === undefined
        ? []
        : [...branch.services.values(), ...keys.flatMap((key) => below(branch.next.get(key)))];
    return below(this.#root).sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  hasAny(stack: string, networkId: string): boolean {
    return this.#onNetwork.has(`${stack}/${networkId}`);
  }

  changed({ before, after }: Change<'service'>): void {
    if (before !== null) this.#put(before, false);
    if (after !== null) this.#put(after, true);
  }

  #put(service: Service, isMember: boolean): void {
    const { selector } = service.spec;
    if (selector === undefined || service.pendingDelete) return;
    for (const { target } of service.spec.task.networks) {
      const key = `${stackOf(service.spec)}/${target}`;
      const count = (this.#onNetwork.get(key) ?? 0) + (isMember ? 1 : -1);
      if (count > 0) this.#onNetwork.set(key, count);
      else this.#onNetwork.delete(key);
    }
    const visit = ({ services, next }: Branch, [key, ...rest]: readonly string[]): void => {
      if (key !== undefined) {
        const branch = next.getOrInsertComputed(key, newBranch);
        visit(branch, rest);
        if (branch.services.size + branch.next.size === 0) next.delete(key);
      } else if (isMember) services.set(service.id, service);
      else services.delete(service.id);
    };
    const keys = labelKeys(stackOf(service.spec), selector.labels).sort();
    if (keys.length > 0) visit(this.#root, keys);
  }
}

const selectorIndex = (view: StateView): SelectorIndex => new SelectorIndex(view);

/** The selector services that select the task, whatever its state. */
export function selectorsOfTask(view: StateView, task: Task): Service[] {
  const candidates = view.derived(selectorIndex).candidates(selectableOf(task));
  return candidates.filter(({ spec }) => selectsTask(spec, task));
}

/** Whether the task's stack has a selector service on one of its networks. Outside stacks, nothing relates the two. */
export function mayCallSelector(view: StateView, { serviceAnnotations, spec }: Task): boolean {
  const stack = stackOf(serviceAnnotations);
  return (
    stack !== '' && spec.networks.some(({ target }) => view.derived(selectorIndex).hasAny(stack, target))
  );
}

/** The selector services that select tasks of this spec. */
export function selectorsOfSpec(view: StateView, other: ServiceSpec): Service[] {
  const candidates = view.derived(selectorIndex).candidates(other);
  return candidates.filter(({ spec }) => selectsSpec(spec, other));
}

/** The services that have a container label, in their spec or in one of their tasks. Built for the first selector. */
class LabelIndex implements DerivedState {
  /** By stack and label: how many specs and tasks of each service have it. */
  readonly #counts = new Map<string, Map<ServiceId, number>>();

  constructor(view: StateView) {
    for (const { id, spec } of view.all('service')) this.#count(id, spec, 1);
    for (const task of view.all('task')) this.#count(task.serviceId, selectableOf(task), 1);
  }

  /** The services that have the selector's rarest label. */
  candidates(spec: ServiceSpec): ServiceId[] {
    const [rarest] = labelKeys(stackOf(spec), spec.selector?.labels ?? {})
      .map((key) => this.#counts.get(key) ?? new Map<ServiceId, number>())
      .sort((a, b) => a.size - b.size);
    return [...(rarest?.keys() ?? [])].sort();
  }

  changed({ table, before, after }: Change): void {
    if (table === 'service' && before?.spec !== after?.spec) {
      if (before !== null) this.#count(before.id, before.spec, -1);
      if (after !== null) this.#count(after.id, after.spec, 1);
    } else if (table === 'task') {
      const hasSameLabels = before?.spec === after?.spec && before?.podMetadata === after?.podMetadata;
      if (hasSameLabels && before?.serviceAnnotations === after?.serviceAnnotations) return;
      if (before !== null) this.#count(before.serviceId, selectableOf(before), -1);
      if (after !== null) this.#count(after.serviceId, selectableOf(after), 1);
    }
  }

  #count(id: ServiceId, subject: Selectable, change: 1 | -1): void {
    for (const key of labelKeys(stackOf(subject), subject.task.container.labels)) {
      const counts = this.#counts.getOrInsertComputed(key, () => new Map());
      const count = (counts.get(id) ?? 0) + change;
      if (count > 0) counts.set(id, count);
      else counts.delete(id);
      if (counts.size === 0) this.#counts.delete(key);
    }
  }
}

const labelIndex = (view: StateView): LabelIndex => new LabelIndex(view);

/** The tasks that the selector service selects, whatever their state. */
export function selectedTasks(view: StateView, spec: ServiceSpec): Task[] {
  const ids = view.derived(labelIndex).candidates(spec);
  return ids.flatMap((id) => [...view.tasksOfService(id)].filter((task) => selectsTask(spec, task)));
}

/** The services whose new tasks the selector service selects. */
export function selectedServices(view: StateView, spec: ServiceSpec): Service[] {
  const ids = view.derived(labelIndex).candidates(spec);
  return ids
    .flatMap((id) => view.get('service', id) ?? [])
    .filter((other) => !other.pendingDelete && selectsSpec(spec, other.spec));
}
