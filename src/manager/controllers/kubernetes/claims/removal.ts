/**
 * What becomes of claims when objects are removed.
 * Invariant: a claim with data goes only if it is deleted: by name, with its namespace, or by the retention
 * policy of its StatefulSet. The deletion only marks it, and upkeep.ts does the rest.
 */
import { isInScope } from '../../../../model/access/caller.ts';
import { deletesClaims, isLocalClaim, replicaPlace, volumeAt } from '../../../../model/kubernetes/claims.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import { isDesired, holdsPlace } from '../../../../model/task-state.ts';
import { deployersOf } from '../../../admission/reach-grants.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import { objectRemoval, objectWrite } from '../../../records/stacks/kubernetes-objects.ts';
import type { Action } from '../../../state/actions.ts';
import type { StateView } from '../../../state/view.ts';
import { localClaims, mayHaveData, mountsClaim, storesClaims } from '../../../state/volume-claims.ts';
import { put } from '../../volumes/core/records.ts';

/** What stays of an object that its stack or its files give up: a claim with data, and nothing else. */
export function remainderOf(view: StateView, object: KubernetesObject): KubernetesObject | undefined {
  const stays = isLocalClaim(object) && storesClaims(view) && mayHaveData(view, volumeAt(object));
  return stays ? { ...object, isUndeclared: true, boundTo: '' } : undefined;
}

/** The actions that take the object out of its stack. */
export function objectRelease(view: StateView, object: KubernetesObject): Action[] {
  const remainder = remainderOf(view, object);
  return remainder === undefined ? [objectRemoval(object)] : claimWrite(view, remainder);
}

export function claimWrite(view: StateView, claim: KubernetesObject): Action[] {
  return objectWrite(view, claim, new Map(), 0);
}

/** A deleted pod on a node that is down does not count. That node sets no data aside while the pod runs. */
export function isInUse(view: StateView, claim: KubernetesObject): boolean {
  return [...view.all('task')].some(
    (task) =>
      holdsPlace(task) &&
      mountsClaim(view, task, claim) &&
      (isDesired(task) || !isLost(view.get('node', task.nodeId))),
  );
}

/** Whether the StatefulSet decides about the claim. Its deployers must not reach another stack that way. */
export function governs(view: StateView, set: KubernetesObject, claim: KubernetesObject): boolean {
  const place = set.namespace === claim.namespace ? replicaPlace(set, claim.name) : undefined;
  if (place === undefined || volumeAt(place) !== volumeAt(claim)) return false;
  return (
    set.stack === claim.stack ||
    deployersOf(view, set.stack).every((stacks) => isInScope({ stacks }, claim.stack))
  );
}

/** The claims that go with these objects. */
export function dependentClaims(view: StateView, removals: readonly KubernetesObject[]): KubernetesObject[] {
  const sets = removals.filter((one) => deletesClaims(one, 'whenDeleted'));
  if (sets.length === 0 || !storesClaims(view)) return [];
  return localClaims(view).filter((claim) => sets.some((set) => governs(view, set, claim)));
}

/** The actions, with the start of these objects' deletion in place of any other change of them. */
export function withDeletions(
  actions: readonly Action[],
  objects: readonly KubernetesObject[],
  nowMs: number,
): Action[] {
  const ids = new Set(objects.map(({ id }) => id));
  const isReplaced = (one: Action): boolean =>
    (one.kind === 'update' && ids.has(one.object.id)) || (one.kind === 'delete' && ids.has(one.id));
  return [
    ...actions.filter((one) => !isReplaced(one)),
    ...objects.map((one) => put('kubernetesObject', { deletedAt: nowMs, ...one })),
  ];
}
