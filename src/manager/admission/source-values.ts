/** Protects the secret with a followed stack's values from being mounted, forged or removed (ADR 161). */
import { deepEqual } from '../../base/deep-equal.ts';
import { failedPrecondition, SwarmdError } from '../../base/errors.ts';
import { neededSecretIdsOf } from '../../model/file-references.ts';
import { VALUES_LABEL } from '../../model/follow/values.ts';
import type { Secret, Service } from '../../model/objects.ts';
import { routeFileIds } from '../../model/routes/files.ts';
import { stackOf } from './patterns.ts';
import type { Proposal } from './proposal.ts';
import { ProposedState } from './proposed-state.ts';

const ownerOf = (secret: Secret | null | undefined): string | undefined => secret?.spec.labels[VALUES_LABEL];

export function checkSourceValues(proposal: Proposal): SwarmdError | null {
  for (const { table, before, after } of proposal.changes) {
    let refusal = null;
    if (table === 'service' && after !== null) refusal = useRefusal(proposal, after);
    if (table === 'secret') refusal = changeRefusal(proposal, before, after);
    if (refusal !== null) return refusal;
  }
  return null;
}

function useRefusal({ view }: Proposal, { spec, pendingDelete }: Service): SwarmdError | null {
  const used = [...neededSecretIdsOf(spec.task), ...routeFileIds(spec)]
    .map((id) => view.get('secret', id))
    .find((secret) => ownerOf(secret) !== undefined);
  if (used === undefined || pendingDelete) return null;
  return failedPrecondition(
    `service ${spec.name} cannot use secret ${used.spec.name}, which has the values of a followed stack`,
  );
}

function changeRefusal(
  { view, caller, changes }: Proposal,
  before: Secret | null,
  after: Secret | null,
): SwarmdError | null {
  const spec = (before ?? after)?.spec;
  if (spec === undefined || (ownerOf(before) ?? ownerOf(after)) === undefined) return null;
  const stack = stackOf(spec);
  const inUse = failedPrecondition(
    `secret ${spec.name} has the values of stack ${stack}; to change them: swarmd stack values ${stack}`,
  );
  if (before !== null && after !== null) return deepEqual(before.spec, after.spec) ? null : inUse;
  const source = new ProposedState(view, changes).get('source', stack);
  const isAdmins = ownerOf(after) === 'admin' || (source !== undefined && source.by === undefined);
  if (isAdmins && caller.role !== 'admin')
    return new SwarmdError(
      'PERMISSION_DENIED',
      `only an admin can change the values for an admin's source of stack ${stack}`,
    );
  const isReplaced = changes.some((one) => one.table === 'secret' && one.after?.spec.name === spec.name);
  return source !== undefined && !isReplaced ? inUse : null;
}
