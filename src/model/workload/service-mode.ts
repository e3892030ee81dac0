/** The questions that a service's mode answers. */
import { deepEqual } from '../../base/deep-equal.ts';
import type { ServiceSpec } from '../spec.ts';

/** Whether the service has one task per node, instead of numbered slots. */
export function isGlobal({ spec: { mode } }: { readonly spec: ServiceSpec }): boolean {
  return mode.kind === 'global' || mode.kind === 'global-job';
}

/** Whether the service's tasks run to completion. */
export function isJob({ mode }: ServiceSpec): boolean {
  return mode.kind === 'replicated-job' || mode.kind === 'global-job';
}

/** Whether the specs differ at most in their number of tasks. */
export function isScaling(before: ServiceSpec, after: ServiceSpec): boolean {
  return deepEqual({ ...before, mode: after.mode, dockerEcho: '' }, { ...after, dockerEcho: '' });
}

/** The desired state of the service's started tasks. */
export function runningState({ spec }: { readonly spec: ServiceSpec }): 'running' | 'complete' {
  return isJob(spec) ? 'complete' : 'running';
}
