/** Rules of services that find their number of tasks by what these use. */
import { limitOf, type ScaledResource, scaledResources, targetAmount } from '../autoscale.ts';
import type { Problems } from './schema.ts';
import type { AutoscaleConfig, ResourceRequirements, ServiceSpec, UseTarget } from '../spec.ts';

/**
 * Highest target, as a percentage of what a task may use.
 * One that is stopped at its limit must be seen to be over its target, or no task would ever be added.
 */
export const TARGET_OF_LIMIT_PERCENT_MAX = 85;

/** Adds what is wrong with the bounds, the targets, and the number of tasks. */
export function checkAutoscale(
  { mode, task }: Pick<ServiceSpec, 'mode' | 'task'>,
  config: AutoscaleConfig,
  problems: Problems,
): void {
  const { min, max } = config;
  if (mode.kind !== 'replicated') {
    problems.push('autoscale: only a replicated service can have more or fewer tasks; use mode replicated');
    return;
  }
  if (min > max)
    problems.push(`autoscale.min: ${min} is more than max, which is ${max}; swap or change them`);
  else if (mode.replicas < min || mode.replicas > max) {
    const help =
      mode.replicas === 0
        ? 'to stop the service, turn autoscaling off as well'
        : 'choose one of these, or change the bounds of autoscaling';
    problems.push(
      `mode.replicas: ${mode.replicas} is not within the ${min} to ${max} tasks that the service scales itself to; ${help}`,
    );
  }
  if (scaledResources.every((resource) => config[resource] === undefined))
    problems.push('autoscale: nothing says when to scale; add a target such as cpu 70% or memory 300M');
  for (const resource of scaledResources) {
    const target = config[resource];
    const problem = target === undefined ? null : targetProblem(resource, target, task.resources);
    if (problem !== null) problems.push(`autoscale.${resource}: ${problem}`);
  }
}

function targetProblem(
  resource: ScaledResource,
  target: UseTarget,
  resources: ResourceRequirements,
): string | null {
  if ((target.percent === undefined) === (target.amount === undefined))
    return 'give either percent or amount';
  const amount = targetAmount(resource, target, resources);
  const word = resource === 'cpu' ? 'CPU' : 'memory';
  if (amount === null) {
    const example = resource === 'cpu' ? '0.5' : '300M';
    return `${target.percent}% of nothing: the tasks neither reserve ${word} nor have a limit of it; give them one, or use an amount such as ${example}`;
  }
  const limit = limitOf(resource, resources);
  if (limit === undefined || amount <= (limit * TARGET_OF_LIMIT_PERCENT_MAX) / 100) return null;
  return `a task could never use more, as its limit of ${word} ends it there; aim at ${TARGET_OF_LIMIT_PERCENT_MAX}% of the limit or less`;
}
