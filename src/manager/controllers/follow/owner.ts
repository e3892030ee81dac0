/**
 * The identity whose rights a project's commits have (ADR 158). A person's sign-in ends within hours, so
 * the stack gets a copy of its record. The copy has no token and no expiry. Revoking the person deletes it.
 */
import type { Caller } from '../../../model/access/caller.ts';
import { sourceIdentityId } from '../../../model/access/identity.ts';
import { NEW_META } from '../../../model/meta.ts';
import { isExpired, roomForIdentity } from '../../access/identity-records.ts';
import type { ApiContext } from '../../calls/context.ts';
import { forgetOwner } from '../../records/stacks/attempts.ts';
import type { Action } from '../../state/actions.ts';

/** An expiry that is further away gets only the alert. */
const WARNED_EXPIRY_MS = 30 * 86_400_000;

/** What the source stores of the non-admin `caller`, and the actions to commit with the source. */
export function lastingOwner(
  { view, nowMs }: ApiContext,
  stack: string,
  caller: Caller | undefined,
): { readonly by?: Caller; readonly actions: Action[] } {
  const { kind, origin } = view.get('identity', caller?.identityId ?? '') ?? {};
  if (caller === undefined || kind !== 'oidc' || origin === undefined || origin.trust !== undefined)
    return { ...(caller && { by: caller }), actions: forgetOwner(view, stack) };
  const { expiresAt: _ofSignIn, ...by } = caller;
  const id = sourceIdentityId(stack);
  const meta = view.get('identity', id)?.meta;
  const { name, role, stacks } = by;
  const object = { id, meta: meta ?? NEW_META, name, kind, role, stacks, expiresAt: null, origin };
  return {
    by: { ...by, identityId: id },
    actions:
      meta === undefined
        ? [{ kind: 'create', table: 'identity', object }, ...roomForIdentity(view, nowMs())]
        : [{ kind: 'update', table: 'identity', object, expect: meta.version }],
  };
}

export function expiryWarnings(by: Caller | undefined, nowMs: number): string[] {
  if (by?.expiresAt === undefined || !isExpired(by, nowMs + WARNED_EXPIRY_MS)) return [];
  return [
    `following stops when your credentials expire, at ${new Date(by.expiresAt).toISOString()}; follow with a token that does not expire`,
  ];
}
