/** What the state keeps of a node's engine while that does not answer. */
import type { NodeDescription, NodeVolumes } from '../../../../model/objects.ts';
import { mergedVolumes } from '../../../../model/placement/local-volumes.ts';

export function nextDescription(stored: NodeDescription, reported: NodeDescription): NodeDescription {
  // A description without the engine would end the node's containers, only because the engine is slow.
  if (reported.isEnginePending === true && stored.runtimes.includes('docker')) return stored;
  const volumes = nextVolumes(stored.volumes, reported.volumes);
  const next = { ...reported, ...(volumes && { volumes }) };
  if (reported.isEngineAwaited !== true) return next;
  // The pods that wait for the engine would be replaced for a changed file, or for a constraint.
  const { rewritesFiles, engineLabels } = stored;
  return {
    ...next,
    engineLabels: { ...engineLabels, ...reported.engineLabels },
    ...(rewritesFiles && { rewritesFiles }),
  };
}

/**
 * An engine that cannot list its volumes still has them. If the state forgot them, a task would start on
 * empty volumes elsewhere. A report without an engine's id has only the volumes of processes.
 */
function nextVolumes(stored?: NodeVolumes, reported?: NodeVolumes): NodeVolumes | undefined {
  if (!stored?.engineId || reported?.engineId) return reported;
  return reported === undefined ? stored : mergedVolumes([stored, reported]);
}
