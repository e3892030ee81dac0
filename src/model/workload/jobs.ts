/** Indexed jobs and gangs (ADR 85). */
import { mapContainers } from '../pod.ts';
import type { ServiceMode, ServiceSpec, TaskSpec } from '../spec.ts';

export type ReplicatedJob = Extract<ServiceMode, { readonly kind: 'replicated-job' }>;

/** The most tasks of a gang. Their assignments must fit into one log entry. */
export const GANG_SIZE_MAX = 1_000;

/** The variable that holds a task's index. The name is that of Kubernetes. */
export const INDEX_VARIABLE = 'JOB_COMPLETION_INDEX';

/** The index is the slot. Workers of 0.1.0 do not know `.Task.Ordinal`, and all expand slot 0 to the node's id. */
const INDEX_TEMPLATE = '{{if eq .Task.Slot .Node.ID}}0{{else}}{{.Task.Slot}}{{end}}';

export function isIndexed({ mode }: Partial<Pick<ServiceSpec, 'mode'>>): boolean {
  return mode?.kind === 'replicated-job' && mode.indexed === true;
}

export function isGang({ mode }: Pick<ServiceSpec, 'mode'>): boolean {
  return mode.kind === 'replicated-job' && mode.gang === true;
}

/** The spec with {@link INDEX_VARIABLE} in every container that does not set it itself. */
export function withIndexVariable(task: TaskSpec): TaskSpec {
  return mapContainers(task, (container) =>
    container.env.some((entry) => entry.split('=', 1)[0] === INDEX_VARIABLE)
      ? container
      : { ...container, env: [`${INDEX_VARIABLE}=${INDEX_TEMPLATE}`, ...container.env] },
  );
}

/** The job with another number of completions. A gang runs them all at once, so its concurrency follows. */
export function withCompletions(mode: ReplicatedJob, totalCompletions: number): ReplicatedJob {
  return { ...mode, totalCompletions, ...(mode.gang && { maxConcurrent: totalCompletions }) };
}
