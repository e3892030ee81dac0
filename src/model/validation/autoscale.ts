/** Validation rules for autoscaling. */
import {
  limitOf,
  type ScaledResource,
  scaledResources,
  targetAmount,
  trafficMeasures,
} from '../autoscale.ts';
import type { Problems } from './schema.ts';
import type { AutoscaleConfig, ResourceRequirements, ServiceSpec, UseTarget } from '../spec.ts';

/**
 * The highest target, as a percentage of the task's limit. A task that is throttled at its limit must appear to be
 * above its target, or the service would never scale up.
 */
export const TARGET_OF_LIMIT_PERCENT_MAX = 85;

/** Checks the bounds, the targets and the replica count. */
export function checkAutoscale(
  { mode, task, routes = [] }: Pick<ServiceSpec, 'mode' | 'task' | 'routes'>,
  config: AutoscaleConfig,
  problems: Problems,
): void {
  const { min, max } = config;
  if (mode.kind !== 'replicated') {
    problems.push('autoscale: only a replicated service can autoscale; use mode replicated');
    return;
  }
  if (min > max)
    problems.push(`autoscale.min: ${min} is more than max, which is ${max}; swap or change them`);
  else if (mode.replicas < min || mode.replicas > max) {
    const help =
      mode.replicas === 0
        ? 'to stop the service, turn autoscaling off as well'
        : 'choose a count in that range, or change the range';
    problems.push(
      `mode.replicas: ${mode.replicas} is outside the autoscaling range of ${min} to ${max}; ${help}`,
    );
  }
  const hasTarget = [...scaledResources, ...trafficMeasures].some((key) => config[key] !== undefined);
  // Between no task and one, requests alone decide.
  if (!hasTarget && !(min === 0 && max === 1))
    problems.push('autoscale: no target is set; add one such as cpu 70% or memory 300M');
  if (routes.length === 0) {
    if (min === 0)
      problems.push(
        'autoscale.min: 0 needs a route, whose requests start the service; add one, or use 1 or more',
      );
    for (const measure of trafficMeasures.filter((key) => config[key] !== undefined))
      problems.push(
        `autoscale.${measure}: only requests on routes are counted; add a route, or remove this target`,
      );
  }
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
    return `${target.percent}% needs a ${word} reservation or limit; set one, or use an amount such as ${example}`;
  }
  const limit = limitOf(resource, resources);
  if (limit === undefined || amount <= (limit * TARGET_OF_LIMIT_PERCENT_MAX) / 100) return null;
  return `the target is too close to the ${word} limit to be exceeded; use ${TARGET_OF_LIMIT_PERCENT_MAX}% of the limit or less`;
}
