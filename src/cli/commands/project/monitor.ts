/** The flag `--monitor` of `up`. */
import type { ServiceSpec } from '../../../model/spec.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { DeployOptions } from '../stack/deploy-options.ts';
import { plannedChanges } from '../stack/deployment.ts';
import { changesService } from '../../../presentation/stack-changes.ts';

function monitored(spec: ServiceSpec, monitorMs: number): ServiceSpec {
  return isJob(spec) ? spec : { ...spec, update: { ...spec.update, monitorMs } };
}

/**
 * Gives `options.monitorMs` to the services that change anyway, or are `recreated`. The others keep their
 * deployed period: a change would cost them the target of their rollback.
 */
export function withMonitor(
  plan: StackPlan,
  options: DeployOptions,
  recreated: readonly string[],
): DeployOptions {
  const { monitorMs } = options;
  if (monitorMs === undefined || plan.manifests !== undefined) return options;
  const withImages: DeployOptions['withImages'] = async (api, written, existing) => {
    const deployed = new Map(existing.map(({ spec }) => [spec.name, spec.update.monitorMs]));
    const services = (await options.withImages(api, written, existing)).map((spec) =>
      monitored(spec, deployed.get(spec.name) ?? monitorMs),
    );
    if (services.every(({ update }) => update.monitorMs === monitorMs)) return services;
    const changed = (await plannedChanges(api, { ...plan, services }, options))
      .filter(changesService)
      .map(({ name }) => name)
      .concat(recreated);
    return services.map((spec) => (changed.includes(spec.name) ? monitored(spec, monitorMs) : spec));
  };
  return { ...options, withImages };
}
