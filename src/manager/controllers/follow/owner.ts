/**
 * Whose rights the commits of a source have, and for how long (ADR 158). A project keeps a copy of the record
 * of the sign-in that followed it, without a token. Revoking the person deletes the copy.
 * Invariant: the copy alone allows nothing. The person must be signed in with at least the copy's rights, or
 * an admin must have granted the repository.
 */
import { shellWord } from '../../../base/shell-word.ts';
import type { Caller } from '../../../model/access/caller.ts';
import { type Identity, sourceIdentityId } from '../../../model/access/identity.ts';
import { coversAuthority } from '../../../model/access/oidc.ts';
import { type FollowedSource, refollowCommand } from '../../../model/follow/source.ts';
import { NEW_META } from '../../../model/meta.ts';
import { isExpired, roomForIdentity } from '../../access/identity-records.ts';
import { sourceRefusal } from '../../admission/confinement.ts';
import { ProposedState } from '../../admission/proposed-state.ts';
import type { ApiContext } from '../../calls/context.ts';
import { forgetOwner } from '../../records/stacks/attempts.ts';
import type { Action } from '../../state/actions.ts';
import { lookup } from '../../state/reverse-index.ts';
import type { StateView } from '../../state/view.ts';

type Source = Pick<FollowedSource, 'id' | 'spec' | 'by'>;

/** An expiry that is further away gets only the alert. */
const WARNED_EXPIRY_MS = 30 * 86_400_000;

/** What the source stores of the non-admin `caller`, and the actions to commit with the source. */
export function recordOwner(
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

/** Neither a copy nor a CI job is a person's sign-in. */
const signInsOfPerson = lookup('identity', ({ hash, origin }) =>
  hash === undefined || origin === undefined || origin.trust !== undefined ? [] : [origin.subject],
);

function latestSignIn(view: StateView, { origin }: Identity): Identity | undefined {
  return signInsOfPerson(view, origin?.subject ?? '').sort((a, b) => b.meta.version - a.meta.version)[0];
}

function needsSignIn(view: StateView, { id, spec, by }: Source): boolean {
  return (
    by?.identityId === sourceIdentityId(id) &&
    !new ProposedState(view).isGranted(id, { kind: 'follow', value: spec.url })
  );
}

function grantAdvice({ id, spec }: Source): string {
  return `an admin can make following last with: swarmd grant add ${id} ${shellWord(`follow=${spec.url}`)}`;
}

/** Why the non-admin who set the source may not deploy now; null if they may, or an admin set it. */
export function lapseOf(view: StateView, source: Source, nowMs: number): string | null {
  const { id, spec, by } = source;
  if (by === undefined) return null;
  const again = `follow it again: ${refollowCommand(id, spec)}`;
  const identity = view.get('identity', by.identityId ?? '');
  if (identity === undefined || isExpired(identity, nowMs))
    return `the identity of ${by.name}, who followed it, was revoked or has expired; ${again}`;
  if (needsSignIn(view, source)) {
    const signIn = latestSignIn(view, identity);
    if (signIn === undefined || isExpired(signIn, nowMs))
      return `following is paused until ${by.name} signs in again; ${grantAdvice(source)}`;
    if (!coversAuthority(signIn, by)) return `${by.name}, who followed it, now has fewer rights; ${again}`;
  }
  return sourceRefusal(view, by, id, spec)?.message ?? null;
}

export function expiryWarnings(view: StateView, source: Source, nowMs: number): string[] {
  const { by } = source;
  if (needsSignIn(view, source))
    return [`commits are deployed only while you are signed in; ${grantAdvice(source)}`];
  if (by?.expiresAt === undefined || !isExpired(by, nowMs + WARNED_EXPIRY_MS)) return [];
  return [
    `following stops when your credentials expire, at ${new Date(by.expiresAt).toISOString()}; follow with a token that does not expire`,
  ];
}
