/** How `up` treats containers that exist: `--force-recreate`, `--no-recreate`, `-V` and `-t`. */
import { failedPrecondition } from '../../../base/errors.ts';
import type { Labels } from '../../../model/meta.ts';
import type { Service } from '../../../model/objects.ts';
import type { ObjectChange } from '../../../model/stack/api.ts';
import { keyOf } from '../../../model/stack/compose-names.ts';
import { withPrerequisites } from '../../../model/stack/dependencies.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { serviceFields } from '../../../stacks/plan/fields.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { waitForStack } from '../stack/after-deploy.ts';
import type { DeployOptions } from '../stack/deploy-options.ts';
import { clusterLevel } from '../../../projects/level.ts';
import { isUpgradedTo } from '../../../model/stack/project.ts';
import { withNewVolumes } from '../../../stacks/plan/project/volume-generations.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { hasStoppedSchedule, isStoppedService, started } from '../../../model/stack/stopped.ts';
import { isKept } from '../../../model/slots/kept-container.ts';
import { applyStack, plannedChanges } from '../stack/deployment.ts';
import { withWrites } from '../../wait/own-deployment.ts';
import { changeService, restarted, startService, withLabels } from './change.ts';
import { isStartable } from './deployed.ts';
import { partOf } from '../../../projects/load.ts';
import type { ApiCaller } from '../../../projects/ports.ts';

/** Adds the labels of a timeout to the services whose tasks the deployment replaces. */
export function withTimeout(plan: StackPlan, options: DeployOptions, timeout: Labels): DeployOptions {
  if (Object.keys(timeout).length === 0 || plan.manifests !== undefined) return options;
  const withImages: DeployOptions['withImages'] = async (api, written, existing) => {
    const services = await options.withImages(api, written, existing);
    const replaced = await replacedServices(api, { ...plan, services }, options);
    // The next deployment removes the labels, which would run a job again.
    return services.map((spec) =>
      replaced.includes(spec.name) && !isJob(spec) ? withLabels(spec, timeout) : spec,
    );
  };
  return { ...options, withImages };
}

/** The names of the services whose tasks the plan would replace. Throws if the managers would refuse it. */
export async function replacedServices(
  api: ApiCaller,
  plan: StackPlan,
  options: DeployOptions,
): Promise<string[]> {
  return replacedBy(await plannedChanges(api, plan, options));
}

export function replacedBy(changes: readonly ObjectChange[]): string[] {
  return changes.filter(({ restarts = [] }) => restarts.length > 0).map(({ name }) => name);
}

/** Gives the deployed services among `names` empty anonymous volumes, which also replaces their containers. */
export async function renewVolumes(
  cli: CliEnv,
  api: ApiConnection,
  plan: StackPlan,
  names: readonly string[],
): Promise<StackPlan> {
  if (names.length === 0) return plan;
  const all = await api.call('service.list', { stack: plan.name });
  const renewed = all.filter(({ spec }) => names.includes(spec.name));
  if (
    renewed.length > 0 &&
    !isUpgradedTo('anonymousVolumes', await clusterLevel(api), await api.call('node.list', {}))
  )
    throw failedPrecondition(
      `-V needs all nodes upgraded; until then, run "swarmd compose rm --stop ${renewed.map(({ spec }) => keyOf(plan.name, spec.name)).join(' ')}" before "up"`,
    );
  return { ...plan, services: plan.services.map((spec) => withNewVolumes(spec, renewed, cli.clock.nowMs())) };
}

