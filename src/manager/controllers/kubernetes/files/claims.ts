/**
 * The claims that a deployment of files neither creates nor removes, because they belong to their
 * namespace.
 */
import { isInScope } from '../../../../model/access/caller.ts';
import { CLAIM, isLocalClaim, volumeAt } from '../../../../model/kubernetes/claims.ts';
import { formerId, type KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import type { FileObject } from '../../../../stacks/formats/kubernetes/apply/file-objects.ts';
import { kubernetesIndex } from '../../../state/kubernetes-index.ts';
import type { StateView } from '../../../state/view.ts';
import { claimUsers, mayHaveData, storesClaims } from '../../../state/volume-claims.ts';
import type { DeploymentRequest } from '../../stacks/request.ts';
import { remainderOf } from '../claims/removal.ts';
import { placeOf } from './places.ts';

/**
 * The claims of the files that kubectl or Helm has created already, each with its warning. A claim that only
 * other stacks use is not meant: the files are then a second copy of the application.
 */
export function existingClaims(
  view: StateView,
  { stack, by }: DeploymentRequest,
  objects: readonly FileObject[],
): Map<FileObject, string> {
  const formerKeys = new Map(view.get('stack', stack)?.formerKeys);
  const found = new Map<FileObject, string>();
  for (const object of objects.filter(({ kind }) => kind === CLAIM && storesClaims(view))) {
    const namesakes = view.derived(kubernetesIndex).namesakes(object);
    const hasOwn =
      namesakes.some((one) => one.stack === stack) ||
      formerKeys.has(formerId(object)) ||
      mayHaveData(view, volumeAt({ stack, key: object.name }));
    const claim = namesakes.find((one) => !one.isPrivate && (by === undefined || isInScope(by, one.stack)));
    if (hasOwn || claim === undefined || claim.fromFiles !== undefined || !isLocalClaim(claim)) continue;
    const users = claimUsers(view, claim);
    if (claim.deletedAt === undefined && (users.length === 0 || users.some((one) => one.stack === stack)))
      found.set(
        object,
        `${placeOf(object)}: this claim exists in stack ${claim.stack}, and is used as it is; change its labels and annotations with kubectl`,
      );
  }
  return found;
}

export function prunedClaimWarnings(view: StateView, removals: readonly KubernetesObject[]): string[] {
  return removals
    .filter((one) => one.deletedAt === undefined && remainderOf(view, one) !== undefined)
    .map(({ name, namespace }) => `the claim ${name} stays in namespace ${namespace}, with its data`);
}
