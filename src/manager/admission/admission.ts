/**
 * Admission: the checks that every change of an API call passes before it is proposed (ADR 55).
 * Invariants: a change that is staged in chunks is judged as a whole, before its first chunk and again at its switch.
 * Plans and dry runs call `admit` with the actions that the change would propose.
 */
import type { Caller } from '../../model/access/caller.ts';
import { withReservation } from './quotas/reservation.ts';
import type { Action, Proposer } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';
import { checkConfinement } from './confinement.ts';
import { refuseChangedLaunches } from './launches.ts';
import { refuseMaskedValues } from './masked-values.ts';
import { checkServiceSecurity } from './pod-security.ts';
import { type AdmissionCheck, type Proposal, proposalOf } from './proposal.ts';
import { refuseWaitingSharers } from './waiting-sharers.ts';
import { checkWorkloadChanges } from './workload-changes.ts';
import { checkSourceValues } from './source-values.ts';
import { specChecks } from './spec-checks.ts';
import { checkRoutes } from './route-claims.ts';
import { checkVolumeClaims } from './volume-claims.ts';
import { checkDashboardHost } from './dashboard-host.ts';

/** In order; the first refusal ends the call. */
const checks: readonly AdmissionCheck[] = [
  checkConfinement,
  checkSourceValues,
  checkServiceSecurity,
  checkWorkloadChanges,
  refuseChangedLaunches,
  refuseWaitingSharers,
  refuseMaskedValues,
  checkDashboardHost,
  checkRoutes,
  checkVolumeClaims,
  ...specChecks,
];

interface AdmissionContext {
  readonly caller: Caller;
  readonly view: StateView;
}

/** Throws the refusal of the first check that has one. */
export function admit(
  { view, caller }: AdmissionContext,
  actions: readonly Action[],
  isPreview = false,
): Proposal {
  const proposal = { ...proposalOf(view, caller, actions), isPreview };
  for (const check of checks) {
    const refusal = check(proposal);
    if (refusal !== null) throw refusal;
  }
  return proposal;
}

/** The context with a proposer that rejects what `admit` refuses. */
export function withAdmission<T extends AdmissionContext & { readonly proposer: Proposer }>(context: T): T {
  const proposer: Proposer = {
    async propose(actions, signal, once) {
      const proposal = admit(context, actions);
      return await withReservation(proposal, signal, (until) =>
        context.proposer.propose(actions, until, once),
      );
    },
  };
  return { ...context, proposer };
}
