/** Keeps a command to its services: they wait only for one another, and restart only one another. */
import type { ServiceSpec } from '../model/spec.ts';
import type { StackTarget } from '../model/stack/api.ts';
import { STOPPED_LABEL } from '../model/stack/stopped.ts';
import type { StackPlan } from '../stacks/compose/load-stack.ts';
import { clusterSupports } from './level.ts';
import type { ApiCaller } from './ports.ts';

/** The option that skips the dependencies outside `specs`. Older managers would refuse it. */
export async function skippingOthers(
  api: ApiCaller,
  specs: readonly ServiceSpec[],
): Promise<Pick<StackTarget, 'skipDependencies'>> {
  const needed = new Set(specs.flatMap(({ dependsOn = [] }) => dependsOn.map(({ service }) => service)));
  const others = needed.difference(new Set(specs.map(({ name }) => name)));
  return others.size > 0 && (await clusterSupports(api, 'skippedDependencies'))
    ? { skipDependencies: [...others] }
    : {};
}

/** The option that leaves the stack's dependants outside `specs` running. Older managers would refuse it. */
export async function sparingOthers(
  api: ApiCaller,
  stack: string,
  specs: readonly ServiceSpec[],
): Promise<Pick<StackTarget, 'skipDependants'>> {
  const own = new Set(specs.map(({ name }) => name));
  const others = (await api.call('service.list', { stack })).flatMap(({ spec: { name, dependsOn = [] } }) =>
    !own.has(name) && dependsOn.some(({ service, restart }) => restart && own.has(service)) ? name : [],
  );
  return others.length > 0 && (await clusterSupports(api, 'skippedDependencies'))
    ? { skipDependants: others }
    : {};
}

/** Later changes of a service must not wait either for a dependency that nothing starts. */
export async function withoutAbsentDependencies(api: ApiCaller, plan: StackPlan): Promise<StackPlan> {
  const deployed = (await api.call('service.list', { stack: plan.name })).map(({ spec }) => spec);
  const present = new Set(
    [...plan.services, ...deployed]
      .filter(({ labels }) => !(STOPPED_LABEL in labels))
      .map(({ name }) => name),
  );
  const services = plan.services.map(({ dependsOn = [], ...spec }) => {
    const kept = dependsOn.filter(({ service }) => present.has(service));
    return kept.length === 0 ? spec : { ...spec, dependsOn: kept };
  });
  return { ...plan, services };
}
