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
} from '../../model/workload/selection.ts';
import type { Change } from './actions.ts';
import type { Follower, StateView } from './view.ts';

/** The selectors of a stack that have the same label keys, by their values. */
interface Shape {
  readonly keys: readonly string[];
  readonly byValues: Map<string, Map<ServiceId, Service>>;
}

const valuesOf = (keys: readonly string[], labels: Labels): string =>
  JSON.stringify(keys.map((key) => labels[key] ?? null));

/** The selector services by their labels. One that is being removed selects nothing. */
class SelectorIndex implements Follower {
  /** By stack and label keys. A stack has few sets of keys, however many selectors it has. */
  readonly #shapes = new Map<string, Map<string, Shape>>();

  constructor(view: StateView) {
    for (const service of view.all('service')) this.#put(service, true);
  }

  /** The services whose labels match, by id. */
  candidates(subject: Selectable): Service[] {
    const shapes = this.#shapes.get(stackOf(subject));
    if (shapes === undefined) return [];
    const { labels } = subject.task.container;
    return [...shapes.values()]
      .flatMap(({ keys, byValues }) => [...(byValues.get(valuesOf(keys, labels))?.values() ?? [])])
      .sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  changed({ table, before, after }: Change): void {
    if (table !== 'service') return;
    if (before !== null) this.#put(before, false);
    if (after !== null) this.#put(after, true);
  }

  #put(service: Service, isMember: boolean): void {
    const { selector } = service.spec;
    if (selector === undefined || service.pendingDelete) return;
    const keys = Object.keys(selector.labels).sort();
    if (keys.length === 0) return;
    const [stack, name, values] = [
      stackOf(service.spec),
      JSON.stringify(keys),
      valuesOf(keys, selector.labels),
    ];
    const shapes = this.#shapes.getOrInsertComputed(stack, () => new Map());
    const { byValues } = shapes.getOrInsertComputed(name, () => ({ keys, byValues: new Map() }));
    const services = byValues.getOrInsertComputed(values, () => new Map());
    if (isMember) services.set(service.id, service);
    else services.delete(service.id);
    if (services.size === 0) byValues.delete(values);
    if (byValues.size === 0) shapes.delete(name);
    if (shapes.size === 0) this.#shapes.delete(stack);
  }
}

const selectorIndex = (view: StateView): SelectorIndex => new SelectorIndex(view);

/** The selector services that select the task, whatever its state. */
export function selectorsOfTask(view: StateView, task: Task): Service[] {
  const candidates = view.derived(selectorIndex).candidates(selectableOf(task));
  return candidates.filter(({ spec }) => selectsTask(spec, task));
}

/** The selector services that select tasks of this spec. */
export function selectorsOfSpec(view: StateView, other: ServiceSpec): Service[] {
  const candidates = view.derived(selectorIndex).candidates(other);
  return candidates.filter(({ spec }) => selectsSpec(spec, other));
}

const labelKeys = (stack: string, labels: Labels): string[] =>
  Object.entries(labels).map((label) => JSON.stringify([stack, ...label]));

/** The services that have a container label, in their spec or in one of their tasks. Built for the first selector. */
class LabelIndex implements Follower {
  /** By stack and label: how many specs and tasks of each service have it. */
  readonly #counts = new Map<string, Map<ServiceId, number>>();

  constructor(view: StateView) {
    for (const { id, spec } of view.all('service')) this.#count(id, spec, 1);
    for (const task of view.all('task')) this.#count(task.serviceId, selectableOf(task), 1);
  }

  /** The services that have the selector's rarest label. */
  candidates(spec: ServiceSpec): ServiceId[] {
    const [rarest] = labelKeys(stackOf(spec), spec.selector?.labels ?? {})
      .map((key) => this.#counts.get(key))
      .sort((a, b) => (a?.size ?? 0) - (b?.size ?? 0));
    return [...(rarest?.keys() ?? [])].sort();
  }

  changed({ table, before, after }: Change): void {
    if (table === 'service' && before?.spec !== after?.spec) {
      if (before !== null) this.#count(before.id, before.spec, -1);
      if (after !== null) this.#count(after.id, after.spec, 1);
    } else if (table === 'task') {
      if (before?.spec === after?.spec && before?.serviceAnnotations === after?.serviceAnnotations) return;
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
