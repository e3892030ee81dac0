/**
 * The keeper's work on claims: creates them, keeps them in step with their StatefulSets, and ends
 * deletions.
 */
import { compact } from '../../../../base/compact.ts';
import { deepEqual } from '../../../../base/deep-equal.ts';
import type { Random } from '../../../../base/random.ts';
import {
  CLAIM,
  deletesClaims,
  isLocalClaim,
  POLICY_ANNOTATIONS,
  splitOrdinal,
  volumeAt,
} from '../../../../model/kubernetes/claims.ts';
import type { KubernetesDocument } from '../../../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import { objectRemoval } from '../../../records/stacks/kubernetes-objects.ts';
import type { Action } from '../../../state/actions.ts';
import { liveVolumes } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import {
  claimUsers,
  localClaims,
  mayHaveData,
  storesClaims,
  terminatingObjects,
} from '../../../state/volume-claims.ts';
import { put } from '../../volumes/core/records.ts';
import { planSettingAside } from '../../volumes/core/setting-aside.ts';
import { formerKeysAfter, lastFiles } from '../drafts.ts';
import { missingClaims, setsByStem } from './creation.ts';
import { withPolicy } from './policies.ts';
import { claimWrite, governs, isInUse } from './removal.ts';
import { inheritedBy } from './rollback.ts';

/** The claims that one commit creates or changes. */
const BATCH_MAX = 200;

export interface ClaimPlan {
  readonly actions: readonly Action[];
  /** A claim waits for tasks to stop, or for an operation on its volume to end. */
  readonly isWaiting: boolean;
}

/** One step. Plan again once its actions are applied. */
export function planClaims(view: StateView, nowMs: number, random: Random): ClaimPlan {
  if (!storesClaims(view)) return { actions: [], isWaiting: false };
  const terminating = terminatingObjects(view);
  let isWaiting = terminating.length > 0;
  for (const object of terminating) {
    const actions = endOf(view, object, nowMs, random);
    if (actions !== null) return { actions, isWaiting };
  }
  const sets = setsByStem(view.all('kubernetesObject'));
  const actions = missingClaims(view, sets, random).flatMap((claim) => claimWrite(view, claim));
  for (const claim of localClaims(view).filter(({ deletedAt }) => deletedAt === undefined)) {
    const volume = volumeAt(claim);
    const set = sets.get(splitOrdinal(volume).stem);
    const hasData = mayHaveData(view, volume) || liveVolumes(view, volume).length > 0;
    // `swarmd volume rm` has deleted all that was left of it.
    if (claim.isUndeclared && !hasData && claimUsers(view, claim).length === 0) {
      actions.push(objectRemoval(claim));
      continue;
    }
    // No PersistentVolume may take the place of its data.
    let next = hasData && claim.boundTo === undefined ? { ...claim, boundTo: '' } : claim;
    if (set !== undefined && governs(view, set, claim)) {
      next = asReplicaOf(view, set, next);
      if (next.heldSince !== set.meta.createdAt) next = { ...next, heldSince: set.meta.createdAt };
      const isSurplus = next.replica?.scalesWith !== undefined && !hasReplica(view, set, claim);
      if (isSurplus && !isInUse(view, claim)) next = { ...next, deletedAt: nowMs };
      isWaiting ||= isSurplus;
    }
    if (next !== claim) actions.push(...claimWrite(view, next));
  }
  return { actions: actions.slice(0, BATCH_MAX), isWaiting };
}

/** The actions that end the deletion of a claim or a Namespace; null while it must wait. */
function endOf(view: StateView, object: KubernetesObject, nowMs: number, random: Random): Action[] | null {
  const removal = objectRemoval(object);
  if (object.kind !== CLAIM)
    return terminatingObjects(view).some(({ namespace }) => namespace === object.name) ? null : [removal];
  if (isInUse(view, object)) return null;
  const data = isLocalClaim(object) ? planSettingAside(view, volumeAt(object), nowMs, random) : [];
  const stack = object.replica === undefined ? view.get('stack', object.stack) : undefined;
  const keys = stack === undefined ? [] : [put('stack', { ...stack, ...formerKeysAfter(stack, [object]) })];
  return data && [removal, ...keys, ...data];
}

function hasReplica(view: StateView, set: KubernetesObject, { name }: KubernetesObject): boolean {
  const spec = view.byName('service', set.service ?? '')?.spec;
  if (spec?.mode.kind !== 'replicated') return true;
  const index = splitOrdinal(name).ordinal - (spec.identity?.firstOrdinal ?? 0);
  return index >= 0 && index < spec.mode.replicas;
}

/** A claim follows its template's policy, except in the annotations that someone has changed on the claim. */
export function asReplicaOf(
  view: StateView,
  set: KubernetesObject,
  claim: KubernetesObject,
): KubernetesObject {
  const inherited = inheritedBy(view, set, claim);
  const scales =
    deletesClaims(set, 'whenScaled') &&
    (claim.replica?.scalesWith === set.uid || hasReplica(view, set, claim));
  const replica = { inherited, ...(scales && { scalesWith: set.uid }) };
  if (deepEqual(replica, claim.replica)) return claim;
  const before = claim.replica?.inherited ?? {};
  if (deepEqual(inherited, before)) return { ...claim, replica };
  const document = JSON.parse(claim.json) as KubernetesDocument;
  const annotations: Record<string, unknown> = { ...document.metadata.annotations };
  for (const name of POLICY_ANNOTATIONS.keys())
    if (annotations[name] === before[name]) annotations[name] = inherited[name];
  const json = JSON.stringify({ ...document, metadata: { ...document.metadata, annotations } });
  return withPolicy({ ...claim, replica, json, ...compact({ fromFiles: lastFiles(claim, json) }) });
}
