/** Autoscaling: converts a service's bounds and utilization targets to amounts and display text. */
import type { AutoscaleConfig, ResourceRequirements, ServiceSpec, UseTarget } from './spec.ts';

/** The resources that can have a utilization target. */
export const scaledResources = ['cpu', 'memory'] as const;
export type ScaledResource = (typeof scaledResources)[number];

/** The measures of traffic that can have a target. */
export const trafficMeasures = ['rps', 'concurrency'] as const;
export type TrafficMeasure = (typeof trafficMeasures)[number];

/** The default of {@link AutoscaleConfig.idleAfterMs}. */
export const IDLE_AFTER_MS = 900_000;

/** Whether autoscaling depends on the routers' counters. */
export function usesTraffic(config: AutoscaleConfig | undefined): boolean {
  return config !== undefined && (config.min === 0 || (config.rps ?? config.concurrency) !== undefined);
}

/** Whether the service is scaled to zero, and a request would start it. */
export function isAsleep({ mode, autoscale }: Pick<ServiceSpec, 'mode' | 'autoscale'>): boolean {
  return autoscale?.min === 0 && mode.kind === 'replicated' && mode.replicas === 0;
}

/** The replica count of a new service that names none. One with `min` 0 starts too, to show that it works. */
export function initialReplicas(config: AutoscaleConfig | undefined): number {
  return Math.max(1, config?.min ?? 1);
}

/** Formats traffic per task: `rps 184 (target 100)`, or `rps target 100` without a measurement. */
export function trafficText(measure: TrafficMeasure, used: number | undefined, target: number): string {
  if (used === undefined) return `${measure} target ${target}`;
  return `${measure} ${Number(used.toFixed(used < 10 ? 2 : 0))} (target ${target})`;
}

/** The fraction by which usage may deviate from its target before the replica count changes. */
export const TOLERANCE = 0.1;

const fieldOf = { cpu: 'nanoCpus', memory: 'memoryBytes' } as const;

/** A task's limit for the resource; undefined if it has none. */
export function limitOf(resource: ScaledResource, { limits }: ResourceRequirements): number | undefined {
  return limits?.[fieldOf[resource]] || undefined;
}

/** The base of a percentage target: the task's reservation, or else its limit. */
export function basisOf(resource: ScaledResource, resources: ResourceRequirements): number | undefined {
  return resources.reservations?.[fieldOf[resource]] || limitOf(resource, resources);
}

/** The target per task in nano-CPUs or bytes; null for a percentage without a reservation or limit. */
export function targetAmount(
  resource: ScaledResource,
  { amount, percent = 0 }: UseTarget,
  resources: ResourceRequirements,
): number | null {
  if (amount !== undefined) return amount;
  const basis = basisOf(resource, resources);
  return basis === undefined ? null : (basis * percent) / 100;
}

/** Formats average usage per task: `cpu 184% (target 70%)`, `memory 312MiB (target 256MiB)`. */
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

/** Formats a target: `cpu target 70%`. */
export function targetText(resource: ScaledResource, { percent, amount = 0 }: UseTarget): string {
  return `${resource} target ${percent === undefined ? amountText(resource, amount) : `${percent}%`}`;
}

/** Formats a duration: `30 s`, `5 min`. */
export function timeText(ms: number): string {
  const seconds = Math.round(ms / 1_000);
  return seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
}

function amountText(resource: ScaledResource, amount: number): string {
  return resource === 'cpu'
    ? String(Number((amount / 1e9).toFixed(3)))
    : `${Math.round(amount / 2 ** 20)}MiB`;
}

/** Clamps `replicas` to the bounds. */
export function withinBounds({ min, max }: Pick<AutoscaleConfig, 'min' | 'max'>, replicas: number): number {
  return Math.min(max, Math.max(min, replicas));
}

/**
 * Keeps the replica count of `current` if the service autoscales: the count in a file or an earlier spec is only the
 * initial value.
 */
export function keepScaledReplicas(spec: ServiceSpec, current: Pick<ServiceSpec, 'mode'>): ServiceSpec {
  const { autoscale, mode } = spec;
  if (autoscale === undefined || mode.kind !== 'replicated' || current.mode.kind !== 'replicated')
    return spec;
  return { ...spec, mode: { ...mode, replicas: withinBounds(autoscale, current.mode.replicas) } };
}
