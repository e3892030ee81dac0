/** PURE: the containers of a task together: its main one, and those that make it a pod (ADR 22). */
import type { ContainerSpec, Mount, PodContainer, TaskSpec } from './spec.ts';

/** Init containers and sidecars of one task at most. */
export const POD_CONTAINERS_MAX = 16;

/** The members of a task's spec that hold further containers. */
export const podLists = ['initContainers', 'sidecars'] as const;

/** Whether the task has more than its main container. */
export function isPod({ initContainers, sidecars }: TaskSpec): boolean {
  return (initContainers?.length ?? 0) + (sidecars?.length ?? 0) > 0;
}

/** The init containers, then the sidecars. */
export function podContainers({ initContainers = [], sidecars = [] }: TaskSpec): readonly PodContainer[] {
  return [...initContainers, ...sidecars];
}

/** The init containers that stay as sidecars. The first of them holds the task's network. */
export function earlySidecars({ initContainers = [] }: TaskSpec): readonly PodContainer[] {
  return initContainers.filter(({ sidecar }) => sidecar === true);
}

/** Every container of the task, the main one first. */
export function containersOf(spec: TaskSpec): readonly ContainerSpec[] {
  return [spec.container, ...podContainers(spec).map(({ container }) => container)];
}

/** The spec with every container changed. The main one has the name ''. */
export function mapContainers(
  spec: TaskSpec,
  change: (container: ContainerSpec, name: string) => ContainerSpec,
): TaskSpec {
  const changed = { ...spec, container: change(spec.container, '') };
  for (const list of podLists) {
    const members = spec[list]?.map((one) => ({ ...one, container: change(one.container, one.name) }));
    if (members !== undefined) changed[list] = members;
  }
  return changed;
}

/** The path of a mount that names nothing else, as engines tell it; null for any other mount. */
export function barePath({ type, source = '', target }: Mount): string | null {
  return type === 'volume' && source === '' ? withoutSlash(target) : null;
}

const withoutSlash = (path: string): string => path.replace(/\/$/, '');

/** The mount of the main container that a bare path of another container stands for. */
export function sharedMount(own: Mount, main: ContainerSpec): Mount | undefined {
  return main.mounts.find(({ target }) => withoutSlash(target) === barePath(own));
}

/**
 * Longest time from the first stop signal until all of the task is killed, milliseconds: the others stop after the main one, and
 * early sidecars after them, one by one.
 */
export function stopTimeMs(spec: TaskSpec): number {
  const graceOf = ({ container }: Pick<PodContainer, 'container'>): number => container.stopGraceMs;
  const together = podContainers(spec).filter(({ sidecar }) => sidecar !== true);
  const inTurnMs = earlySidecars(spec).reduce((sum, one) => sum + graceOf(one), 0);
  return graceOf(spec) + Math.max(0, ...together.map(graceOf)) + inTurnMs;
}
