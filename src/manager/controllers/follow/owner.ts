/**
 * Whose rights the commits of a source have, and for how long (ADR 158). A source that may outlast the
 * credential that followed it keeps a copy of its record, without a token. Revoking the holder deletes the copy.
 * Invariant: the copy alone allows nothing. The credential must be valid (for a person, the latest sign-in,
 * with at least the copy's rights), or an admin must have granted the repository.
 */
import { shellWord } from '../../../base/shell-word.ts';
import { GRANTS_MAX, parseGrant } from '../../../model/access/grant.ts';
import { type Identity, sourceIdentityId } from '../../../model/access/identity.ts';
import { coversAuthority } from '../../../model/access/oidc.ts';
import { type FollowedSource, refollowCommand } from '../../../model/follow/source.ts';
import { NEW_META } from '../../../model/meta.ts';
import { isExpired, isRevoked, roomForIdentity } from '../../access/identity-records.ts';
import { followerOf } from '../../access/revocation.ts';
import { sourceRefusal } from '../../admission/confinement.ts';
import { ProposedState } from '../../admission/proposed-state.ts';
import { grantActions } from '../../admission/reach-grants.ts';
import type { ApiContext } from '../../calls/context.ts';
import { forgetOwner } from '../../records/stacks/attempts.ts';
import type { Action } from '../../state/actions.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { lookup } from '../../state/reverse-index.ts';
import type { StateView } from '../../state/view.ts';

type Source = Pick<FollowedSource, 'id' | 'spec' | 'by' | 'admin'>;

/** An expiry that is further away gets only the alert. */
const WARNED_EXPIRY_MS = 30 * 86_400_000;

interface OwnerRecord {
  /** What the source stores of its caller. */
  readonly owner: Pick<Source, 'by' | 'admin'>;
  /** To commit with the source. */
  readonly actions: readonly Action[];
  readonly notices: readonly string[];
}

export function recordOwner(context: ApiContext, source: Source): OwnerRecord {
  const { view, caller } = context;
  const { id: stack, spec } = source;
  const plain = { owner: {}, actions: forgetOwner(view, stack), notices: [] };
  if (caller.role !== 'admin') {
    if (spec.project === undefined || !isPerson(view.get('identity', caller.identityId ?? '')))
      return { ...plain, owner: { by: caller } };
    const { expiresAt: _ofSignIn, ...lasting } = caller;
    const by = { ...lasting, identityId: sourceIdentityId(stack) };
    return { owner: { by }, actions: copyIdentity(context, stack), notices: [] };
  }
  if ((caller.identityId ?? caller.serial) === undefined || !clusterSupports(view, 'followedProjects'))
    return plain;
  const owner = { admin: caller };
  // A call finishes even if its caller is revoked meanwhile. It must not leave a copy then.
  if (caller.expiresAt === undefined || isRevoked(view, caller)) return { ...plain, owner };
  const grant = grantRepository(view, source);
  const notice = `whoever can push to this repository deploys as an admin, even after your credentials expire; to deploy only while they are valid: ${grantCommand('rm', source)}`;
  return {
    owner,
    actions: [...copyIdentity(context, stack), ...grant],
    notices: grant.length > 0 ? [notice] : [],
  };
}

function copyIdentity({ view, nowMs, caller }: ApiContext, stack: string): Action[] {
  // Only a legacy certificate has no record.
  const { kind = 'certificate', origin } = view.get('identity', caller.identityId ?? '') ?? {};
  const id = sourceIdentityId(stack);
  const meta = view.get('identity', id)?.meta;
  const { name, role, stacks } = caller;
  const object: Identity = {
    id,
    meta: meta ?? NEW_META,
    name,
    kind,
    role,
    stacks,
    expiresAt: null,
    ...(origin && { origin }),
  };
  return meta === undefined
    ? [{ kind: 'create', table: 'identity', object }, ...roomForIdentity(view, nowMs())]
    : [{ kind: 'update', table: 'identity', object, expect: meta.version }];
}

/** No action if the stack has the grant, has no room for it, or no grant can name exactly this URL. */
function grantRepository(view: StateView, source: Source): Action[] {
  const text = `follow=${source.spec.url}`;
  const allows = view.get('grant', source.id)?.allows ?? [];
  if (isGranted(view, source) || allows.length >= GRANTS_MAX || text.includes('*') || !parseGrant(text).ok)
    return [];
  return grantActions(view, source.id, [...allows, text].sort());
}

function isPerson(identity: Identity | undefined): boolean {
  return identity?.origin !== undefined && identity.origin.trust === undefined;
}

/** Neither a copy nor a CI job is a person's sign-in. */
const signInsOfPerson = lookup('identity', ({ hash, origin }) =>
  hash === undefined || origin === undefined || origin.trust !== undefined ? [] : [origin.subject],
);

function latestSignIn(view: StateView, { origin }: Identity): Identity | undefined {
  return signInsOfPerson(view, origin?.subject ?? '').sort((a, b) => b.meta.version - a.meta.version)[0];
}

function isGranted(view: StateView, { id, spec }: Source): boolean {
  return new ProposedState(view).isGranted(id, { kind: 'follow', value: spec.url });
}

function lacksGrant(view: StateView, source: Source): boolean {
  return followerOf(source)?.identityId === sourceIdentityId(source.id) && !isGranted(view, source);
}

function grantCommand(verb: 'add' | 'rm', { id, spec }: Source): string {
  return `swarmd grant ${verb} ${id} ${shellWord(`follow=${spec.url}`)}`;
}

function grantAdvice(source: Source): string {
  return `an admin can make following last with: ${grantCommand('add', source)}`;
}

/** Why the caller who set the source may not deploy now; null if they may. */
export function lapseOf(view: StateView, source: Source, nowMs: number): string | null {
  const { id, spec, admin } = source;
  const by = followerOf(source);
  if (by === undefined) return null;
  const again = `follow it again: ${refollowCommand(id, spec)}`;
  const identity = view.get('identity', by.identityId ?? '');
  if (identity === undefined || isExpired(identity, nowMs) || isRevoked(view, by))
    return `the identity of ${by.name}, who followed it, was revoked or has expired; ${again}`;
  if (lacksGrant(view, source)) {
    if (isPerson(identity)) {
      const signIn = latestSignIn(view, identity);
      if (signIn === undefined || isExpired(signIn, nowMs))
        return `following is paused until ${by.name} signs in again; ${grantAdvice(source)}`;
      if (!coversAuthority(signIn, by)) return `${by.name}, who followed it, now has fewer rights; ${again}`;
    } else if (admin === undefined || isExpired(admin, nowMs) || isRevoked(view, admin))
      return `the credentials of ${by.name}, who followed it, have ended; ${grantAdvice(source)}`;
  }
  return sourceRefusal(view, by, id, spec)?.message ?? null;
}

export function expiryWarnings(view: StateView, source: Source, nowMs: number): string[] {
  const { by } = source;
  if (lacksGrant(view, source))
    return [`commits are deployed only while you are signed in; ${grantAdvice(source)}`];
  if (by?.expiresAt === undefined || !isExpired(by, nowMs + WARNED_EXPIRY_MS)) return [];
  return [
    `following stops when your credentials expire, at ${new Date(by.expiresAt).toISOString()}; follow with a token that does not expire`,
  ];
}
