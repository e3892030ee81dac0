/** An index of the tasks that may hold a claim, by what they claim. ../replacement/claims.ts has the rules. */
import { SetMap } from '../../base/set-map.ts';
import type { ServiceId, TaskId } from '../../model/ids.ts';
import type { Service, Task } from '../../model/objects.ts';
import { writtenVolumes } from '../../model/placement/local-volumes.ts';
import { holdsPlace, isDesired, isHeldBack, mayHaveStarted } from '../../model/task-state.ts';
import { isFenced } from '../../model/workload/exclusivity.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

/** Whether the task is fenced or may have a stable identity. A task of a job's first run is numbered alike. */
export function mayBeExclusive({ spec, firstOrdinal, jobIteration }: Task): boolean {
  return isFenced(spec) || (firstOrdinal !== undefined && jobIteration === undefined);
}

/** Claims go by names, so that they outlast a service that is removed and created again. */
export const claimKeys = {
  service: (name: string): string => `service ${name}`,
  slot: ({ serviceAnnotations, slot, firstOrdinal, nodeId }: Task): string =>
    `slot ${serviceAnnotations.name} ${slot === 0 && firstOrdinal === undefined ? nodeId : slot}`,
  volume: (name: string): string => `volume ${name}`,
  /** No claim yet: the held tasks that have a node, and will claim this volume of their slot. */
  awaited: (name: string): string => `awaited ${name}`,
};

/** The volumes that the task writes and that belong to its slot. */
export function slotVolumes(task: Task): string[] {
  return writtenVolumes(task).flatMap(({ name, isPerSlot }) => (isPerSlot ? name : []));
}

function keysOf(task: Task | null): readonly string[] {
  if (task === null || !mayBeExclusive(task)) return [];
  if (isHeldBack(task) && task.nodeId !== '') return slotVolumes(task).map(claimKeys.awaited);
  if (!mayHaveStarted(task)) return [];
  const volumes = writtenVolumes(task).map(({ name }) => claimKeys.volume(name));
  return [claimKeys.service(task.serviceAnnotations.name), claimKeys.slot(task), ...volumes];
}

function isStopping(task: Task): boolean {
  return !isDesired(task) && holdsPlace(task);
}

const NOBODY: ReadonlyMap<ServiceId, ReadonlyMap<TaskId, Task>> = new Map();

/** Obtain with `view.derived(claimIndex)`. */
export class ClaimIndex implements DerivedState {
  readonly #holders = new Map<string, Map<ServiceId, Map<TaskId, Task>>>();
  readonly #removed = new SetMap<ServiceId>();
  /** The number of stopping tasks, exclusive or not, by service name and id. On a lost node they outlast their service. */
  readonly #stopping = new Map<string, Map<ServiceId, number>>();

  get isEmpty(): boolean {
    return this.#holders.size === 0;
  }

  /** The tasks that were released to start and are not known to have stopped, by service. */
  holdersOf(key: string): typeof NOBODY {
    return this.#holders.get(key) ?? NOBODY;
  }

  /** The removed services of the same name whose tasks may still run. */
  removedNamesakes({ id, spec: { name } }: Service): ServiceId[] {
    const ids = new Set([...this.#removed.get(name), ...(this.#stopping.get(name)?.keys() ?? [])]);
    return [...ids].filter((other) => other !== id);
  }

  addService({ id, spec, pendingDelete }: Service): void {
    if (pendingDelete) this.#removed.set(spec.name, id, true);
  }

  add(task: Task): void {
    if (isStopping(task)) this.#countStopping(task, 1);
    for (const key of keysOf(task))
      this.#holders.getOrInsert(key, new Map()).getOrInsert(task.serviceId, new Map()).set(task.id, task);
  }

  changed({ table, before, after }: Change): void {
    if (table === 'service') {
      if (before !== null) this.#removed.set(before.spec.name, before.id, false);
      if (after !== null) this.addService(after);
    }
    if (table !== 'task') return;
    if (before !== null) this.#remove(before);
    if (after !== null) this.add(after);
  }

  #countStopping({ serviceId, serviceAnnotations: { name } }: Task, step: number): void {
    const counts = this.#stopping.getOrInsertComputed(name, () => new Map());
    const count = (counts.get(serviceId) ?? 0) + step;
    if (count > 0) counts.set(serviceId, count);
    else if (counts.delete(serviceId) && counts.size === 0) this.#stopping.delete(name);
  }

  #remove(task: Task): void {
    if (isStopping(task)) this.#countStopping(task, -1);
    for (const key of keysOf(task)) {
      const services = this.#holders.get(key);
      const tasks = services?.get(task.serviceId);
      tasks?.delete(task.id);
      if (tasks?.size === 0) services?.delete(task.serviceId);
      if (services?.size === 0) this.#holders.delete(key);
    }
  }
}

/** Factory for `view.derived`. */
export function claimIndex(view: StateView): ClaimIndex {
  const index = new ClaimIndex();
  for (const task of view.all('task')) index.add(task);
  for (const service of view.all('service')) index.addService(service);
  return index;
}
