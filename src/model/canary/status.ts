/**
 * What the managers store about an update with canaries, and what follows from it.
 * Invariants:
 * 1. A canary shares its slot with an old task, and differs from it by its spec version alone.
 * 2. Until the canaries are abandoned, the service's previous spec is the stable one, which the old tasks run.
 *
 * @see docs/internals/adr/0068-canaries.md
 */
import type { ServiceSpec } from '../spec.ts';
import { overlapObstacle } from '../workload/exclusivity.ts';

export type CanaryStatus = {
  /** Tasks of a later spec version are canaries. */
  readonly stableVersion: number;
} & (
  | { readonly state: 'starting' }
  /** All canaries have been up for the monitor period. `waitsFor` is why the analysis has no verdict yet. */
  | { readonly state: 'ready'; readonly readyAt: number; readonly waitsFor?: string }
  // The last two states last until the next plan, which stops the losing tasks and drops the status in one change.
  /** `reason` has the results of an analysis. */
  | { readonly state: 'promoted'; readonly reason?: string }
  /** Tasks of a later version than `lastVersion` are no canaries. */
  | { readonly state: 'abandoned'; readonly lastVersion: number; readonly reason?: string }
);

export interface WithCanaries {
  readonly spec: ServiceSpec;
  readonly specVersion: number;
  readonly previousSpec?: ServiceSpec;
  readonly canaryStatus?: CanaryStatus;
}

/** Whether the service has an update that is neither promoted nor abandoned yet. */
export function awaitsPromotion({ canaryStatus }: Pick<WithCanaries, 'canaryStatus'>): boolean {
  return canaryStatus?.state === 'starting' || canaryStatus?.state === 'ready';
}

export function isCanary(
  { canaryStatus: status }: Pick<WithCanaries, 'canaryStatus'>,
  { specVersion }: { readonly specVersion: number },
): boolean {
  if (status === undefined || specVersion <= status.stableVersion) return false;
  return status.state !== 'abandoned' || specVersion <= status.lastVersion;
}

/** The number of canaries that an update to `spec` runs. */
export function canaryCount(spec: ServiceSpec): number {
  const { canary, mode } = spec;
  if (canary === undefined || mode.kind !== 'replicated' || overlapObstacle(spec) !== null) return 0;
  return canary.replicas === 'all' ? mode.replicas : Math.min(canary.replicas, mode.replicas);
}

/** The service with the spec and version of its old tasks; itself if it has no canaries. */
export function stableService<T extends WithCanaries>(service: T): T {
  const { spec, previousSpec, canaryStatus } = service;
  if (canaryStatus === undefined || canaryStatus.state === 'abandoned' || previousSpec === undefined)
    return service;
  return { ...service, spec: { ...previousSpec, mode: spec.mode }, specVersion: canaryStatus.stableVersion };
}

/** The percentage of routed requests that the service's canaries get now; undefined if they are not set apart. */
export function canaryWeightOf({ spec, canaryStatus }: WithCanaries): number | undefined {
  if (canaryStatus === undefined) return undefined;
  return canaryStatus.state === 'abandoned' ? 0 : spec.canary?.weight;
}

/** `1 canary`, `3 canaries`. */
export function canariesText(count: number): string {
  return count === 1 ? '1 canary' : `${count} canaries`;
}
