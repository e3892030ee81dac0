/** HorizontalPodAutoscalers, in all their API versions. */
import { limitOf, type ScaledResource, targetAmount } from '../../../../model/autoscale.ts';
import { defaultAutoscaleConfig } from '../../../../model/defaults.ts';
import type { AutoscaleConfig, ResourceRequirements, UseTarget } from '../../../../model/spec.ts';
import { TARGET_OF_LIMIT_PERCENT_MAX } from '../../../../model/validation/autoscale.ts';
import type { Field } from '../../field.ts';
import { idOf } from '../manifests.ts';
import { awaits, type Manifest, type Workload } from '../objects.ts';
import { readQuantity, readSeconds } from '../quantities.ts';
import {
  SHRINK_AFTER_MS_MAX,
  SHRINK_AFTER_MS_MIN,
  TARGET_PERCENT_MAX,
} from '../../../../model/settings/limits.ts';
import { compact } from '../../../../base/compact.ts';

type Targets = Pick<AutoscaleConfig, ScaledResource>;

const DEFAULT_CPU_PERCENT = 80;

/** @param workloads by {@link idOf}. */
export function readAutoscaler(manifest: Manifest, workloads: ReadonlyMap<string, Workload>): void {
  const { field, namespace } = manifest;
  const spec = field.required('spec');
  const reference = spec.required('scaleTargetRef');
  reference.get('apiVersion')?.accept();
  const kind = reference.required('kind').text();
  const name = reference.required('name').text();
  const workload = workloads.get(idOf({ kind, namespace, name }));
  if (workload === undefined && awaits(manifest, `${kind} ${name}`)) return;
  if (workload === undefined) return field.ignore(`the files have no ${kind} ${name} to scale`);
  const { mode, task, autoscale: earlier } = workload.spec;
  if (mode.kind !== 'replicated' || kind === 'Pod') return field.ignore(`a ${kind} cannot be scaled`);
  if (earlier !== undefined) return field.ignore(`another autoscaler scales ${kind} ${name}`);
  if (mode.replicas === 0)
    return field.notApplicable(`${kind} ${name} has 0 replicas, which turns scaling off`);
  const min = Math.max(1, spec.get('minReplicas')?.integer() ?? 1);
  const max = spec.required('maxReplicas').integer(min);
  const targets = readTargets(spec, task.resources);
  const autoscale = { min, max, ...targets, ...readBehavior(spec.get('behavior')) };
  workload.spec = {
    ...workload.spec,
    mode: { ...mode, replicas: Math.min(max, Math.max(min, mode.replicas)) },
    ...(Object.keys(targets).length > 0 && { autoscale }),
  };
}

function readTargets(spec: Field, resources: ResourceRequirements): Targets {
  const percent = spec.get('targetCPUUtilizationPercentage');
  const metrics = spec.list('metrics');
  if (metrics.length === 0)
    return reachable(
      'cpu',
      { percent: percent?.integer(1) ?? DEFAULT_CPU_PERCENT },
      resources,
      percent ?? spec,
    );
  const targets: Targets = {};
  for (const metric of metrics) {
    const type = metric.required('type').text();
    const source = type === 'Resource' ? metric.required('resource') : metric.get('containerResource');
    const name = source?.required('name').text();
    if (source === undefined || (name !== 'cpu' && name !== 'memory')) {
      metric.ignore('swarmd scales these pods by CPU and memory only');
      continue;
    }
    source.get('container')?.ignore("the use of the pod's containers is counted together");
    Object.assign(targets, reachable(name, readTarget(source, name), resources, metric));
  }
  return targets;
}

function readTarget(source: Field, resource: ScaledResource): UseTarget {
  const target = source.get('target');
  target?.get('type')?.accept();
  const percent = target?.get('averageUtilization') ?? source.get('targetAverageUtilization');
  if (percent !== undefined) return { percent: percent.integer(1) };
  const amount = target?.get('averageValue') ?? source.get('targetAverageValue');
  if (amount === undefined) throw source.error('needs a target with averageUtilization or averageValue');
  return { amount: readQuantity(amount, resource === 'cpu' ? 9 : 0) };
}

/** The target, lowered to what a task can exceed within its limit; none if it is a percentage of nothing. */
function reachable(
  resource: ScaledResource,
  target: UseTarget,
  resources: ResourceRequirements,
  origin: Field,
): Targets {
  const amount = targetAmount(resource, target, resources);
  if (amount === null) {
    origin.warn(
      `the pods request no ${resource}, so they are not scaled by it, as in Kubernetes; add a request`,
    );
    return {};
  }
  const highest = Math.floor(
    ((limitOf(resource, resources) ?? Infinity) * TARGET_OF_LIMIT_PERCENT_MAX) / 100,
  );
  if (amount <= highest)
    return { [resource]: (target.percent ?? 0) > TARGET_PERCENT_MAX ? { amount } : target };
  origin.warn(
    `the target is lowered to ${TARGET_OF_LIMIT_PERCENT_MAX}% of the ${resource} limit, so that a task can exceed it`,
  );
  return { [resource]: { amount: highest } };
}

function readBehavior(
  behavior: Field | undefined,
): Pick<AutoscaleConfig, 'growMax' | 'shrinkMax' | 'shrinkAfterMs'> {
  const up = behavior?.get('scaleUp');
  const down = behavior?.get('scaleDown');
  const window = up?.get('stabilizationWindowSeconds');
  if (window?.integer() !== 0) window?.ignore('tasks are added as soon as they are needed');
  const wait = down?.get('stabilizationWindowSeconds');
  const waitMs = readSeconds(wait) ?? defaultAutoscaleConfig.shrinkAfterMs;
  const shrinkAfterMs = Math.min(SHRINK_AFTER_MS_MAX, Math.max(SHRINK_AFTER_MS_MIN, waitMs));
  if (shrinkAfterMs !== waitMs) wait?.warn(`it is out of range, so ${shrinkAfterMs / 1_000} s apply`);
  return {
    shrinkAfterMs,
    ...compact({ growMax: readRate(up), shrinkMax: readRate(down) }),
  };
}

/** Tasks a minute, if the rules limit them by number. */
function readRate(rules: Field | undefined): number | undefined {
  if (rules === undefined) return undefined;
  rules.get('tolerance')?.ignore('the tolerance is 10%');
  const select = rules.get('selectPolicy');
  const choice = select?.choiceIfSet(['Max', 'Min', 'Disabled']) ?? 'Max';
  if (choice === 'Disabled') select?.ignore('the service scales both ways');
  const rates = rules.list('policies').flatMap((policy) => {
    const value = policy.required('value').integer(1);
    const periodS = policy.required('periodSeconds').integer(1);
    if (policy.required('type').choice(['Pods', 'Percent']) === 'Pods')
      return [Math.ceil((value * 60) / periodS)];
    // 100% is the default of Kubernetes, which exports spell out.
    if (value < 100) policy.ignore('the pace is limited by a number of tasks; use type Pods');
    return [];
  });
  return rates.length === 0
    ? undefined
    : rates.reduce((a, b) => (choice === 'Min' ? Math.min(a, b) : Math.max(a, b)));
}
