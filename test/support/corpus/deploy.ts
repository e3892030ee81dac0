/** Loads and deploys a public unit, and finds the tasks that its files speak of. */
import { SwarmdError } from '../../../src/base/errors.ts';
import { toDefinition } from '../../../src/stacks/compose/definition.ts';
import type { StackPlan, StackSource } from '../../../src/stacks/compose/load-stack.ts';
import { readManifests } from '../../../src/stacks/formats/detect.ts';
import { loadManifests } from '../../../src/stacks/formats/load.ts';
import { connectApi } from '../../../src/http/client.ts';
import type { Task } from '../../../src/model/objects.ts';
import type { Destination, Target, Workload } from './expected.ts';
import { expectedOfKubernetes } from './kubernetes.ts';
import { expectedOfMarathon } from './marathon.ts';

export const readers = { kubernetes: expectedOfKubernetes, marathon: expectedOfMarathon };

/** Null if the files are refused. */
export function loadUnit(sources: readonly StackSource[], stack: string): StackPlan | null {
  try {
    const manifests = readManifests(sources);
    return manifests === null ? null : loadManifests(manifests, stack);
  } catch (error) {
    if (error instanceof SwarmdError) return null;
    throw error;
  }
}

/** Creates the secrets and configs that the files expect the cluster to have, then the stack. */
export async function deployUnit(socketPath: string, plan: StackPlan): Promise<void> {
  const api = connectApi(`unix://${socketPath}`);
  const options = { signal: AbortSignal.timeout(60_000) };
  try {
    for (const kind of ['secret', 'config'] as const) {
      const known = new Set(
        (await api.call(`${kind}.list`, { stack: null }, options)).map(({ spec }) => spec.name),
      );
      for (const name of plan.external[`${kind}s`].filter((one) => !known.has(one)))
        await api.call(`${kind}.create`, { spec: { name, labels: {}, data: btoa('x') } }, options);
    }
    const target = { stack: plan.name, definition: toDefinition(plan), revision: null, prune: false };
    const { digest } = await api.call('stack.plan', target, options);
    await api.call('stack.apply', { ...target, digest }, options);
  } finally {
    api.close();
  }
}

/** The running tasks of a target or workload. */
export function tasksOf(
  tasks: readonly Task[],
  stack: string,
  { key, ordinal }: Omit<Target, 'port'>,
): Task[] {
  return tasks.filter(
    ({ serviceAnnotations, slot, status }) =>
      serviceAnnotations.name === `${stack}_${key}` &&
      status.state === 'running' &&
      (ordinal === undefined || slot === ordinal + 1),
  );
}

/** The names by which a workload may call a destination. */
export function namesFor({ names, local }: Destination, { namespace }: Workload): readonly string[] {
  if (namespace === null) return [];
  return local?.namespace === namespace ? [...names, local.name] : names;
}
