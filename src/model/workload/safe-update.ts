/** The service label with which an old task serves on until its successor has proved itself (ADR 143). */
import type { Labels } from '../meta.ts';
import type { Task, TaskStatus } from '../objects.ts';

/** `true` or `false`. The loader of a project writes `auto`, which is decided before the deployment. */
export const SAFE_UPDATE_LABEL = 'swarmd.safe-update';

/** The file states `failure_action: pause`, which the spec cannot tell from the default. */
export const PAUSE_LABEL = 'swarmd.pause-on-failure';

/** Takes a service's spec, or a task's `serviceAnnotations`. */
export function updatesSafely({ labels }: { readonly labels: Labels }): boolean {
  return labels[SAFE_UPDATE_LABEL] === 'true';
}

/** Whether the task listens at a routed port, but where no router reaches it. */
export function listensOnLoopback({ portFaults = [] }: TaskStatus): boolean {
  return portFaults.some(({ cause, isOnHost }) => cause === 'loopback-only' && isOnHost !== true);
}

/** Neither a health check nor the end of a wait makes such a task ready before it listens for its routes. */
export function mustListen({ endpointSpec, serviceAnnotations }: Task): boolean {
  return endpointSpec?.routedPorts !== undefined && updatesSafely(serviceAnnotations);
}
