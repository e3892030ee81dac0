/** Sign-in by OpenID Connect: the provider's settings, the methods, and how groups map to roles (ADR 61). */
import type { Meta } from '../meta.ts';
import { type Authority, includesRole, type Role, roles } from './caller.ts';
import type { Tenure } from './tenure.ts';

/** How long a sign-in lasts. The provider is not asked again meanwhile. */
export const SIGN_IN_MS = 8 * 3_600_000;
/** The time from `oidc.begin` to `oidc.finish`. */
export const SIGN_IN_ATTEMPT_MS = 10 * 60_000;
export const SIGN_INS_PER_PERSON_MAX = 10;
/** Leaves room for tokens among the identities, and lets one log entry end them all. */
export const SIGN_INS_MAX = 5_000;
export const GROUP_MAPPINGS_MAX = 200;
/** The path of the dashboard to which the provider sends a browser back. */
export const DASHBOARD_CALLBACK = '/callback';

/** The role of a group's members. */
export interface GroupMapping {
  readonly group: string;
  readonly role: Role;
  /** Empty: all stacks. */
  readonly stacks: readonly string[];
}

export interface OidcSettings {
  readonly issuer: string;
  readonly clientId: string;
  /** Empty for a public client. */
  readonly clientSecret: string;
  /** The certificates that the provider is verified with. Empty: the system's. */
  readonly caPem: string;
  /** The claim that lists a person's groups: its name, or a path such as `realm_access.roles`. */
  readonly groupsClaim: string;
  readonly groups: readonly GroupMapping[];
  /** Asked for besides `openid`. Absent or empty: the usual ones, as far as the provider lists them. */
  readonly scopes?: readonly string[];
}

/** The cluster's identity provider: at most one object. */
export interface OidcProvider extends OidcSettings {
  readonly id: string;
  readonly meta: Meta;
  /** Encrypts the tickets of sign-ins in progress. It changes with the issuer, the client or the claim. */
  readonly ticketKey: string;
  /** A group without an entry has always had its stacks. Since feature level 10. */
  readonly groupTenures?: readonly { readonly group: string; readonly tenures: readonly Tenure[] }[];
}

export interface OidcView extends Omit<OidcSettings, 'clientSecret'> {
  readonly hasClientSecret: boolean;
  /** The number of sign-ins that have not expired. */
  readonly signIns: number;
  /** The digest of the cluster's root certificate, with which a client verifies it before it has a token. */
  readonly rootDigest: string;
}

/** What an identity keeps of the person who signed in. */
export interface SignInOrigin {
  /** The provider's id of the person. */
  readonly subject: string;
  /** Their groups that had a role. */
  readonly groups: readonly string[];
  /** Of a CI job: the trust rule that admitted it. */
  readonly trust?: string;
}

export interface SignInPrompt {
  /** Opaque. Whoever has it can complete the sign-in, so it must stay with the client. */
  readonly ticket: string;
  /** Where the person signs in. */
  readonly url: string;
  /** Device flow: the code that the person confirms there, and the time between calls of `oidc.finish`. */
  readonly device?: { readonly userCode: string; readonly intervalMs: number };
}

export interface SignedIn extends Authority {
  readonly status: 'signed-in';
  readonly token: string;
  readonly name: string;
  readonly expiresAt: number;
}

/** The highest role of the groups, with the stacks of all groups that have this role. Null if none has a role. */
export function authorityOfGroups(
  mappings: readonly GroupMapping[],
  groups: readonly string[],
): Authority | null {
  const member = new Set(groups);
  const own = mappings.filter(({ group }) => member.has(group));
  const role = roles.findLast((one) => own.some((mapping) => mapping.role === one));
  if (role === undefined) return null;
  const scopes = own.filter((mapping) => mapping.role === role).map(({ stacks }) => stacks);
  return { role, stacks: scopes.some((stacks) => stacks.length === 0) ? null : [...new Set(scopes.flat())] };
}

/** Whether `wider` allows all that `held` does. Patterns are compared as text. */
export function coversAuthority(wider: Authority | null, held: Authority): boolean {
  if (wider === null || !includesRole(wider.role, held.role)) return false;
  const { stacks } = wider;
  return stacks === null || held.stacks?.every((pattern) => stacks.includes(pattern)) === true;
}

/** Whether secrets may be sent to the URL: it has TLS, or stays on this machine. */
export function isSafeUrl(text: string): boolean {
  const url = URL.parse(text);
  if (url === null || url.username !== '' || url.password !== '') return false;
  return url.protocol === 'https:' || (url.protocol === 'http:' && isLoopback(url));
}

export function isLoopback({ hostname }: URL): boolean {
  return /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/.test(hostname);
}
