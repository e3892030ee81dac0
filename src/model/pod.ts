/** Pods: tasks with init containers or sidecars in addition to their main container (ADR 22). */
import type { ContainerSpec, Mount, PodContainer, TaskSpec } from './spec.ts';
import { isAnonymousVolume } from './volumes/mounts.ts';

/** The most init containers and sidecars that one task may have. */
export const POD_CONTAINERS_MAX = 16;

/** The fields of a task spec that hold additional containers. */
export const podLists = ['initContainers', 'sidecars'] as const;

/** Whether the task has more than its main container, if only a pause container. */
export function isPod({ initContainers, sidecars, pod }: TaskSpec): boolean {
  return pod !== undefined || (initContainers?.length ?? 0) + (sidecars?.length ?? 0) > 0;
}

/** The init containers, then the sidecars. */
export function podContainers({ initContainers = [], sidecars = [] }: TaskSpec): readonly PodContainer[] {
  return [...initContainers, ...sidecars];
}

/** The init containers that keep running as sidecars. The first one owns the task's network namespace. */
export function earlySidecars({ initContainers = [] }: TaskSpec): readonly PodContainer[] {
  return initContainers.filter(({ sidecar }) => sidecar === true);
}

/** Every container of the task, the main one first. */
export function containersOf(spec: TaskSpec): readonly ContainerSpec[] {
  if (!isPod(spec)) return [spec.container];
  return [spec.container, ...podContainers(spec).map(({ container }) => container)];
}

export function containerNamed(spec: TaskSpec, name: string): ContainerSpec | undefined {
  return name === '' ? spec.container : podContainers(spec).find((one) => one.name === name)?.container;
}

export function allMounts(spec: TaskSpec): readonly Mount[] {
  return isPod(spec) ? containersOf(spec).flatMap(({ mounts }) => mounts) : spec.container.mounts;
}

/** Applies `change` to every container of the spec. The main container's name is ''. */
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

/** The target of an anonymous volume, without a trailing slash as engines report it; null for other mounts. */
export function barePath(mount: Mount): string | null {
  return isAnonymousVolume(mount) ? withoutSlash(mount.target) : null;
}

const withoutSlash = (path: string): string => path.replace(/\/$/, '');

/** The main container's mount that another container shares through an anonymous volume at the same path. */
export function sharedMount(own: Mount, main: ContainerSpec): Mount | undefined {
  return main.mounts.find(({ target }) => withoutSlash(target) === barePath(own));
}

/**
 * The longest time from the first stop signal until the whole task is killed. The main container stops first, then the
 * others together, then the early sidecars one by one.
 */
export function stopTimeMs(spec: TaskSpec): number {
  const graceOf = ({ container }: Pick<PodContainer, 'container'>): number => container.stopGraceMs;
  const together = podContainers(spec).filter(({ sidecar }) => sidecar !== true);
  const sequentialMs = earlySidecars(spec).reduce((sum, one) => sum + graceOf(one), 0);
  return graceOf(spec) + Math.max(0, ...together.map(graceOf)) + sequentialMs;
}

export const hookKinds = ['postStart', 'preStop', 'preBackup', 'postBackup'] as const;

/** One run of a container. Times are its node's wall clock. */
export interface MemberRun {
  readonly startedAt: number;
  readonly finishedAt?: number;
  readonly exitCode?: number;
  readonly isOutOfMemory?: true;
  /** Kubernetes' termination message. */
  readonly message?: string;
}

/** A container of a task, as its node reports it. */
export interface MemberStatus {
  /** '' for the main container. */
  readonly name: string;
  /** `backoff`: it has ended, and waits to start again. */
  readonly state: 'waiting' | 'running' | 'backoff' | 'ended';
  readonly isReady: boolean;
  /** How far a run that is not ready has come: past its start hook, or to readiness. */
  readonly reached?: 'probing' | 'ready';
  readonly restarts: number;
  /** Exits that led to a restart, or will, without a run of 10 minutes between them. Absent: none. */
  readonly exitsInRow?: number;
  /** This and the next only for a project's task: the delay of its last restart, or of the one that is due. */
  readonly delayMs?: number;
  /** The restarts that count against the restart policy. */
  readonly attempts?: number;
  /** Their times, if the policy has a window. Only the node keeps them. */
  readonly attemptTimes?: readonly number[];
  /** Set once the container has got another image in place. */
  readonly image?: string;
  /** The current or last run, and the one before it. */
  readonly run?: MemberRun;
  readonly previousRun?: MemberRun;
}

/** Whether a pod with this setting restarts in place after a restart of the engine. */
export function outlastsEngine(restart: string | undefined): boolean {
  return restart === 'always' || restart === 'on-failure';
}
