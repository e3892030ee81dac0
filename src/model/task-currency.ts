/** Whether a task is up to date with its service's spec. */
import { deepEqual } from '../base/deep-equal.ts';
import { gainsPortsInPlace } from './network/pod-link.ts';
import type { Service, Task } from './objects.ts';
import type { EndpointSpec, ServiceSpec, TaskSpec } from './spec.ts';
import { reachesRoutedPorts, taskEndpointSpec } from './routes/task-ports.ts';
import { lastingPart } from './workload/live-files.ts';
import { taskSpecOf } from './workload/identity.ts';
import { isSpared } from './workload/update-policy.ts';
import { hasOtherFiles } from './stack/file-copies.ts';

/** Whether an update would keep the task, ignoring placement. Scaling, for example, leaves all tasks up to date. */
export function isUpToDate(
  service: Pick<Service, 'spec' | 'specVersion' | 'dependencyStatus'>,
  task: Task,
): boolean {
  if (service.specVersion === task.specVersion || isSpared(service.spec, task)) return true;
  if (predatesRestart(service, task) || needsNewCopy(service, task)) return false;
  return runSameTasks(
    { task: task.spec, endpoint: task.endpointSpec ?? service.spec.endpoint },
    service.spec,
  );
}

/** Whether the task has outdated copies of its binds. As at home, an edit does not repeat finished work. */
export function needsNewCopy({ spec }: Pick<Service, 'spec'>, task: Task): boolean {
  const isDone =
    task.jobIteration !== undefined || (task.finished === true && task.status.state === 'complete');
  return !isDone && hasOtherFiles(task, spec.task);
}

/** Whether the task is older than its service's last restart after an updated dependency. */
export function predatesRestart(
  { dependencyStatus }: Pick<Service, 'dependencyStatus'>,
  task: Task,
): boolean {
  return task.specVersion < (dependencyStatus?.restartVersion ?? 0);
}

/** Whether the two differ at most in placement, and in the files that change under a task. */
export function isSameProgram(a: TaskSpec, b: TaskSpec): boolean {
  return deepEqual({ ...lastingPart(a), placement: null }, { ...lastingPart(b), placement: null });
}

type Template = Pick<ServiceSpec, 'task' | 'endpoint' | 'routes'>;

/** Whether tasks of `a` serve as tasks of `b`, ignoring placement. They may have more routed ports than `b` needs. */
export function runSameTasks(a: Template, b: Template): boolean {
  return (
    isSameProgram(taskSpecOf(a), taskSpecOf(b)) &&
    taskEndpoint(a.endpoint, a.task) === taskEndpoint(b.endpoint, b.task) &&
    (gainsPortsInPlace(a.task) || reachesRoutedPorts(taskEndpointSpec(a), taskEndpointSpec(b)))
  );
}

/**
 * A comparison key for the parts of an endpoint that affect tasks. It omits ingress port numbers and session affinity,
 * which concern only the nodes' ingress.
 */
export function taskEndpoint({ mode, ports }: EndpointSpec, { runtime }: Pick<TaskSpec, 'runtime'>): string {
  const targets = new Set(
    ports.map(({ protocol, targetPort, publishedPort, publishMode, hostIps, dynamic }) => {
      const place =
        publishMode === 'host'
          ? `${dynamic === true ? 'listens ' : ''}at ${publishedPort}`
          : 'behind ingress';
      return `${protocol}/${targetPort} ${place}${hostIps === undefined ? '' : ` on ${hostIps.join(' ')}`}`;
    }),
  );
  // Order matters for a process, which gets the first port as `PORT`.
  const ordered = runtime === 'process' ? [...targets] : [...targets].sort();
  return [mode, ...ordered].join(', ');
}
