/** Which nodes hold standby copies, and who may read a node's repository. */
import { ok, refuse, type Result } from '../../../../base/result.ts';
import type { NodeId } from '../../../../model/ids.ts';
import type { ManagedVolume } from '../../../../model/volumes/objects.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import { chooseDestination } from '../../../planning/volumes/destination.ts';
import { volumeGroup } from '../../../planning/volumes/group.ts';
import { openOperationOf } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { copiesOf } from '../../../state/volume-conditions.ts';
import { hostnameOf } from '../../../state/hostname.ts';
import { nodeRefusal } from './records.ts';
import { policyOf } from '../../../state/volume-policy.ts';
import { volumeArgument } from '../../../state/volume-commands.ts';

/** Volumes that tasks use together have the same holders. */
export function copiesWanted(view: StateView, names: readonly string[]): number {
  return Math.max(0, ...names.map((name) => policyOf(view, { name })?.copies?.count ?? 0));
}

/** A node on which the tasks could run: one that holds a copy already, or else one that holds few. */
export function nextHolder(
  view: StateView,
  volumes: readonly ManagedVolume[],
  owner: NodeId,
  tried: readonly NodeId[],
): Result<NodeId> {
  const held = Map.groupBy(
    [...view.all('managedVolume')].flatMap(({ copies }) => copies),
    ({ nodeId }) => nodeId,
  );
  const holders = new Set(volumes.flatMap(({ copies }) => copies.map(({ nodeId }) => nodeId)));
  const rank = (id: NodeId): number => (holders.has(id) ? -1 : (held.get(id)?.length ?? 0));
  const excluded = new Set([owner, ...tried, ...volumes.flatMap(({ formerNodes }) => formerNodes)]);
  const among = Array.from(view.all('node'), ({ id }) => id)
    .filter((id) => !excluded.has(id) && nodeRefusal(view, id) === null)
    .sort()
    .sort((a, b) => rank(a) - rank(b));
  if (among.length === 0) return { ok: false, reason: 'no other node is available' };
  return chooseDestination(
    view,
    volumeGroup(
      view,
      volumes.map(({ name }) => name),
      owner,
    ),
    among,
  );
}

/** The warnings for the removal of a node. It needs force if a copy there may be all that is left of some writes. */
export function copiesGivenUp(view: StateView, nodeId: NodeId, isForced: boolean): Result<string[]> {
  const hostname = hostnameOf(view, nodeId);
  const warnings: string[] = [];
  for (const volume of view.all('managedVolume')) {
    const { name, removed, content } = volume;
    const copies = copiesOf(view, volume);
    const held = copies.find((one) => one.nodeId === nodeId);
    if (held === undefined) continue;
    const isNeeded = !removed && (isLost(view.get('node', volume.nodeId)) || content?.loss !== undefined);
    if (isNeeded && !isForced && copies.every((one) => one === held || one.at < held.at))
      return refuse(
        `node ${hostname} has the newest standby copy of lost volume ${name}; bring it back and run "swarmd volume failover ${volumeArgument(view, volume)}", or add --force to remove the node and lose that copy`,
      );
    warnings.push(`the standby copy of volume ${name} on ${hostname} is lost`);
  }
  return ok(warnings.sort());
}

/** Whether an operation has `reader` pull the volume's repository from `owner`. */
export function mayRead(view: StateView, volumeId: string, owner: string, reader: string): boolean {
  const operation = openOperationOf(view, volumeId);
  if (operation?.fromNode !== owner || view.get('node', reader) === undefined) return false;
  if (operation.kind === 'move') return operation.toNode === reader;
  const { copies = [], scratchNodes = [] } = view.get('managedVolume', volumeId) ?? {};
  return (
    operation.kind === 'copy' &&
    [...scratchNodes, ...copies.map(({ nodeId }) => nodeId)].some((id) => id === reader)
  );
}
