/**
 * What a drain that moves volumes has left to do.
 * Invariants: one group moves at a time, so each destination is chosen knowing the last; a move that failed is repeated
 * only when a person asks again, since each attempt may stop the tasks.
 */
import type { DrainedGroup } from '../../../model/api/views.ts';
import type { NodeId } from '../../../model/ids.ts';
import { type ClusterNode, isNodeReady } from '../../../model/objects.ts';
import { volumeName } from '../../../model/placement/local-volumes.ts';
import { parseAnonymous } from '../../../model/stack/project.ts';
import type { Action } from '../../state/actions.ts';
import { managedVolumesOn, openOperationOf, openOperations } from '../../state/managed-volumes.ts';
import { reverseIndex } from '../../state/reverse-index.ts';
import type { StateView } from '../../state/view.ts';
import { isLost } from '../orchestrator/node-fit.ts';
import { locatesData } from '../../state/volume-locations.ts';
import { chooseDestination } from './destination.ts';
import { namedAfter, recordsOn, volumeGroup, volumesOn } from './group.ts';

/** The groups that services have or had on the node. Volumes that no task ever used are not swarmd's to move. */
export function* drainedGroups(view: StateView, node: ClusterNode): Generator<DrainedGroup> {
  const managed = managedVolumesOn(view, node.id).filter(
    ({ removed, isHostPath }) => !removed && !isHostPath,
  );
  const known = new Set([
    ...managed.map(({ name }) => name),
    ...namedAfter(view, node).keys(),
    ...recordsOn(view, node.id).flatMap((record) => (locatesData(view, record) ? volumeName(record) : [])),
  ]);
  const left = new Set(
    volumesOn(view, node.id).filter(
      (name) => known.has(name) || view.get('service', parseAnonymous(name)?.serviceId ?? '') !== undefined,
    ),
  );
  for (const first of left) {
    const group = volumeGroup(view, [first], node.id);
    const { names } = group;
    for (const name of names) left.delete(name);
    // The record of a removed service outlives a volume that was deleted by hand.
    if (group.users.length === 0 && node.description.volumes?.local.includes(first) === false) continue;
    const volumes = managed.filter(({ name }) => names.includes(name));
    const [operation] = volumes.flatMap(({ id }) => openOperationOf(view, id) ?? []);
    const [failure] = volumes.flatMap(({ failures }) => failures.move ?? []);
    if (operation !== undefined) yield { names, state: 'busy', operationId: operation.id };
    else if (failure !== undefined) yield { names, state: 'stuck', reason: failure.message };
    else if (isLost(node)) yield { names, state: 'stuck', reason: 'the node is down' };
    else {
      const to = chooseDestination(view, group);
      yield to.ok ? { names, state: 'waiting', to: to.value } : { names, state: 'stuck', reason: to.reason };
    }
  }
}

const MOVING = 'moving';
const movingNodes = reverseIndex('node', ({ spec }) => (spec.moveVolumes === true ? [MOVING] : []), ['spec']);

export function hasMovingNodes(view: StateView): boolean {
  return view.derived(movingNodes).ids.get(MOVING).size > 0;
}

/** The move to begin now, if any. */
export function drainMoves(view: StateView): { name: string; node: NodeId; to: NodeId }[] {
  if (openOperations(view).some(({ cause }) => cause === 'drain')) return [];
  for (const id of [...view.derived(movingNodes).ids.get(MOVING)].sort()) {
    const node = view.get('node', id);
    if (node === undefined || !isNodeReady(node)) continue;
    for (const group of drainedGroups(view, node))
      if (group.state === 'waiting') return [{ name: group.names[0] as string, node: id, to: group.to }];
  }
  return [];
}

/** Lets the drain of the node repeat the moves that failed. */
export function retryMoves(view: StateView, nodeId: NodeId): Action[] {
  return managedVolumesOn(view, nodeId).flatMap((volume): Action[] => {
    const { move, ...failures } = volume.failures;
    if (move === undefined) return [];
    return [
      {
        kind: 'update',
        table: 'managedVolume',
        object: { ...volume, failures },
        expect: volume.meta.version,
      },
    ];
  });
}
