/** Which services and volumes a move takes along (docs/concepts/volumes.md). It ignores their slots. */
import type { Service, Task } from '../../../src/model/objects.ts';
import type { ManagedVolume, VolumeOperation } from '../../../src/model/volumes/objects.ts';
import { linkedServices } from './groups.ts';
import { mountsOf } from './homes.ts';
import { type Healed, STACK_LABEL, type State, tasksOf } from './state.ts';

/** Whether the service mounts the volume in some slot, or did so last. */
function uses(state: State, { id, spec }: Service, name: string): boolean {
  const sources = [spec.task, ...tasksOf(state, id).map((task) => task.spec)]
    .flatMap((one) => [one, ...(one.initContainers ?? []), ...(one.sidecars ?? [])])
    .flatMap(({ container }) => container.mounts)
    .map(({ source = '' }) => source.split('{{'));
  return (
    name.startsWith(`swarmd-anonymous-${id}`) ||
    sources.some(([start = '', rest]) => (rest === undefined ? name === start : name.startsWith(start))) ||
    state.records.some((one) => one.name === name && one.user?.service === spec.name)
  );
}

/** The services, and all that sharing or a common volume ties to them. */
function withTied(state: State, services: readonly Service[]): Service[] {
  const names = [...state.records, ...state.tasks.flatMap(mountsOf)].flatMap(({ name }) => name ?? []);
  const tied = new Set(services);
  for (const one of tied) {
    const own = [...new Set(names)].filter((name) => uses(state, one, name));
    for (const other of state.services) if (own.some((name) => uses(state, other, name))) tied.add(other);
    for (const other of linkedServices(state, { serviceId: one.id })) tied.add(other);
  }
  return [...tied];
}

/** The services whose tasks may have to move with the volume. */
export function movingServices(state: State, volume: string): Service[] {
  return withTied(
    state,
    state.services.filter((one) => uses(state, one, volume)),
  );
}

/** Whether the service's tasks may have to move with the volume. */
export function movesWith(state: State, serviceId: string, { name }: Pick<ManagedVolume, 'name'>): boolean {
  return movingServices(state, name).some(({ id }) => id === serviceId);
}

/** The node's volumes whose last move has failed. A drain repeats it only on request. */
export function failedMoves(state: Healed, nodeId: string): ManagedVolume[] {
  return state.volumes.filter(
    (one) => one.nodeId === nodeId && one.failures.move !== undefined && state.couldNotMove(one.name),
  );
}

/** Whether a restore of the task's whole stack stops it, or keeps it from starting. */
export function isStackHeld(operations: readonly VolumeOperation[], { serviceAnnotations }: Task): boolean {
  return operations
    .filter(({ whole, stack }) => whole !== undefined && stack === serviceAnnotations.labels[STACK_LABEL])
    .some(({ phase, whole }) => phase === 'holding' || phase === 'switching' || whole?.isMixed);
}
