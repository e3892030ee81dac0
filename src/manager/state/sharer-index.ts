/** An incrementally maintained index from each provider to the services that share with it. */
import { SetMap } from '../../base/set-map.ts';
import type { ServiceId } from '../../model/ids.ts';
import type { Service, Task } from '../../model/objects.ts';
import { providerNames } from '../../model/placement/sharing.ts';
import type { TaskSpec } from '../../model/spec.ts';
import { releasedTemplate } from '../../model/status/dependency-status.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

/** The spec that decides a service's group: the one that its new tasks get, so a held update has no effect yet. */
export function groupSpec(service: Service): TaskSpec {
  return releasedTemplate(service).task;
}

/** Obtain with `view.derived(sharerIndex)`. */
export class SharerIndex implements DerivedState<'service'> {
  readonly tables = ['service'] as const;
  readonly #view: StateView;
  readonly #byProvider = new SetMap<ServiceId>();

  constructor(view: StateView) {
    this.#view = view;
    for (const service of view.all('service')) this.#put(service, true);
  }

  get isEmpty(): boolean {
    return this.#byProvider.isEmpty;
  }

  /** The services whose tasks may share with `provider`: by their spec, or by the one before an update. */
  sharersOf(provider: string): Service[] {
    return [...this.#byProvider.get(provider)]
      .sort()
      .flatMap((id) => this.#view.get('service', id) ?? [])
      .filter(({ pendingDelete }) => !pendingDelete);
  }

  /** The service, its providers and sharers, and theirs in turn. */
  linkedWith(service: Service): Service[] {
    const linked = new Set([service]);
    for (const one of linked) {
      for (const sharer of this.sharersOf(one.spec.name)) linked.add(sharer);
      for (const name of providerNames(groupSpec(one))) linked.add(this.#view.byName('service', name) ?? one);
    }
    return [...linked];
  }

  /** Whether the service is a provider or a sharer. */
  includes(service: Service): boolean {
    return groupSpec(service).shares !== undefined || this.#isProvider(service.spec.name);
  }

  /** Whether a placed task may share with another. An update that ends the sharing leaves the old tasks linked. */
  mayLink({ providers, serviceAnnotations }: Task): boolean {
    return providers !== undefined || this.#byProvider.has(serviceAnnotations.name);
  }

  /** Whether the task is placed with its group. Tasks that have their node already do not choose one. */
  includesTask({ spec, nodeId, serviceId }: Task): boolean {
    if (spec.shares !== undefined) return true;
    const service = nodeId === '' ? this.#view.get('service', serviceId) : undefined;
    return service !== undefined && this.includes(service);
  }

  #isProvider(name: string): boolean {
    for (const id of this.#byProvider.get(name)) {
      const sharer = this.#view.get('service', id);
      if (sharer?.pendingDelete === false && providerNames(groupSpec(sharer)).includes(name)) return true;
    }
    return false;
  }

  changed(change: Change<'service'>): void {
    if (change.before !== null) this.#put(change.before, false);
    if (change.after !== null) this.#put(change.after, true);
  }

  #put(service: Service, isMember: boolean): void {
    for (const name of providersOf(service)) this.#byProvider.set(name, service.id, isMember);
  }
}

function providersOf(service: Service): readonly string[] {
  const [current, previous] = [groupSpec(service), service.previousSpec?.task];
  if (current.shares === undefined && previous?.shares === undefined) return [];
  return [...providerNames(current), ...providerNames(previous ?? {})];
}

/** Factory for `view.derived`. */
export function sharerIndex(view: StateView): SharerIndex {
  return new SharerIndex(view);
}
