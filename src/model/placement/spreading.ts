/** Whether a project's replicas stay together, as under Compose. */
import type { ServiceSpec } from '../spec.ts';
import { isTemplate } from '../task-template.ts';
import { isGlobal } from '../workload/service-mode.ts';
import { localVolumeSources } from './local-volumes.ts';

export function replicasOf({ mode }: ServiceSpec): number {
  return mode.kind === 'replicated' ? mode.replicas : 1;
}

/** Whether the file has a setting, unknown to Compose, that asks for tasks on several nodes or lets them move. */
export function asksForNodes(spec: ServiceSpec): boolean {
  const {
    maxReplicasPerNode,
    preferences,
    volumeAffinity,
    affinities = [],
    spreadLimits = [],
    replicaLimits = [],
  } = spec.task.placement;
  if (isGlobal({ spec }) || volumeAffinity === 'preferred' || localVolumeSources(spec.task).some(isTemplate))
    return true;
  if (affinities.some(({ required }) => required)) return true;
  const spreads = maxReplicasPerNode + preferences.length + spreadLimits.length + replicaLimits.length > 0;
  return spreads && replicasOf(spec) > 1;
}
