/** What the managers store about a service that has dependencies, and the spec that its tasks get meanwhile. */
import type { Labels, TaskSpec } from '../spec.ts';
import { type TaskEndpointSpec, taskEndpointSpec } from '../routes/task-ports.ts';
import { stableService, type WithCanaries } from '../canary/status.ts';
import { taskSpecOf } from '../workload/identity.ts';

/** The parts of one version of a service's spec that its tasks carry. */
export interface TaskTemplate {
  readonly specVersion: number;
  readonly task: TaskSpec;
  readonly endpoint: TaskEndpointSpec;
  /** The service's labels in that version. Stored from feature level 9. */
  readonly labels?: Labels;
}

/** A first start, an update or a job's run that may not begin until the dependencies are ready. */
export interface DependencyHold {
  /** What replacements and new replicas run during the hold, unless tasks have the latest settings. Absent: new tasks wait. */
  readonly released?: TaskTemplate;
  /** The dependencies that were already rolled back when the wait began, as `ID/SPEC-VERSION`. They do not hold it. */
  readonly earlierRollbacks?: readonly string[];
  /** The names of the dependencies that this change does not wait for. From feature level 9. */
  readonly skipped?: readonly string[];
}

/** The dependency that a service waits for. */
export interface DependencyWait {
  /**
   * `waiting`: nothing is wrong. `failing`: the dependency has trouble, and is retried. `failed`: it does not get ready
   * unless someone acts.
   */
  readonly state: 'waiting' | 'failing' | 'failed';
  /** The name of the dependency. It may be an indirect one. */
  readonly service: string;
  /** `waiting for dependency shop_db to be healthy`. */
  readonly message: string;
  /** What is wrong, and with which service; '' in state `waiting`. */
  readonly problem: string;
}

export interface DependencyStatus {
  readonly hold?: DependencyHold;
  /** Why the hold lasts or, without a hold, why a restart after an updated dependency has not begun. */
  readonly wait?: DependencyWait;
  /** The dependencies with `restart`, each with a digest of what it ran when this service's tasks were released. */
  readonly seen?: readonly { readonly service: string; readonly digest: string }[];
  /** The spec version of the last restart after an updated dependency. Older tasks are outdated. */
  readonly restartVersion?: number;
  /** The dependants that restart neither after its last update nor after its rollback. From feature level 9. */
  readonly spared?: readonly string[];
  /** A spec version that was undone during its hold, so that no task ran it. From feature level 9. */
  readonly withdrawnVersion?: number;
}

interface Versioned extends WithCanaries {
  readonly dependencyStatus?: DependencyStatus;
}

/** What a task that is created now runs: the service's spec, or the previous one while its update is held or has canaries. */
export function releasedTemplate(service: Versioned): TaskTemplate {
  const { spec, specVersion, dependencyStatus } = stableService(service);
  return (
    dependencyStatus?.hold?.released ?? {
      specVersion,
      task: taskSpecOf(spec),
      endpoint: taskEndpointSpec(spec),
      labels: spec.labels,
    }
  );
}

/** The task specs whose networks, secrets and configs the service needs. */
export function taskSpecsInUse(service: Versioned): readonly TaskSpec[] {
  const { task } = releasedTemplate(service);
  return task === taskSpecOf(service.spec) ? [task] : [service.spec.task, task];
}

/** Whether the service's new tasks wait instead of starting. */
export function holdsNewTasks({ dependencyStatus }: Versioned): boolean {
  return dependencyStatus?.hold !== undefined && dependencyStatus.hold.released === undefined;
}

/** Whether the service's change is held by a dependency that has failed or is failing. */
export function awaitsFailedDependency({ dependencyStatus: { hold, wait } = {} }: Versioned): boolean {
  return hold !== undefined && wait !== undefined && wait.state !== 'waiting';
}

/** Whether the last update of `dependency` leaves the dependant of this name running. */
export function spares(dependency: Versioned | undefined, name: string): boolean {
  return dependency?.dependencyStatus?.spared?.includes(name) === true;
}

/** The service with `status`, of which undefined members are omitted, as is an empty status. */
export function withDependencyStatus<T extends Versioned>(
  service: T,
  status: { readonly [K in keyof DependencyStatus]?: DependencyStatus[K] | undefined },
): T {
  const { dependencyStatus: before, ...rest } = service;
  const members = Object.entries({ ...before, ...status }).filter(([, value]) => value !== undefined);
  if (members.length > 0) return { ...service, dependencyStatus: Object.fromEntries(members) };
  return before === undefined ? service : (rest as T);
}
