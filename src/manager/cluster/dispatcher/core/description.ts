/** What the state keeps of a node's engine while that does not answer. */
import { supports } from '../../../../base/feature-level.ts';
import type { NodeDescription, NodeVolumes } from '../../../../model/objects.ts';
import { conditionFor } from '../../../../model/status/condition-for.ts';
import type { NodeCondition } from '../../../../model/status/node-conditions.ts';

export function nextDescription(
  stored: NodeDescription,
  reported: NodeDescription,
  level: number,
): NodeDescription {
  // A description without the engine would end the node's containers, only because the engine is slow.
  if (reported.isEnginePending === true && stored.runtimes.includes('docker')) return stored;
  // An older manager would show the stale names to callers who may not see them.
  const volumes = supports(level, 'nodeReports') && nextVolumes(stored.volumes, reported.volumes);
  const next = { ...reported, ...(volumes && { volumes }) };
  if (!supports(level, 'nodeReports')) delete next.slowness;
  if (!supports(level, 'statusCodes')) delete next.warningCodes;
  if (!supports(level, 'diskUsers')) delete next.isWaitingForRoom;
  if (next.conditions !== undefined)
    next.conditions = next.conditions.flatMap((one) => nextCondition(one, level));
  if (!supports(level, 'lostDirectories')) delete next.deletedMounts;
  if (!supports(level, 'lostDirectories') && next.volumes?.lost !== undefined) {
    const { lost: _unknown, ...rest } = next.volumes;
    next.volumes = rest;
  }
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
  const { local = [] } = reported ?? {};
  const stale = stored.stale ?? stored.local.filter((name) => !local.includes(name));
  return { ...stored, local: [...new Set([...stale, ...local])].sort(), stale };
}

/** An older manager would show what takes a disk's space to callers who may not see those stacks. */
function nextCondition(reported: NodeCondition, level: number): NodeCondition | [] {
  const { type, reason, message, disk } = reported;
  // It would also keep new tasks away for a data disk. The warning remains.
  if (!supports(level, 'diskUsers') && disk === 'task-data') return [];
  return supports(level, 'diskUsers') ? conditionFor(reported) : { type, reason, message };
}
