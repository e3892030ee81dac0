/** Whether a task is up to date with its service's spec. */
import { deepEqual } from '../base/deep-equal.ts';
import type { Service, Task } from './objects.ts';
import type { EndpointSpec, TaskSpec } from './spec.ts';

/** Whether an update would keep the task, ignoring placement. Scaling, for example, leaves all tasks up to date. */
export function isUpToDate(service: Pick<Service, 'spec' | 'specVersion'>, task: Task): boolean {
  if (service.specVersion === task.specVersion) return true;
  const { task: desired, endpoint } = service.spec;
  return (
    deepEqual({ ...task.spec, placement: null }, { ...desired, placement: null }) &&
    (task.endpointSpec === undefined ||
      taskEndpoint(task.endpointSpec, task.spec) === taskEndpoint(endpoint, desired))
  );
}

/**
 * A comparison key for the parts of an endpoint that affect tasks. It omits ingress port numbers and session affinity,
 * which concern only the nodes' ingress.
 */
export function taskEndpoint({ mode, ports }: EndpointSpec, { runtime }: Pick<TaskSpec, 'runtime'>): string {
  const targets = new Set(
    ports.map(({ protocol, targetPort, publishedPort, publishMode, hostIps }) => {
      const place = publishMode === 'host' ? `at ${publishedPort}` : 'behind ingress';
      return `${protocol}/${targetPort} ${place}${hostIps === undefined ? '' : ` on ${hostIps.join(' ')}`}`;
    }),
  );
  // Order matters for a process, which gets the first port as `PORT`.
  const ordered = runtime === 'process' ? [...targets] : [...targets].sort();
  return [mode, ...ordered].join(', ');
}
