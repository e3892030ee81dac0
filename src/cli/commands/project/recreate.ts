/** How `up` treats containers that exist: `--force-recreate`, `--no-recreate` and `-t`. */
import type { Labels } from '../../../model/meta.ts';
import { withPrerequisites } from '../../../model/stack/dependencies.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import type { DeployOptions } from '../stack/deploy-options.ts';
import { applyStack, plannedChanges } from '../stack/deployment.ts';
import { waitForStack } from '../stack/wait.ts';
import { changeService, restarted, withLabels } from './change.ts';
import { isStartable } from './deployed.ts';
import { partOf } from './selection.ts';

/** Adds the labels of a timeout to the services whose tasks the deployment replaces. */
export function withTimeout(plan: StackPlan, options: DeployOptions, timeout: Labels): DeployOptions {
  if (Object.keys(timeout).length === 0 || plan.manifests !== undefined) return options;
  const withImages: DeployOptions['withImages'] = async (api, written, existing) => {
    const services = await options.withImages(api, written, existing);
    const changes = await plannedChanges(api, { ...plan, services }, options);
    const replaced = changes.filter(({ restarts = [] }) => restarts.length > 0).map(({ name }) => name);
    // The next deployment removes the labels, which would run a job again.
    return services.map((spec) =>
      replaced.includes(spec.name) && !isJob(spec) ? withLabels(spec, timeout) : spec,
    );
  };
  return { ...options, withImages };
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
  const deployed = await applyStack(cli, api, plan, {
    ...options,
    check: ({ changes }) => {
      for (const { kind, name, action, restarts = [] } of changes)
        if (kind === 'service' && (action === 'create' || restarts.length > 0)) untouched.delete(name);
    },
  });
  if (deployed === null) return 0;
  for (const name of untouched) await changeService(cli, api, name, (spec) => restarted(spec, timeout));
  return await waitForStack(cli, api, { ...deployed, changed: untouched.union(deployed.changed) }, options);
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
  const deployed = await applyStack(
    cli,
    api,
    partOf(
      plan,
      names.filter((name) => !byName.has(name)),
    ),
    options,
  );
  if (deployed === null) return 0;
  const tasks = await api.call('task.list', { service: null, node: null, stack: plan.name });
  const changed = new Set(deployed.changed);
  for (const service of names.flatMap((name) => byName.get(name) ?? [])) {
    const mode = plan.services.find(({ name }) => name === service.spec.name)?.mode;
    const starts = !isJob(service.spec) && isStartable(service, tasks);
    if (starts) changed.add(service.spec.name);
    await changeService(cli, api, service.id, (before) => {
      const spec = starts ? restarted(before) : before;
      if (mode?.kind !== 'replicated' || spec.mode.kind !== 'replicated' || spec.autoscale) return spec;
      return { ...spec, mode: { ...spec.mode, replicas: mode.replicas } };
    });
  }
  return await waitForStack(cli, api, { ...deployed, services: names, changed }, options);
}
