/** Keeps services with their data, as they are under Compose, where there is only one machine. */
import type { ServiceSpec } from '../model/spec.ts';
import { localVolumeSources } from '../model/placement/local-volumes.ts';
import type { StackPlan } from './load-stack.ts';

/**
 * Makes `required` the default volume affinity, and constrains the services that have relative binds to `nodeId`, the
 * node of the machine that has the files.
 */
export function stayWithData(plan: StackPlan, nodeId: string): StackPlan {
  const bound = new Set(plan.relativeBinds.map(({ service }) => service));
  const services = plan.services.map((spec): ServiceSpec => {
    let { placement } = spec.task;
    if (needsVolumeAffinity(spec)) placement = { ...placement, volumeAffinity: 'required' };
    if (bound.has(spec.name))
      placement = { ...placement, constraints: [...placement.constraints, `node.id==${nodeId}`] };
    return { ...spec, task: { ...spec.task, placement } };
  });
  return { ...plan, services };
}

function needsVolumeAffinity({ mode, task }: ServiceSpec): boolean {
  if (mode.kind === 'global' || mode.kind === 'global-job') return false;
  return task.placement.volumeAffinity === undefined && localVolumeSources(task).length > 0;
}
