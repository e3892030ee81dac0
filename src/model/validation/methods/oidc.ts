/** The API methods of sign-in, and the checks of a provider's settings and of a trust rule. */
import * as z from 'zod';
import { type Authority, roles } from '../../access/caller.ts';
import { GROUP_MAPPINGS_MAX, type GroupMapping, isSafeUrl, type OidcSettings } from '../../access/oidc.ts';
import {
  namesAnOwner,
  TRUST_TTL_DEFAULT_MS,
  TRUST_TTL_MAX_MS,
  type TrustSettings,
} from '../../access/trust.ts';
import {
  list,
  nonEmptyText,
  object,
  parse,
  type Parsed,
  type Problems,
  record,
  resultOf,
  text,
} from '../schema.ts';
import { string, stringOrNull } from './parameters.ts';

const TEXT_MAX = 1_024;
const CLAIMS_LENGTH_MAX = 8_192;
const CA_LENGTH_MAX = 256 * 1_024;

export const oidcShapes = {
  'oidc.set': {
    summary: 'Sets the OpenID Connect provider, and ends the sign-ins that the new settings do not support.',
    parameters: {
      issuer: string("The provider's URL: https, or http on loopback."),
      clientId: string("The cluster's client ID at the provider."),
      clientSecret: string('Empty for none. If absent, that of the same client is kept.').optional(),
      caPem: string("The provider's CA; empty for the system's. If absent, it is kept likewise.").optional(),
      scopes: z
        .array(z.unknown())
        .describe('The scopes to ask for; empty for the usual ones. If absent, they are kept likewise.')
        .optional(),
      groupsClaim: string('The claim with the groups; `groups` if absent.').optional(),
      groups: z.array(z.unknown()).describe('Objects with `group`, `role` and `stacks`.'),
    },
  },
  'oidc.inspect': { summary: "Returns the provider's settings, without the client secret.", parameters: {} },
  'oidc.unset': { summary: 'Removes the provider and ends all sign-ins.', parameters: {} },
  'oidc.status': {
    summary: 'Tells whether a provider is set. Needs no credentials.',
    parameters: {
      cluster: string(
        "A cluster's id, or its first ten characters. The result says whether this is that cluster.",
      ).optional(),
    },
  },
  'oidc.begin': {
    summary: 'Begins a sign-in, and returns its ticket and the URL for the person. Needs no credentials.',
    parameters: {
      redirectUri: stringOrNull(
        "An http URL on loopback, or the dashboard's `/callback`; null for the device flow.",
      ),
    },
  },
  'oidc.finish': {
    summary: 'Completes a sign-in and returns a token, unless it is still pending. Needs no credentials.',
    parameters: {
      ticket: string('From `oidc.begin`.'),
      query: stringOrNull('The query of the redirect; null in the device flow.'),
    },
  },
  'oidc.exchange': {
    summary: "Exchanges a CI job's OpenID token for a token of the cluster. Needs no credentials.",
    parameters: { trust: string('The name of the trust rule.'), idToken: string("The job's signed token.") },
  },
  'trust.set': {
    summary: "Sets a rule for the exchange of CI jobs' tokens. A change ends the tokens that it gave.",
    parameters: {
      name: string("The rule's name."),
      issuer: string("The issuer's URL, as in the claim `iss`."),
      audience: string('The value that the claim `aud` must have.'),
      claims: z
        .record(z.string(), z.unknown())
        .describe('By claim, the list of patterns of which it must match one.'),
      role: z.enum(roles).describe('The role of the jobs.'),
      stacks: z.array(z.unknown()).describe('The stack patterns of a viewer or deployer.').optional(),
      ttlMs: z.number().describe('The lifetime of their tokens; 30 minutes if absent.').optional(),
      caPem: string(
        "The issuer's CA; empty for the system's. If absent, that of the same issuer is kept.",
      ).optional(),
    },
  },
  'trust.list': { summary: 'Lists the trust rules.', parameters: {} },
  'trust.remove': {
    summary: 'Removes a trust rule and ends its tokens.',
    parameters: { name: string("The rule's name.") },
  },
  'oidc.logout': { summary: "Ends the caller's own sign-in.", parameters: {} },
};

const short = nonEmptyText.max(TEXT_MAX);

const settingsSchema = object<OidcSettings>({
  issuer: short,
  clientId: short,
  clientSecret: text.max(TEXT_MAX).default(''),
  caPem: text.max(CA_LENGTH_MAX).default(''),
  scopes: list(short).exactOptional(),
  groupsClaim: short.default('groups'),
  groups: list(object<GroupMapping>({ group: short, role: z.enum(roles), stacks: list(text).default([]) })),
});

/** Does not check the stack patterns, whose rules are those of any identity. */
export function parseOidcSettings(value: unknown): Parsed<OidcSettings> {
  const settings = parse(settingsSchema, value);
  if (!settings.ok) return settings;
  const { issuer, groups, scopes = [] } = settings.value;
  const problems: Problems = [];
  checkIssuer(issuer, problems);
  if (groups.length === 0 || groups.length > GROUP_MAPPINGS_MAX)
    problems.push(`groups: give 1 to ${GROUP_MAPPINGS_MAX} groups with their roles`);
  if (scopes.join(' ').length > TEXT_MAX || scopes.some((scope) => /[^!-~]/.test(scope)))
    problems.push(`scopes: must be ASCII without spaces, and at most ${TEXT_MAX} characters in all`);
  return resultOf(settings.value, problems);
}

function checkIssuer(issuer: string, problems: Problems): void {
  if (!isSafeUrl(issuer) || /[?#]/.test(issuer))
    problems.push('issuer: must be an https URL without user or query; http is allowed only on loopback');
  // Given such a URL, the library would skip its check of the issuer's name.
  else if (new URL(issuer).href.includes('/.well-known/'))
    problems.push('issuer: give the URL without /.well-known/...');
}

const trustSchema = object<Omit<TrustSettings, keyof Authority>>({
  issuer: short,
  audience: short,
  claims: record(list(short)),
  ttlMs: z.number().default(TRUST_TTL_DEFAULT_MS),
  caPem: text.max(CA_LENGTH_MAX).default(''),
});

/** Without the role and the stack patterns, whose rules are those of any identity. */
export function parseTrustSettings(value: unknown): Parsed<Omit<TrustSettings, keyof Authority>> {
  const settings = parse(trustSchema, value);
  if (!settings.ok) return settings;
  const { issuer, claims, ttlMs } = settings.value;
  const problems: Problems = [];
  checkIssuer(issuer, problems);
  if (
    Object.values(claims).some((patterns) => patterns.length === 0) ||
    JSON.stringify(claims).length > CLAIMS_LENGTH_MAX
  )
    problems.push(`claims: each needs a value, and all may have ${CLAIMS_LENGTH_MAX} characters`);
  if (problems.length === 0 && !namesAnOwner(settings.value))
    problems.push(
      'claims: this rule would admit the jobs of anyone who uses the issuer; require a claim with the whole name of their owner, such as repository=acme/shop, project_path=acme/* or sub=repo:acme/*',
    );
  if (!Number.isInteger(ttlMs) || ttlMs < 1_000 || ttlMs > TRUST_TTL_MAX_MS)
    problems.push(
      `the lifetime must be whole milliseconds, from 1 second to ${TRUST_TTL_MAX_MS / 3_600_000} hours`,
    );
  return resultOf(settings.value, problems);
}
