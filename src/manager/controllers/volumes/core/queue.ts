/** Which operations run at the same time. */
import type { VolumeOperation } from '../../../../model/volumes/objects.ts';
import type { StateView } from '../../../state/view.ts';
import { isStale } from '../../../state/volume-holds.ts';
import { partsOf } from '../../../state/stack-operations.ts';
import { obstacle } from './outcomes.ts';
import { hasOwnProtection } from '../../../state/volume-policy.ts';

/** Backups and copies at once on a node. As many moves, restores and failovers run beside them. */
const OPERATIONS_PER_NODE_MAX = 2;
/** Default backups and scheduled checks at once in the cluster. A node runs one, to leave room for others. */
const DEFAULT_BACKUPS_MAX = 8;

export function isByDefault(view: StateView, { kind, cause, volumes }: VolumeOperation): boolean {
  if (cause !== 'policy') return false;
  return kind === 'verify' || (kind === 'backup' && !volumes.some((one) => hasOwnProtection(view, one)));
}

/** With the volumes whose backups it reads, since retention locks their repositories. */
function volumeIds(view: StateView, { volumes }: VolumeOperation): string[] {
  return volumes.flatMap(({ id, backupId = '' }) => [id, view.get('volumeBackup', backupId)?.volumeId ?? id]);
}

function busyNodes({ kind, fromNode, toNode }: VolumeOperation): string[] {
  return kind === 'move' ? [fromNode, toNode] : [toNode];
}

/** One that an earlier leader began, or that can only fail, does not wait for its node. */
export function mayBegin(
  view: StateView,
  operation: VolumeOperation,
  running: readonly VolumeOperation[],
): boolean {
  if (operation.whole !== undefined) {
    // The parts of two stacks' operations could each wait for a volume that the other has.
    const idsOf = (one: VolumeOperation): Set<string> =>
      new Set([one.id, ...partsOf(view, one).flatMap((part) => volumeIds(view, part))]);
    return running.every((one) => idsOf(one).isDisjointFrom(idsOf(operation)));
  }
  const ids = volumeIds(view, operation);
  if (running.some((one) => volumeIds(view, one).some((id) => ids.includes(id)))) return false;
  if (operation.phase !== 'queued' || isStale(view, operation) || obstacle(view, operation) !== null)
    return true;
  // Parts wait for each other, so all must run at once.
  if (operation.partOf !== undefined) return running.some(({ id }) => id === operation.partOf);
  const peers = isByDefault(view, operation) ? running.filter((one) => isByDefault(view, one)) : [];
  if (peers.length >= DEFAULT_BACKUPS_MAX || peers.some(({ toNode }) => toNode === operation.toNode))
    return false;
  const busy = running
    .filter(({ epoch }) => (epoch === undefined) === (operation.epoch === undefined))
    .flatMap(busyNodes);
  return busyNodes(operation).every(
    (id) => busy.filter((other) => other === id).length < OPERATIONS_PER_NODE_MAX,
  );
}
