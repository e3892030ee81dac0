/**
 * The rules of the table `identity`: how a record is made, and whom a credential identifies.
 * Invariant: a record's id is the start of its hash, so a credential finds its record without an index.
 */
import { hash as digestOf, timingSafeEqual } from 'node:crypto';
import { invalidArgument, SwarmdError } from '../../base/errors.ts';
import { type Random, randomBase36 } from '../../base/random.ts';
import { type Authority, type Caller, roles, stackPatternProblem } from '../../model/access/caller.ts';
import {
  type Credential,
  IDENTITIES_MAX,
  type Identity,
  type IdentityTerms,
  PATTERNS_MAX,
} from '../../model/access/identity.ts';
import {
  formatToken,
  parseToken,
  TOKEN_CLUSTER_DIGITS,
  TOKEN_SECRET_DIGITS,
  unauthenticated,
} from '../../model/access/token.ts';
import { ID_LENGTH } from '../../model/ids.ts';
import { NEW_META } from '../../model/meta.ts';
import { rootDigest } from '../../pki/join-token.ts';
import type { Action } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';
import { theCluster } from '../calls/lookup.ts';

/** The serial number that stands for all certificates without a record. */
export const ALL_SERIALS = 'all';

export type IdentityFields = Omit<Identity, 'id' | 'meta' | 'hash'>;

/** The record of the token or certificate whose SHA-256 is `hash`. */
export function recordOf(hash: string, fields: IdentityFields): Identity {
  return { ...fields, id: hash.slice(0, ID_LENGTH), meta: NEW_META, hash };
}

/** Makes a token and its record, which the caller commits after the actions of {@link roomForIdentity}. */
export function newIdentity(
  { view, random }: { readonly view: StateView; readonly random: Random },
  fields: IdentityFields & { readonly kind: 'token' | 'oidc' },
): { readonly token: string; readonly identity: Identity } {
  const cluster = theCluster(view);
  const token = formatToken({
    cluster: cluster.id.slice(0, TOKEN_CLUSTER_DIGITS),
    rootDigest: rootDigest(cluster.rootCertificatePem),
    secret: randomBase36(random, TOKEN_SECRET_DIGITS),
  });
  return { token, identity: recordOf(digestOf('sha256', token), fields) };
}

export function isExpired({ expiresAt }: { readonly expiresAt?: number | null }, nowMs: number): boolean {
  return (expiresAt ?? Number.POSITIVE_INFINITY) <= nowMs;
}

export function deletionOf({ id }: { readonly id: string }): Action {
  return { kind: 'delete', table: 'identity', id, expect: null };
}

/** In a full table, deletes an expired record. Throws RESOURCE_EXHAUSTED if there is none. */
export function roomForIdentity(view: StateView, nowMs: number): Action[] {
  if (view.count('identity') < IDENTITIES_MAX) return [];
  for (const identity of view.all('identity')) if (isExpired(identity, nowMs)) return [deletionOf(identity)];
  throw new SwarmdError(
    'RESOURCE_EXHAUSTED',
    `the cluster has ${IDENTITIES_MAX} tokens, certificates and sign-ins, which is the limit; remove some with "swarmd token rm"`,
  );
}

/** Validates a role and its stack patterns. Throws INVALID_ARGUMENT. */
export function checkedAuthority({ role, stacks = [] }: IdentityTerms): Authority {
  const invalid = (message: string): SwarmdError => invalidArgument(message);
  if (!roles.includes(role)) throw invalid(`invalid role "${role}": must be one of ${roles.join(', ')}`);
  if (stacks.length === 0) {
    if (role !== 'deployer') return { role, stacks: null };
    throw invalid('a deployer needs at least one stack pattern, such as --stack shop or --stack "team-*"');
  }
  if (role !== 'viewer' && role !== 'deployer')
    throw invalid(`an ${role} reaches all stacks; only a viewer or a deployer can have stack patterns`);
  if (stacks.length > PATTERNS_MAX) throw invalid(`an identity has at most ${PATTERNS_MAX} stack patterns`);
  for (const pattern of stacks as readonly unknown[]) {
    const problem = stackPatternProblem(pattern);
    if (problem !== null) throw invalid(problem);
  }
  return { role, stacks: [...new Set(stacks)] };
}

/** The id of the record that revokes a certificate without a record of its own. */
export function revocationId(serial: string): string {
  return `revoked-${serial}`;
}

/**
 * The caller that `credential` identifies; null if this replica has no record of it. Throws UNAUTHENTICATED for a token
 * that no replica can have. {@link lapseOf} tells whether the caller is still valid.
 */
export function identify(view: StateView, credential: Credential, from: string): Caller | null {
  if (credential.kind === 'legacy') {
    const { name, serial, expiresAt } = credential;
    return { name, via: 'certificate', from, role: 'admin', stacks: null, serial, expiresAt };
  }
  const hash = credential.kind === 'token' ? digestOf('sha256', credential.token) : credential.hash;
  const identity = view.get('identity', hash.slice(0, ID_LENGTH));
  if (identity?.hash === undefined || !timingSafeEqual(Buffer.from(identity.hash), Buffer.from(hash))) {
    if (credential.kind === 'token') rejectForeign(view, credential.token);
    return null;
  }
  const { id: identityId, name, kind: via, role, stacks, expiresAt } = identity;
  // A certificate is public, so its bytes must not pass as a token.
  if (via === 'revocation' || (via === 'certificate') !== (credential.kind === 'certificate')) return null;
  return { name, via, from, role, stacks, identityId, ...(expiresAt === null ? {} : { expiresAt }) };
}

function rejectForeign(view: StateView, token: string): void {
  const { cluster: issuer } = parseToken(token);
  const [cluster] = view.all('cluster');
  if (cluster === undefined || cluster.id.startsWith(issuer)) return;
  throw unauthenticated(
    'foreign',
    `the token belongs to another cluster, whose id begins with ${issuer}; check the address, SWARMD_TOKEN and the context`,
  );
}

export function isRevoked(view: StateView, { identityId, serial }: Caller): boolean {
  if (identityId !== undefined && view.get('identity', identityId) === undefined) return true;
  return (
    serial !== undefined &&
    [serial, ALL_SERIALS].some((one) => view.get('identity', revocationId(one)) !== undefined)
  );
}

/** The error for a caller whose credential has been revoked or has expired; null while it is valid. */
export function lapseOf(view: StateView, caller: Caller, nowMs: number): SwarmdError | null {
  const { expiresAt = 0 } = caller;
  const wasRevoked = isRevoked(view, caller);
  if (!wasRevoked && !isExpired(caller, nowMs)) return null;
  const subject = `the ${caller.via === 'oidc' ? 'sign-in' : caller.via} of ${caller.name}`;
  const advice = caller.via === 'oidc' ? 'run "swarmd login" again' : 'ask an admin for a new one';
  return wasRevoked
    ? unauthenticated('revoked', `${subject} was revoked; ${advice}`)
    : unauthenticated('expired', `${subject} expired at ${new Date(expiresAt).toISOString()}; ${advice}`);
}
