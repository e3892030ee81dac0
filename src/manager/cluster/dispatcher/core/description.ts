/** What the state keeps of a node's engine while that does not answer. */
import type { NodeDescription } from '../../../../model/objects.ts';

export function nextDescription(stored: NodeDescription, reported: NodeDescription): NodeDescription {
  // A description without the engine would end the node's containers, only because the engine is slow.
  if (reported.isEnginePending === true && stored.runtimes.includes('docker')) return stored;
  if (reported.isEngineAwaited !== true) return reported;
  // The pods that wait for the engine would be replaced for a changed file, or for a constraint.
  const { rewritesFiles, engineLabels } = stored;
  return {
    ...reported,
    engineLabels: { ...engineLabels, ...reported.engineLabels },
    ...(rewritesFiles && { rewritesFiles }),
  };
}
