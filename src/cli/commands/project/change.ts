/** The changes that stop and start a deployed service. */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { Labels } from '../../../model/meta.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { retryOnConflict } from '../../../presentation/conflict-retry.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printWarnings } from '../../output/format.ts';
import { STOPPED_LABEL } from './deployed.ts';
import { isJob } from '../../../model/workload/service-mode.ts';

/** No node meets it, which stops a global service. */
const NOWHERE = `node.labels.${STOPPED_LABEL}==true`;

export async function changeService(
  cli: CliEnv,
  api: ApiConnection,
  ref: string,
  edit: (spec: ServiceSpec) => ServiceSpec,
): Promise<void> {
  await retryOnConflict(async () => {
    const { spec: before, meta } = await api.call('service.inspect', { ref });
    const spec = edit(before);
    if (deepEqual(spec, before)) return;
    printWarnings(cli, (await api.call('service.update', { ref, version: meta.version, spec })).warnings);
  });
}

export function withLabels(spec: ServiceSpec, labels: Labels): ServiceSpec {
  return { ...spec, labels: { ...spec.labels, ...labels } };
}

function constrained(spec: ServiceSpec, added: readonly string[]): ServiceSpec {
  const { placement } = spec.task;
  const constraints = [...placement.constraints.filter((one) => one !== NOWHERE), ...added];
  return { ...spec, task: { ...spec.task, placement: { ...placement, constraints } } };
}

export function stopped(spec: ServiceSpec): ServiceSpec {
  const { mode } = spec;
  if (mode.kind === 'global') return withLabels(constrained(spec, [NOWHERE]), { [STOPPED_LABEL]: 'global' });
  if (mode.kind !== 'replicated' || mode.replicas === 0) return spec;
  return withLabels({ ...spec, mode: { ...mode, replicas: 0 } }, { [STOPPED_LABEL]: String(mode.replicas) });
}

/** Replaces the tasks of a service, or starts those of a stopped one. */
export function restarted(spec: ServiceSpec, timeout: Labels = {}): ServiceSpec {
  const { [STOPPED_LABEL]: count, ...labels } = isJob(spec) ? spec.labels : { ...spec.labels, ...timeout };
  const { mode, task } = constrained(spec, []);
  if (count !== undefined && mode.kind === 'replicated' && mode.replicas === 0)
    return { ...spec, labels, mode: { ...mode, replicas: Number(count) } };
  return { ...spec, labels, task: { ...task, forceUpdate: task.forceUpdate + 1 } };
}
