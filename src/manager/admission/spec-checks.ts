/**
 * The checks that every new spec passes, whether a caller asks for it or the leader acts by itself: in the rollback of a
 * failed update, a verdict on canaries, an automatic image update or the release of a held update.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { type Caller, clusterCaller } from '../../model/access/caller.ts';
import type { Service } from '../../model/objects.ts';
import { isScaling } from '../../model/workload/service-mode.ts';
import { quotaRefusal } from './quotas/check.ts';
import type { Change } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';
import { checkConfinement } from './confinement.ts';
import { checkNetworkPolicies } from './network-policy.ts';
import { stackOf } from './patterns.ts';
import type { AdmissionCheck } from './proposal.ts';
import { cycleWith, takenPort } from './service-conflicts.ts';
import { refuseUnstartable } from './startable.ts';
import { checkVolumePolicies } from './volume-policies.ts';
import { checkDirectories } from './directories.ts';
import { checkIngress } from './ingress.ts';

/** Those that do not depend on the caller. */
export const specChecks: readonly AdmissionCheck[] = [
  refuseUnstartable,
  checkNetworkPolicies,
  checkIngress,
  checkVolumePolicies,
  checkDirectories,
  quotaRefusal,
];

/** `after`, with the rights of `caller` for what the leader later does about this update. Scaling is no update. */
export function withUpdater(before: Service, after: Service, caller: Caller | undefined): Service {
  const { updater, ...rest } = after;
  const isAdmin = caller === undefined || caller.role === 'admin';
  if ((isAdmin && updater === undefined) || isScaling(before.spec, after.spec)) return after;
  if (isAdmin) return rest;
  return { ...rest, updater: { role: caller.role, stacks: caller.stacks && [stackOf(after.spec)] } };
}

/**
 * Why the leader must not change `before` to `after` by itself; null if it may. Viewers read the text, so it has no
 * value of a setting and no name of another stack.
 * @param accepted the changes that are proposed together with this one.
 */
export function automaticRefusal(
  view: StateView,
  before: Service,
  after: Service,
  accepted: readonly Change[] = [],
): string | null {
  const change: Change = { table: 'service', id: after.id, before, after };
  const proposal = {
    view,
    caller: { ...clusterCaller('updater'), ...before.updater },
    changes: [change],
    others: [],
  };
  // The old tasks have their access already, and a lock must not keep bad canaries running.
  if (after.canaryStatus?.state !== 'abandoned' && checkConfinement(proposal) !== null)
    return 'whoever updated the service is no longer allowed this spec; restore the grant, or have an admin update it';
  const port = deepEqual(before.spec.endpoint, after.spec.endpoint)
    ? null
    : takenPort(view, after.spec, after.id)?.port;
  if (port) return `another service has taken port ${port.publishedPort}/${port.protocol}`;
  if (cycleWith(view, [after.spec]) !== null) return 'its dependencies would form a cycle';
  for (const check of specChecks) {
    const refusal = check(
      check === quotaRefusal ? { ...proposal, changes: [...accepted, change] } : proposal,
    );
    if (refusal !== null) return refusal.message;
  }
  return null;
}
