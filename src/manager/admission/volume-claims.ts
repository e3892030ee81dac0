/**
 * Refuses a claim that would name another stack's volume, and a second copy of a workload on the same
 * claims.
 */
import { failedPrecondition, SwarmdError } from '../../base/errors.ts';
import { isInScope } from '../../model/access/caller.ts';
import {
  claimTemplates,
  isLocalClaim,
  namedClaims,
  stackOfClaim,
  volumeAt,
} from '../../model/kubernetes/claims.ts';
import type { KubernetesObject } from '../../model/kubernetes/objects.ts';
import { kubernetesIndex } from '../state/kubernetes-index.ts';
import { storesClaims } from '../state/volume-claims.ts';
import type { Proposal } from './proposal.ts';
import { lazy, ProposedState } from './proposed-state.ts';
import { reachesName } from './volume-access.ts';

export function checkVolumeClaims({ view, caller, changes }: Proposal): SwarmdError | null {
  const state = lazy(() => new ProposedState(view, changes));
  for (const { table, after } of changes) {
    if (table !== 'kubernetesObject' || after === null || !storesClaims(view)) continue;
    const { kind, name } = after;
    // The claim `db_data` of stack `shop` would protect and delete the volume `data` of stack `shop_db`.
    if (isLocalClaim(after) && !reachesName(state(), caller, volumeAt(after)))
      return new SwarmdError(
        'PERMISSION_DENIED',
        `${caller.name} (${caller.role}) may not claim the volume ${volumeAt(after)}; choose another name`,
      );
    for (const twin of view.derived(kubernetesIndex).namesakes(after)) {
      const claim = twin.id === after.id ? undefined : commonClaim(after, twin);
      if (claim === undefined) continue;
      const owner = isInScope(caller, twin.stack) ? `stack ${twin.stack}` : 'another stack';
      return failedPrecondition(
        `${kind} ${name} runs in ${owner} on the claim ${claim}, and a second one would write the same data; change it there, or delete it first: kubectl delete ${kind.toLowerCase()} ${name} -n ${twin.namespace}`,
      );
    }
  }
  return null;
}

function commonClaim(one: KubernetesObject, other: KubernetesObject): string | undefined {
  return [...namedClaims(one), ...Array.from(claimTemplates(one).keys(), (stem) => `${stem}0`)].find(
    (name) => stackOfClaim(one, name) === stackOfClaim(other, name),
  );
}
