/** What a write of claims or their templates says if it takes a protection from data, or deletes backups. */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { isLocalClaim, splitOrdinal, volumeAt } from '../../../../model/kubernetes/claims.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import type { VolumePolicy } from '../../../../model/volumes/policy.ts';
import { claimPolicyWarnings } from '../../../planning/update/policy-warnings.ts';
import type { StateView } from '../../../state/view.ts';
import { localClaims, storesClaims } from '../../../state/volume-claims.ts';
import { setsByStem } from './creation.ts';
import { governs } from './removal.ts';
import { asReplicaOf } from './upkeep.ts';

/** The next policies of the existing claims, where the write changes them. */
export function changedPolicies(view: StateView, written: readonly KubernetesObject[]): VolumePolicy[] {
  const sets = setsByStem(written);
  const claims = new Map(written.filter(isLocalClaim).map((one) => [one.id, one]));
  if (sets.size + claims.size === 0 || !storesClaims(view)) return [];
  return localClaims(view).flatMap((before) => {
    const [source, claim] = [volumeAt(before), claims.get(before.id) ?? before];
    const set = sets.get(splitOrdinal(source).stem);
    const { policy } = set && governs(view, set, claim) ? asReplicaOf(view, set, claim) : claim;
    return deepEqual(policy, before.policy) ? [] : { ...policy, source };
  });
}

export function protectionWarnings(view: StateView, written: readonly KubernetesObject[]): string[] {
  return changedPolicies(view, written).flatMap((policy) => claimPolicyWarnings(view, policy));
}
