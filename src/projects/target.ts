/** Turns a plan into what the managers apply. */
import { supports } from '../base/feature-level.ts';
import { keepRetries } from '../compat/stacks/earlier-retries.ts';
import type { Service } from '../model/objects.ts';
import type { ServiceSpec } from '../model/spec.ts';
import type { StackTarget } from '../model/stack/api.ts';
import type { StackPackage } from '../model/stack/definition.ts';
import { withChoices } from '../model/stack/manifests.ts';
import type { DeployedFrom } from '../model/stack/objects.ts';
import { toDefinition } from '../stacks/compose/definition.ts';
import type { StackPlan } from '../stacks/compose/load-stack.ts';
import { clusterLevel, clusterSupports } from './level.ts';
import type { ApiCaller, Cluster } from './ports.ts';
import { warnOfLeftPaths, warnOfLocalVolumes, warnOfRootProcesses } from './spec-warnings.ts';

export interface TargetOptions {
  readonly prune: boolean;
  /** Resolves the images of `services`, given the stack's services that exist. */
  readonly withImages: (
    api: ApiCaller,
    services: readonly ServiceSpec[],
    existing: readonly Service[],
  ) => Promise<readonly ServiceSpec[]>;
  /** Also runs again what has ended, and resumes paused updates. */
  readonly retry?: boolean;
  /** The services that the deployment does not wait for. */
  readonly skipDependencies?: readonly string[];
  /** The services that `restart` in their dependencies does not restart after this deployment. */
  readonly skipDependants?: readonly string[];
  /** The package that the files come from. */
  readonly package?: StackPackage;
  readonly deployedFrom?: DeployedFrom;
  /** @see StackTarget.isForRun */
  readonly isForRun?: boolean;
}

/** The plan's services with their images resolved. Warns of risky settings. */
export async function finalServices(
  cluster: Cluster,
  { name, services }: StackPlan,
  existing: readonly Service[],
  withImages: TargetOptions['withImages'],
): Promise<readonly ServiceSpec[]> {
  await warnOfRootProcesses(cluster, services);
  await warnOfLocalVolumes(cluster, 'compose', services, existing);
  await warnOfLeftPaths(cluster, name, services, existing);
  // A manager of an earlier release would take the new default for a change.
  return await withImages(cluster.api, keepRetries(services, existing), existing);
}

/** What the managers need to plan the files, with the images resolved. `existing` are the stack's services. */
export async function targetOf(
  cluster: Cluster,
  plan: StackPlan,
  existing: readonly Service[],
  options: TargetOptions,
): Promise<StackTarget> {
  const { prune, package: from, retry, skipDependencies, skipDependants } = options;
  const services = await finalServices(cluster, plan, existing, options.withImages);
  const retries = retry === true && (await canRetry(cluster, existing));
  const target = {
    stack: plan.name,
    revision: null,
    prune,
    ...(retries && { retry: true }),
    ...(skipDependencies && { skipDependencies }),
    ...(skipDependants && { skipDependants }),
    ...(options.deployedFrom && { deployedFrom: options.deployedFrom }),
    ...(options.isForRun === true && { isForRun: true }),
    ...(plan.checkoutMarks && { checkout: plan.checkoutMarks }),
  };
  if (plan.manifests !== undefined)
    return { ...target, definition: null, manifests: withChoices(plan.manifests, services) };
  const { passwordFields } = plan;
  const definition = {
    ...toDefinition({ ...plan, services }),
    ...(from && { package: from }),
    ...(passwordFields && (await clusterSupports(cluster.api, 'passwordFields')) && { passwordFields }),
  };
  return { ...target, definition };
}

/** A deployed service whose profile is not active no longer follows the files. */
export async function warnOfDisabled(cluster: Cluster, plan: StackPlan): Promise<void> {
  if (plan.disabledServices.length === 0) return;
  if (plan.services.length === 0)
    cluster.report(
      'warning',
      'no service is deployed, because all have profiles; choose some with --profile',
    );
  const disabled = new Set(plan.disabledServices);
  for (const { spec } of await cluster.api.call('service.list', { stack: plan.name }))
    if (disabled.has(spec.name))
      cluster.report(
        'warning',
        `${spec.name} stays as it is, because none of its profiles is active; update it with --profile`,
      );
}

/** Whether the managers can retry a stack. Warns if they cannot. */
async function canRetry(cluster: Cluster, existing: readonly Service[]): Promise<boolean> {
  const level = await clusterLevel(cluster.api);
  if (!supports(level, 'stackRetry') && existing.length > 0)
    cluster.report(
      'warning',
      'until all managers are upgraded, "up" does not restart an unchanged service that has ended or is paused. To restart it, run "swarmd service update --force SERVICE"',
    );
  return supports(level, 'stackRetry');
}
