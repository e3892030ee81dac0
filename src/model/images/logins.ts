/**
 * Several logins for one registry in one `X-Registry-Auth` value. The first is the value itself, and an
 * engine ignores the member with the others, so a node of an earlier release tries just that one.
 */
import { Buffer } from 'node:buffer';
import { isObject } from '../../base/is-object.ts';
import { tryParseJson } from '../../base/json.ts';

const FALLBACKS_MAX = 15;

const encoded = (login: unknown): string => Buffer.from(JSON.stringify(login)).toString('base64url');

export function joinLogins([first, ...others]: readonly object[]): string | undefined {
  return (
    first && encoded(others.length === 0 ? first : { ...first, fallbacks: others.slice(0, FALLBACKS_MAX) })
  );
}

/** A value for each login, in the order in which to try them. */
export function splitLogins(registryAuth: string): string[] {
  const value = tryParseJson(Buffer.from(registryAuth, 'base64url').toString());
  if (!isObject(value)) return [registryAuth];
  const { fallbacks, ...first } = value;
  return Array.isArray(fallbacks)
    ? [encoded(first), ...fallbacks.slice(0, FALLBACKS_MAX).map(encoded)]
    : [registryAuth];
}
