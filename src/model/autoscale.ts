/** PURE: services that find their number of tasks by what these use: what their bounds and targets mean, in numbers and words. */
import type { AutoscaleConfig, ResourceRequirements, ServiceSpec, UseTarget } from './spec.ts';

/** What can have a target. */
export const scaledResources = ['cpu', 'memory'] as const;
export type ScaledResource = (typeof scaledResources)[number];

/** How far from its target a use may be, as a share of it, before the number of tasks changes. */
export const TOLERANCE = 0.1;

const fieldOf = { cpu: 'nanoCpus', memory: 'memoryBytes' } as const;

/** The most that a task may use; undefined: there is no limit. */
export function limitOf(resource: ScaledResource, { limits }: ResourceRequirements): number | undefined {
  return limits?.[fieldOf[resource]] || undefined;
}

/** What percentages are of: what a task reserves, or else its limit. */
function basisOf(resource: ScaledResource, resources: ResourceRequirements): number | undefined {
  return resources.reservations?.[fieldOf[resource]] || limitOf(resource, resources);
}

/** The target of a task in billionths of a core or bytes; null where it is a share of nothing. */
export function targetAmount(
  resource: ScaledResource,
  { amount, percent = 0 }: UseTarget,
  resources: ResourceRequirements,
): number | null {
  if (amount !== undefined) return amount;
  const basis = basisOf(resource, resources);
  return basis === undefined ? null : (basis * percent) / 100;
}

/** `cpu 184% (target 70%)`, `memory 312MiB (target 256MiB)`: what a task uses on average. */
export function usageText(
  resource: ScaledResource,
  used: number,
  target: UseTarget,
  resources: ResourceRequirements,
): string {
  const basis = target.percent === undefined ? undefined : basisOf(resource, resources);
  const now = basis === undefined ? amountText(resource, used) : `${Math.round((used / basis) * 100)}%`;
  return `${resource} ${now} (${targetText(resource, target).slice(resource.length + 1)})`;
}

/** `cpu target 70%`. */
export function targetText(resource: ScaledResource, { percent, amount = 0 }: UseTarget): string {
  return `${resource} target ${percent === undefined ? amountText(resource, amount) : `${percent}%`}`;
}

function amountText(resource: ScaledResource, amount: number): string {
  return resource === 'cpu'
    ? String(Number((amount / 1e9).toFixed(3)))
    : `${Math.round(amount / 2 ** 20)}MiB`;
}

/** The nearest number of tasks within the bounds. */
export function withinBounds({ min, max }: Pick<AutoscaleConfig, 'min' | 'max'>, replicas: number): number {
  return Math.min(max, Math.max(min, replicas));
}

/**
 * The spec with the number of tasks that `current` has, where the service finds it: what a file or a former spec says of it
 * was where it began.
 */
export function keepScaledReplicas(spec: ServiceSpec, current: Pick<ServiceSpec, 'mode'>): ServiceSpec {
  const { autoscale, mode } = spec;
  if (autoscale === undefined || mode.kind !== 'replicated' || current.mode.kind !== 'replicated')
    return spec;
  return { ...spec, mode: { ...mode, replicas: withinBounds(autoscale, current.mode.replicas) } };
}
