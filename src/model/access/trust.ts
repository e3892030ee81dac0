/** Trust rules: which OpenID tokens of CI jobs are exchanged for tokens of the cluster (ADR 109). */
import type { Meta } from '../meta.ts';
import { type Authority, matchesPattern } from './caller.ts';
import type { WithTenures } from './tenure.ts';

export const TRUST_RULES_MAX = 200;
export const TRUST_TTL_DEFAULT_MS = 30 * 60_000;
export const TRUST_TTL_MAX_MS = 8 * 3_600_000;
/** Tokens that have not expired. Parallel jobs share a subject, so none is ended to make room. */
export const CI_TOKENS_PER_RULE_MAX = 500;
/** Leaves room for tokens and sign-ins among the identities. */
export const CI_TOKENS_MAX = 2_000;

/** By claim, the patterns of which its value must match one. `*` matches any text. */
export type RequiredClaims = Readonly<Record<string, readonly string[]>>;

export interface TrustSettings extends Authority {
  readonly issuer: string;
  readonly audience: string;
  readonly claims: RequiredClaims;
  /** The lifetime of the tokens that it gives. */
  readonly ttlMs: number;
  /** The certificates that the issuer is verified with. Empty: the system's. */
  readonly caPem: string;
}

export interface TrustRule extends TrustSettings, WithTenures {
  /** Its name. */
  readonly id: string;
  readonly meta: Meta;
}

export interface TrustView extends TrustSettings {
  readonly name: string;
  /** The number of its tokens that have not expired. */
  readonly tokens: number;
}

/** The claims that begin with the owner of a job, at GitHub, GitLab, Forgejo, Buildkite, Bitbucket, CircleCI and HCP Terraform. */
const OWNER_CLAIMS = new Set([
  'repository',
  'repository_id',
  'repository_owner',
  'repository_owner_id',
  'workflow_ref',
  'enterprise',
  'enterprise_id',
  'project_path',
  'project_id',
  'namespace_path',
  'namespace_id',
  'organization_slug',
  'organization_id',
  'workspaceUuid',
  'repositoryUuid',
  'oidc.circleci.com/project-id',
  'terraform_organization_id',
]);
const GITHUB = 'token.actions.githubusercontent.com';
/** Any repository there can choose which claims make up its subject, so only these forms tell whose it is. */
const GITHUB_SUBJECT = /^(?:repo|repository(?:_owner)?(?:_id)?):/;
/** Newer repositories have `repo:acme@7/shop@42:`. No name at GitHub contains `@`, so it ends the owner's. */
const GITHUB_OWNER_BEFORE_ID = /^repo:[\w-]+@/;

/** Whether the claims keep out the jobs of strangers, who can choose the audience, branch and environment of theirs. */
export function namesAnOwner({ issuer, claims }: Pick<TrustSettings, 'issuer' | 'claims'>): boolean {
  const isOwned = (claim: string, pattern: string): boolean => {
    const isExact = !pattern.includes('*');
    if (claim !== 'sub') return OWNER_CLAIMS.has(claim) && (isExact || /^[^*/]+\//.test(pattern));
    if (new URL(issuer).hostname === GITHUB) {
      if (!GITHUB_SUBJECT.test(pattern)) return false;
      if (GITHUB_OWNER_BEFORE_ID.test(pattern)) return true;
    }
    // As in `repo:acme/*`: a kind, and the owner's whole name.
    return isExact || /^[^*:/]+[:/][^*:/]+[:/]/.test(pattern);
  };
  return Object.entries(claims).some(([claim, patterns]) => patterns.every((one) => isOwned(claim, one)));
}

/** The first required claim that the token's claims do not satisfy; null if there is none. */
export function unmetClaim(
  required: RequiredClaims,
  claims: Readonly<Record<string, unknown>>,
): string | null {
  const isMet = (name: string, patterns: readonly string[]): boolean =>
    [claims[name]]
      .flat()
      .filter((value) => ['string', 'number', 'boolean'].includes(typeof value))
      .some((value) => patterns.some((pattern) => matchesPattern(pattern, String(value))));
  return Object.entries(required).find(([name, patterns]) => !isMet(name, patterns))?.[0] ?? null;
}
