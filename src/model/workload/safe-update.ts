/** The service label with which an old task serves on until its successor has proved itself (ADR 143). */
import type { Labels } from '../meta.ts';
import type { TaskStatus } from '../objects.ts';

/** `true` or `false`. The loader of a project writes `auto`, which is decided before the deployment. */
export const SAFE_UPDATE_LABEL = 'swarmd.safe-update';

/** Takes a service's spec, or a task's `serviceAnnotations`. */
export function updatesSafely({ labels }: { readonly labels: Labels }): boolean {
  return labels[SAFE_UPDATE_LABEL] === 'true';
}

/** Whether the task listens at a routed port, but where no router reaches it. */
export function listensOnLoopback({ portFaults = [] }: TaskStatus): boolean {
  return portFaults.some(({ cause, isOnHost }) => cause === 'loopback-only' && isOnHost !== true);
}