/** Deploys, and restarts those of `names` that the deployment leaves running. */
export async function recreate(
  cli: CliEnv,
  api: ApiConnection,
  plan: StackPlan,
  { names, timeout }: { readonly names: readonly string[]; readonly timeout: Labels },
  options: DeployOptions,
): Promise<number> {
  const untouched = new Set(withPrerequisites(plan.services, names).filter((name) => names.includes(name)));
  const withImages: DeployOptions['withImages'] = async (...args) => {
    const services = await options.withImages(...args);
    if (options.dryRun) return services;
    for (const name of await discardContainers(api, { ...plan, services }, names, options))
      untouched.delete(name);
    return services;
  };
  const deployed = await applyStack(cli, api, plan, {
    ...options,
    withImages,
    check: ({ changes }) => {
      for (const { kind, name, action, restarts = [] } of changes)
        if (kind === 'service' && (action === 'create' || restarts.length > 0)) untouched.delete(name);
    },
    amend: (changes) =>
      changes.map((one) =>
        one.kind === 'service' && untouched.has(one.name)
          ? { ...one, action: 'update', restarts: [one.name] }
          : one,
      ),
  });
  if (deployed === null) return 0;
  const written: Service[] = [];
  for (const name of untouched)
    written.push(await changeService(cli, api, name, (spec) => restarted(spec, timeout), options));
  const changed = untouched.union(deployed.changed);
  return await waitForStack(cli, api, withWrites({ ...deployed, changed }, written), options);
}

/**
 * Keeps the stopped containers of `names` from starting again. Resolves to those that `stop` has stopped.
 * Throws first if the managers would refuse the plan, whose images must be resolved.
 */
export async function discardContainers(
  api: ApiCaller,
  plan: StackPlan,
  names: readonly string[],
  options: DeployOptions,
): Promise<string[]> {
  const stack = plan.name;
  const tasks = await api.call('task.list', { service: null, node: null, stack });
  const kept = tasks.filter((task) => isKept(task) && names.includes(task.serviceAnnotations.name));
  if (kept.length > 0) await plannedChanges(api, plan, options);
  for (const { id } of kept) await api.call('task.remove', { ref: id });
  const specs = (await api.call('service.list', { stack })).map(({ spec }) => spec);
  return specs.flatMap((spec) => (isStoppedService(spec) && names.includes(spec.name) ? spec.name : []));
}

/** Deploys the new services. Those that exist are only started and scaled. */
export async function deployMissing(
  cli: CliEnv,
  api: ApiConnection,
  plan: StackPlan,
  options: DeployOptions,
): Promise<number> {
  const existing = await api.call('service.list', { stack: plan.name });
  const byName = new Map(existing.map((service) => [service.spec.name, service]));
  const names = withPrerequisites(
    plan.services,
    plan.services.map(({ name }) => name),
  );
  const kept = names.flatMap((name) => byName.get(name) ?? []);
  const scaled = (spec: ServiceSpec): ServiceSpec => {
    const mode = plan.services.find(({ name }) => name === spec.name)?.mode;
    if (mode?.kind !== 'replicated' || spec.mode.kind !== 'replicated' || spec.autoscale) return spec;
    return { ...spec, mode: { ...spec.mode, replicas: mode.replicas } };
  };
  const laterChanges = kept.flatMap(({ id, spec }): ObjectChange[] => {
    const fields = serviceFields(spec, scaled(started(spec)));
    return fields.length === 0 ? [] : [{ kind: 'service', name: spec.name, action: 'update', id, fields }];
  });
  const deployed = await applyStack(
    cli,
    api,
    partOf(
      plan,
      names.filter((name) => !byName.has(name)),
    ),
    { ...options, amend: (changes) => [...changes, ...laterChanges] },
  );
  if (deployed === null) return 0;
  const tasks = await api.call('task.list', { service: null, node: null, stack: plan.name });
  const changed = new Set(deployed.changed);
  const written: Service[] = [];
  for (const service of kept) {
    const starts = !isJob(service.spec) && isStartable(service, tasks);
    if (starts) changed.add(service.spec.name);
    const edit = hasStoppedSchedule(service.spec) ? started : scaled;
    written.push(await (starts ? startService : changeService)(cli, api, service.id, edit, options));
  }
  return await waitForStack(
    cli,
    api,
    withWrites({ ...deployed, services: names, changed }, written),
    options,
  );
}
