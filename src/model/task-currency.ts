/** PURE: whether tasks are what their service asks for now. */
import { deepEqual } from '../base/deep-equal.ts';
import type { Service, Task } from './objects.ts';
import type { EndpointSpec, TaskSpec } from './spec.ts';

/** Whether an update would leave the task as it is, wherever it may run: scaling, say, makes none of them old. */
export function isUpToDate(service: Pick<Service, 'spec' | 'specVersion'>, task: Task): boolean {
  if (service.specVersion === task.specVersion) return true;
  const { task: wanted, endpoint } = service.spec;
  return (
    deepEqual({ ...task.spec, placement: null }, { ...wanted, placement: null }) &&
    (task.endpointSpec === undefined ||
      taskEndpoint(task.endpointSpec, task.spec) === taskEndpoint(endpoint, wanted))
  );
}

/**
 * A text that is the same for two endpoints whose tasks are. The number that a port is published at in ingress mode, and who
 * is sent on to which task, concern the nodes' ingress alone.
 */
export function taskEndpoint({ mode, ports }: EndpointSpec, { runtime }: Pick<TaskSpec, 'runtime'>): string {
  const targets = new Set(
    ports.map(({ protocol, targetPort, publishedPort, publishMode, hostIps }) => {
      const place = publishMode === 'host' ? `at ${publishedPort}` : 'behind ingress';
      return `${protocol}/${targetPort} ${place}${hostIps === undefined ? '' : ` on ${hostIps.join(' ')}`}`;
    }),
  );
  // A process is told of the first one as `PORT`.
  const ordered = runtime === 'process' ? [...targets] : [...targets].sort();
  return [mode, ...ordered].join(', ');
}
