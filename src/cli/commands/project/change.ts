/** The changes that stop and start a deployed service. */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { ApiParams } from '../../../model/api.ts';
import type { Labels } from '../../../model/meta.ts';
import type { Service } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { retryOnConflict } from '../../../presentation/conflict-retry.ts';
import { compact } from '../../../base/compact.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { isStoppedService, started } from '../../../model/stack/stopped.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printWarnings } from '../../output/format.ts';
import { isJob } from '../../../model/workload/service-mode.ts';

type ChangeOptions = Pick<ApiParams<'service.update'>, 'start' | 'skipDependencies' | 'skipDependants'>;

/** Resolves to the service as the change left it. */
export async function changeService(
  cli: CliEnv,
  api: ApiConnection,
  ref: string,
  edit: (spec: ServiceSpec) => ServiceSpec,
  { start, skipDependencies, skipDependants }: ChangeOptions = {},
): Promise<Service> {
  return await retryOnConflict(async () => {
    const before = await api.call('service.inspect', { ref });
    const spec = edit(before.spec);
    if (deepEqual(spec, before.spec) && start !== true) return before;
    const written = await api.call('service.update', {
      ref,
      version: before.meta.version,
      spec,
      ...compact({ start, skipDependencies, skipDependants }),
    });
    printWarnings(cli, written.warnings);
    return written;
  });
}

export function withLabels(spec: ServiceSpec, labels: Labels): ServiceSpec {
  return { ...spec, labels: { ...spec.labels, ...labels } };
}

/** Replaces the tasks of a service and their containers, and starts a stopped one. */
export function restarted(current: ServiceSpec, timeout: Labels = {}): ServiceSpec {
  const spec = withLabels(started(current), isJob(current) ? {} : timeout);
  return { ...spec, task: { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 } };
}

/** Starts what is stopped or has ended, in the containers that it has. */
export async function startService(
  cli: CliEnv,
  api: ApiConnection,
  ref: string,
  edit = (spec: ServiceSpec): ServiceSpec => spec,
  options: ChangeOptions = {},
): Promise<Service> {
  const start = await clusterSupports(api, 'keptContainers');
  const change = (spec: ServiceSpec): ServiceSpec =>
    edit(start || isStoppedService(spec) ? started(spec) : restarted(spec));
  return await changeService(cli, api, ref, change, start ? { ...options, start } : {});
}
