/** The credentials of the API's clients, and the methods that manage them. */
import type { Meta } from '../meta.ts';
import type { SignInOrigin } from './oidc.ts';
import type { Authority, Role } from './caller.ts';
import type { WithTenures } from './tenure.ts';

/** The most records of all kinds that a cluster keeps. */
export const IDENTITIES_MAX = 10_000;
/** The most stack patterns of one identity. */
export const PATTERNS_MAX = 64;

/** A token, a client certificate or a sign-in. A `revocation` denies certificates that have no record of their own. */
export interface Identity extends Authority, WithTenures {
  readonly id: string;
  readonly meta: Meta;
  readonly name: string;
  readonly kind: 'token' | 'certificate' | 'oidc' | 'revocation';
  /** The SHA-256 of the token or certificate, in hex. The token itself is never stored. */
  readonly hash?: string;
  /** Wall-clock milliseconds; null: never. */
  readonly expiresAt: number | null;
  /** Of a certificate: the digest of the root that signed it. */
  readonly rootDigest?: string;
  /** Of a sign-in. */
  readonly origin?: SignInOrigin;
}

const SOURCE_PREFIX = 'git-';

/** The id of the record of the person who made `stack` follow a repository. It has no credential. */
export function sourceIdentityId(stack: string): string {
  return `${SOURCE_PREFIX}${stack}`;
}

/** The stack of a {@link sourceIdentityId}; null for any other id. */
export function stackOfIdentity(id: string): string | null {
  return id.startsWith(SOURCE_PREFIX) ? id.slice(SOURCE_PREFIX.length) : null;
}

/** An identity as the API returns it. */
export interface IdentityView extends Omit<Identity, 'hash' | 'rootDigest' | 'tenures'> {
  /** A certificate also expires when its root is rotated. */
  readonly status: 'active' | 'expired' | 'revoked';
}

/** Whether someone can administer the cluster with it. */
export function isActiveAdmin({ id, role, status }: IdentityView): boolean {
  return role === 'admin' && status === 'active' && stackOfIdentity(id) === null;
}

export interface Revoked {
  /** One for each stack that has stopped following its repository. */
  readonly warnings?: readonly string[];
}

/** What a client presents. A certificate's signature has been verified by TLS. */
export type Credential =
  | { readonly kind: 'token'; readonly token: string }
  | { readonly kind: 'certificate'; readonly hash: string }
  /** Issued below the feature level of identities, so it has no record. */
  | { readonly kind: 'legacy'; readonly name: string; readonly serial: string; readonly expiresAt: number };

/** The OU of client certificates without a record. Every version treats them as admin. */
export const LEGACY_CLIENT_UNIT = 'swarmd-client';
/** The OU of client certificates with a record. Versions without roles reject it. */
export const CLIENT_UNIT = 'swarmd-identity';
/** The OU of a manager's certificate for the API over TCP. */
export const SERVER_UNIT = 'swarmd-api';

/** The role, scope and lifetime of a new token or certificate. */
export interface IdentityTerms {
  role: Role;
  stacks?: readonly string[];
  ttlMs?: number;
}
