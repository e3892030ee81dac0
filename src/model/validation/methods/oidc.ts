/** The API methods of sign-in, and the rules of a provider's settings. */
import * as z from 'zod';
import { roles } from '../../access/caller.ts';
import { GROUP_MAPPINGS_MAX, type GroupMapping, isSafeUrl, type OidcSettings } from '../../access/oidc.ts';
import { list, nonEmptyText, object, parse, type Parsed, type Problems, resultOf, text } from '../schema.ts';

const TEXT_MAX = 1_024;
const CA_LENGTH_MAX = 256 * 1_024;

const string = (about: string): z.ZodString => z.string().describe(about);
const stringOrNull = (about: string): z.ZodType<string | null> =>
  z.string().nullable().default(null).describe(about);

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
  'oidc.status': { summary: 'Tells whether a provider is set. Needs no credentials.', parameters: {} },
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
  if (!isSafeUrl(issuer) || /[?#]/.test(issuer))
    problems.push('issuer: must be an https URL without user or query; http is allowed only on loopback');
  // Given such a URL, the library would skip its check of the issuer's name.
  else if (new URL(issuer).href.includes('/.well-known/'))
    problems.push('issuer: give the URL without /.well-known/...');
  if (groups.length === 0 || groups.length > GROUP_MAPPINGS_MAX)
    problems.push(`groups: give 1 to ${GROUP_MAPPINGS_MAX} groups with their roles`);
  if (scopes.join(' ').length > TEXT_MAX || scopes.some((scope) => /[^!-~]/.test(scope)))
    problems.push(`scopes: must be ASCII without spaces, and at most ${TEXT_MAX} characters in all`);
  return resultOf(settings.value, problems);
}
