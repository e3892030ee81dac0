/**
 * API tokens: `SWMAPI-1-<cluster>-<digest>-<secret>`.
 *
 * The start of the cluster's id tells a foreign token from a revoked one. The digest of the root certificate, as in a
 * join token, lets a client verify the server before it sends the token. No error message may contain a token.
 */
import { SwarmdError } from '../../base/errors.ts';

export const TOKEN_CLUSTER_DIGITS = 10;
/** About 165 bits. */
export const TOKEN_SECRET_DIGITS = 32;

const PREFIX = 'SWMAPI-1-';
const FORM = /^SWMAPI-1-([0-9a-z]{10})-([0-9a-z]{50})-([0-9a-z]{32})$/;

export interface ApiToken {
  readonly cluster: string;
  readonly rootDigest: string;
  readonly secret: string;
}

export function formatToken({ cluster, rootDigest, secret }: ApiToken): string {
  return `${PREFIX}${cluster}-${rootDigest}-${secret}`;
}

/** Throws UNAUTHENTICATED if `text` is malformed. */
export function parseToken(text: string): ApiToken {
  const [, cluster, rootDigest, secret] = FORM.exec(text) ?? [];
  if (cluster !== undefined && rootDigest !== undefined && secret !== undefined)
    return { cluster, rootDigest, secret };
  throw unauthenticated('malformed', `the token is malformed: ${problemOf(text)}`);
}

/** Either id may be the start that a token carries. */
export function isSameCluster(one: string, other: string): boolean {
  return one.slice(0, TOKEN_CLUSTER_DIGITS) === other.slice(0, TOKEN_CLUSTER_DIGITS);
}

function problemOf(text: string): string {
  if (text.startsWith('SWMTKN-')) return 'it is a join token, not an API token';
  if (text.startsWith('SWMKEY-')) return 'it is an unlock key, not an API token';
  if (!text.startsWith(PREFIX)) return `it does not begin with ${PREFIX}`;
  return 'it was truncated or changed; copy it again';
}

/** Why a client is not let in. It is sent as `details.authentication`. */
export type AuthenticationFailure =
  'missing' | 'malformed' | 'foreign' | 'unknown' | 'expired' | 'revoked' | 'unverifiable';

export function unauthenticated(reason: AuthenticationFailure, message: string): SwarmdError {
  return new SwarmdError('UNAUTHENTICATED', message, { details: { authentication: reason } });
}

/** Whether an error is about the caller's own credential, rather than a join token or an unlock key. */
export function isAuthenticationError(error: unknown): error is SwarmdError {
  return error instanceof SwarmdError && error.details['authentication'] !== undefined;
}
