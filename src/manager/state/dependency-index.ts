/** An incrementally maintained reverse index of the dependencies between services, and of the tasks that they hold. */
import { SetMap } from '../../base/set-map.ts';
import type { ServiceId } from '../../model/ids.ts';
import type { Service, Task } from '../../model/objects.ts';
import { prerequisitesOf } from '../../model/stack/dependencies.ts';
import { awaitsDependency } from '../../model/status/task-codes.ts';
import { isDesired } from '../../model/task-state.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';
import { selectorsOfSpec } from './selector-index.ts';

/** Obtain with `view.derived(dependencyIndex)`. The keys are service names unless stated otherwise. */
export class DependencyIndex implements DerivedState {
  /** The services that wait for this one, or restart after its updates. */
  readonly watchers = new SetMap<ServiceId>();
  /** The services that need this one to complete. */
  readonly needCompletion = new SetMap<ServiceId>();
  /** The dependants and sharers that are being removed. */
  readonly removedDependants = new SetMap<ServiceId>();
  /** The services that had this name and are being removed. */
  readonly removed = new SetMap<ServiceId>();
  /** The held tasks, by service id. */
  readonly heldTasks = new SetMap<string>();

  readonly #view: StateView;

  constructor(view: StateView) {
    this.#view = view;
    for (const service of view.all('service')) this.#indexService(service, true);
    for (const task of view.all('task')) this.#indexTask(task, true);
  }

  changed({ table, before, after }: Change): void {
    if (table === 'service') {
      if (before !== null) this.#indexService(before, false);
      if (after !== null) this.#indexService(after, true);
    } else if (table === 'task') {
      if (before !== null) this.#indexTask(before, false);
      if (after !== null) this.#indexTask(after, true);
    }
  }

  /** The other services whose plan may change when this one or its tasks do. */
  *affectedBy({ spec, pendingDelete }: Service): Generator<ServiceId> {
    yield* this.watchers.get(spec.name);
    for (const selector of selectorsOfSpec(this.#view, spec)) yield* this.watchers.get(selector.spec.name);
    if (!pendingDelete) yield* this.removed.get(spec.name);
    else for (const name of prerequisitesOf(spec)) yield* this.removed.get(name);
  }

  #indexService({ id, spec, pendingDelete, dependencyStatus }: Service, isMember: boolean): void {
    const { dependsOn = [] } = spec;
    if (pendingDelete) {
      this.removed.set(spec.name, id, isMember);
      for (const name of prerequisitesOf(spec)) this.removedDependants.set(name, id, isMember);
      return;
    }
    const { hold, wait } = dependencyStatus ?? {};
    if (wait !== undefined) this.watchers.set(wait.service, id, isMember);
    for (const { service, condition, restart } of dependsOn) {
      if (restart || (hold ?? wait) !== undefined) this.watchers.set(service, id, isMember);
      if (condition === 'completed') this.needCompletion.set(service, id, isMember);
    }
  }

  #indexTask({ id, serviceId, status, desiredState }: Task, isMember: boolean): void {
    if (awaitsDependency(status) && isDesired({ desiredState })) this.heldTasks.set(serviceId, id, isMember);
  }
}

/** Factory for `view.derived`. */
export function dependencyIndex(view: StateView): DependencyIndex {
  return new DependencyIndex(view);
}

/** Whether another service waits for this one to complete. Its tasks that exit with code 0 are then not restarted. */
export function runsOnce(view: StateView, { spec }: Service): boolean {
  return view.derived(dependencyIndex).needCompletion.get(spec.name).size > 0;
}
