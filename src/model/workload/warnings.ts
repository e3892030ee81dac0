/** What a command says at the moment when a service gets settings that contradict each other or put its data at risk. */
import {
  type ListedVolume,
  localVolumeSources,
  newlyUnprotected,
  volumeAffinityWarning,
  writtenSources,
} from '../placement/local-volumes.ts';
import { containersOf } from '../pod.ts';
import { formatOf, settingName } from './format-advice.ts';
import { isGlobal } from './service-mode.ts';
import type { ServiceSpec } from '../spec.ts';
import { nameDependency } from '../volumes/mounts.ts';
import { overlapObstacle } from './exclusivity.ts';
import { policyFor } from './update-policy.ts';

function contradictions(spec: ServiceSpec): string[] {
  const { name, task, canary } = spec;
  const obstacle = overlapObstacle(spec);
  const isOverlapAsked =
    canary !== undefined ||
    policyFor(spec, 'update').asksToOverlap ||
    policyFor(spec, 'rollback').asksToOverlap;
  const { local = [], shared = [] } = Object.groupBy(writtenSources(task), ({ isLocal }) =>
    isLocal ? 'local' : 'shared',
  );
  const warnings: string[] = [];
  if (isOverlapAsked && obstacle !== null) {
    const why = obstacle === 'fence' ? 'must never run twice (when-cut-off: stop)' : 'has a static address';
    warnings.push(
      `${name} ${why}, so it is updated stop-first: start-first, a surge and canaries have no effect. Remove those settings`,
    );
  }
  if (
    task.runtime === 'docker' &&
    containersOf(task).some((one) => one.artifacts?.length && one.artifactsDirectory === undefined)
  )
    warnings.push(
      `a container of ${name} runs without its artifacts. Name a task volume for them with ${settingName(formatOf(spec), 'artifactsDirectory')}`,
    );
  if (spec.mode.kind === 'replicated-job' && local.some((volume) => nameDependency(volume.name) === 'slot'))
    warnings.push(
      `in the first task of job ${name}, {{.Task.Slot}} is the node's id, so its volume is empty on another node. Use {{.Task.Ordinal}}`,
    );
  if (task.placement.volumeAffinity === 'required') {
    const sources = localVolumeSources(task);
    const byNodeId = isGlobal({ spec }) ? sources.find((one) => nameDependency(one) === 'slot') : undefined;
    if (byNodeId !== undefined)
      warnings.push(
        `the volume affinity of global service ${name} has no effect on volume ${byNodeId}. Give it a fixed name: each node has its own`,
      );
    if (sources.length === 0 && shared.length === 0 && spec.volumePolicies === undefined)
      warnings.push(
        `the volume affinity of ${name} has no effect: it protects only named local volumes. Mount a volume whose name depends on neither the node nor the task's id`,
      );
  }
  if (obstacle !== null) return warnings;
  const [own] = [...local, ...shared.filter(({ isPerSlot }) => isPerSlot)];
  if (isOverlapAsked && own !== undefined)
    warnings.push(
      `an update of ${name} runs two tasks that both write volume ${own.name}. If it must have one writer, use stop-first`,
    );
  if (task.placement.volumeAffinity === 'required' && shared[0] !== undefined && local.length === 0)
    warnings.push(
      `the volume affinity of ${name} has no effect, since volume ${shared[0].name} is not local. If it must have one writer, set when-cut-off to stop`,
    );
  return warnings;
}

/** The parameters of the `volume.list` whose volumes {@link specWarnings} needs; null if it needs none. */
export function volumeQuery(
  specs: readonly ServiceSpec[],
  previous: readonly ServiceSpec[],
): { readonly name: string | null } | null {
  const [name, other] = new Set(specs.flatMap((spec) => newlyUnprotected(spec, previous)));
  return name === undefined ? null : { name: other === undefined ? name : null };
}

/**
 * The warnings that are new with this change.
 * @param setting how the user asks for `required` volume affinity: a flag or a compose key.
 */
export function specWarnings(
  specs: readonly ServiceSpec[],
  previous: readonly ServiceSpec[],
  setting: string,
  volumes: readonly ListedVolume[] = [],
): string[] {
  const known = new Set(previous.flatMap(contradictions));
  const added = specs.flatMap(contradictions).filter((warning) => !known.has(warning));
  return added.concat(volumeAffinityWarning(specs, previous, setting, volumes) ?? []);
}
