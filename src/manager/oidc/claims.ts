/** Reads a person's name and groups from verified claims. */
import { hash } from 'node:crypto';
import { isObject } from '../../base/is-object.ts';

export type Claims = Readonly<Record<string, unknown>>;

export interface Person {
  readonly subject: string;
  readonly name: string;
  /** Null if the provider sent no such claim. */
  readonly groups: readonly string[] | null;
}

const EMAIL = /^[\w.+'-]{1,64}@[\w.-]{1,63}$/;
const ALIAS_LENGTH_MAX = 48;

/** @param sources the ID token's claims, then those of the userinfo endpoint if it was asked. */
export function personOf(subject: string, sources: readonly Claims[], groupsClaim: string): Person {
  const groups =
    sources.map((claims) => groupsOf(claims, groupsClaim)).find((found) => found !== null) ?? null;
  return { subject, name: nameOf(subject, sources), groups };
}

/** Whether the claims have all that {@link personOf} looks for. */
export function isComplete(claims: Claims, groupsClaim: string): boolean {
  return groupsOf(claims, groupsClaim) !== null && claims['email'] !== undefined;
}

/** People can choose their user name and an unverified address, so only a verified address stands alone. */
function nameOf(subject: string, sources: readonly Claims[]): string {
  for (const { email, email_verified: isVerified } of sources)
    if (typeof email === 'string' && (isVerified === true || isVerified === 'true') && EMAIL.test(email))
      return email;
  const alias = sources.map((claims) => claims['preferred_username']).find((one) => typeof one === 'string');
  const readable = (alias || subject).replace(/[^\w.-]/g, '_').slice(0, ALIAS_LENGTH_MAX);
  return `${readable}~${hash('sha256', subject).slice(0, 12)}`;
}

function groupsOf(claims: Claims, name: string): string[] | null {
  // A claim's own name may have dots, as a URL does.
  const path = Object.hasOwn(claims, name) ? [name] : name.split('.');
  const value = path.reduce<unknown>((at, key) => (isObject(at) ? at[key] : undefined), claims);
  if (typeof value === 'string') return [value];
  return Array.isArray(value) ? value.filter((one) => typeof one === 'string') : null;
}
