/** Reads a person's name and groups from verified claims. */
import { hash } from 'node:crypto';
import { isObject } from '../../../base/is-object.ts';

export type Claims = Readonly<Record<string, unknown>>;

export interface Person {
  readonly subject: string;
  readonly name: string;
  /** Null if the provider sent no such claim. */
  readonly groups: readonly string[] | null;
  /** The values of the claim that are omitted from `groups`, because they are unverified addresses. */
  readonly unverified: readonly string[];
  /** The provider sent a link in place of the claim. @see OpenID Connect Core §5.6.2 */
  readonly hasGroupsElsewhere?: true;
}

const EMAIL = /^[\w.+'-]{1,64}@[\w.-]{1,63}$/;
/** The claims that hold a person's own address, also at the end of a path or URL. */
const ADDRESS_CLAIM = /(?:^|[./:])(?:e?mail|emails|email_?address)$/i;
const ZITADEL_ROLES = /^urn:zitadel:iam:org:project:(?:\w+:)?roles$/;
const ALIAS_LENGTH_MAX = 48;

/** @param sources the ID token's claims, then those of the userinfo endpoint if it was asked. */
export function personOf(subject: string, sources: readonly Claims[], groupsClaim: string): Person {
  const values = sources.map((claims) => groupsOf(claims, groupsClaim)).find((found) => found !== null);
  // Another claim, such as the user name, may repeat the address. There only a denial counts.
  const counts = (value: string): boolean => verdictOn(value, sources) ?? !ADDRESS_CLAIM.test(groupsClaim);
  return {
    subject,
    name: nameOf(subject, sources),
    groups: values?.filter(counts) ?? null,
    unverified: values?.filter((value) => !counts(value)) ?? [],
    ...(sources.some(({ _claim_names: names }) => isObject(names) && groupsClaim in names) && {
      hasGroupsElsewhere: true,
    }),
  };
}

/** Whether the claims have all that {@link personOf} looks for. */
export function isComplete(claims: Claims, groupsClaim: string): boolean {
  const { email } = claims;
  const values = groupsOf(claims, groupsClaim);
  if (values === null || typeof email !== 'string') return false;
  return !values.some((value) => isSameAddress(value, email)) || verdictOn(email, [claims]) !== null;
}

/** Whether the claims have the groups, and no address among them that another source could deny. */
export function isSufficient(claims: Claims, groupsClaim: string): boolean {
  return groupsOf(claims, groupsClaim)?.every((value) => !value.includes('@')) ?? false;
}

function isSameAddress(address: string, other: unknown): boolean {
  return typeof other === 'string' && other.toLowerCase() === address.toLowerCase();
}

/**
 * Whether the provider has verified the address; null if it does not say. A flag speaks only of the address beside it.
 * Some providers send it as text, and Microsoft Entra ID has `xms_edov` in its place.
 */
function verdictOn(address: string, sources: readonly Claims[]): boolean | null {
  const flags = sources
    .filter(({ email }) => isSameAddress(address, email))
    .map((claims) => claims['email_verified'] ?? claims['xms_edov'])
    .filter((flag) => flag !== undefined);
  return flags.length === 0 ? null : flags.every((flag) => flag === true || flag === 'true');
}

/** People can choose their user name and an unverified address, so only a verified address stands alone. */
function nameOf(subject: string, sources: readonly Claims[]): string {
  for (const { email } of sources)
    if (typeof email === 'string' && verdictOn(email, sources) === true && EMAIL.test(email)) return email;
  const alias = sources.map((claims) => claims['preferred_username']).find((one) => typeof one === 'string');
  const readable = (alias || subject).replace(/[^\w.-]/g, '_').slice(0, ALIAS_LENGTH_MAX);
  return `${readable}~${hash('sha256', subject).slice(0, 12)}`;
}

function groupsOf(claims: Claims, name: string): string[] | null {
  // A claim's own name may have dots, as a URL does.
  const path = Object.hasOwn(claims, name) ? [name] : name.split('.');
  const value = path.reduce<unknown>((at, key) => (isObject(at) ? at[key] : undefined), claims);
  if (typeof value === 'string') return [value];
  if (Array.isArray(value)) return value.filter((one) => typeof one === 'string');
  // Zitadel maps each role to the organizations that grant it. In another object, a key may stand for a denial.
  return ZITADEL_ROLES.test(name) && isObject(value) ? Object.keys(value) : null;
}
