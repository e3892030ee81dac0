/**
 * Lists the settings that differ between two specs, with their old and new values.
 * Invariant: a `FieldChange` holds no secret's payload, nor a value that looks like a credential.
 */
import { Buffer } from 'node:buffer';
import { deepEqual } from '../../base/deep-equal.ts';
import { isObject } from '../../base/is-object.ts';
import { STACK_IMAGE_LABEL } from '../../model/objects.ts';
import type { ConfigSpec, ServiceSpec } from '../../model/spec.ts';
import type { FieldChange } from '../../model/stack/api.ts';
import type { FileKind } from './file-versions.ts';
import { type RouteConfig, routeKey } from '../../model/routes/route.ts';
import type { Directory } from '../../model/volumes/directories.ts';

/** The longest text of a config that a change carries. */
const CONFIG_TEXT_MAX = 4_096;

const CREDENTIAL_WORD =
  /passw|passphrase|(?<!by|com)pass(?![a-z])|masterauth|secret|token|credential|apikey|accesskey|privatekey|authorization|(?<![a-z])(?:pwd?|keys?|salt|auth|dsn|cookie)(?![a-z])/i;
/** A URL with a password, a private key, a bearer token, a password hash, and tokens with well-known prefixes. */
export const CREDENTIAL_VALUE =
  /:\/\/[^\s/:@]{0,256}:[^\s@]{1,256}@|PRIVATE KEY-----|\b(?:Bearer|Basic) \S{8}|\$(?:apr1|2[aby]|argon2\w{1,2})\$|\beyJ[\w-]{8,256}\.|\b(?:gh[pousr]_|github_pat_|glpat-|xox[abps]-|sk[-_]|AKIA)[\w-]{12}/;
/** The name in `NAME=value`, `NAME: value` and `--NAME value`. */
const ASSIGNED_NAME = /(?<![\w.-])(?:--([\w.-]{1,64})|([\w.-]{1,64})(?:["']? ?=|["']:|: ))/g;
/** Fields whose members are named by the user. */
const USER_KEYED: ReadonlySet<unknown> = new Set(['env', 'labels', 'options', 'driverOptions', 'headers']);

const COMMAND_FIELDS: ReadonlySet<string> = new Set(['command', 'commands', 'args', 'test', 'moreProbes']);

export function isCommandField(path: readonly string[]): boolean {
  return path.some((part) => COMMAND_FIELDS.has(part));
}

/** The texts in a value, joined by spaces. */
export function textOf(value: unknown): string {
  if (typeof value === 'object' && value !== null) return Object.values(value).map(textOf).join(' ');
  return typeof value === 'string' ? value : '';
}

export function isCredentialName(name: string): boolean {
  // By convention, these hold the path of a secret.
  return CREDENTIAL_WORD.test(name) && !/_FILE$/i.test(name);
}

/** Whether a text in the value looks like a credential, or assigns one. */
export function holdsCredential(value: unknown): boolean {
  if (typeof value === 'object' && value !== null) {
    // A header of a route.
    const isNamedSo = 'value' in value && 'name' in value && isCredentialName(String(value.name));
    return isNamedSo || Object.values(value).some(holdsCredential);
  }
  if (typeof value !== 'string') return false;
  if (CREDENTIAL_VALUE.test(value)) return true;
  // Most values assign nothing, and `matchAll` is slow.
  if (value.search(ASSIGNED_NAME) < 0) return false;
  return value.matchAll(ASSIGNED_NAME).some(([, flag, name]) => isCredentialName(flag ?? name ?? ''));
}

/** The changed settings of a service. Both specs must refer to other objects in the same way. */
export function serviceFields(before: ServiceSpec, after: ServiceSpec): FieldChange[] {
  // This label only repeats the image.
  return differences(before, after, []).filter(({ path }) => path[1] !== STACK_IMAGE_LABEL);
}

/** The changed settings of any other object. */
export function changedFields(before: object, after: object): FieldChange[] {
  return differences(before, after, []);
}

type Members = Readonly<Record<string, unknown>>;

/** The members of an object, or the items of a list by their names; null for any other value. */
function membersOf(value: unknown, field: string | undefined): ReadonlyMap<string, unknown> | null {
  if (value === undefined) return new Map();
  if (typeof value !== 'object' || value === null) return null;
  if (!Array.isArray(value)) return new Map(Object.entries(value));
  if (field === 'env') return new Map((value as string[]).map(splitVariable));
  if (field === 'routes') return new Map((value as RouteConfig[]).map((route) => [routeKey(route), route]));
  if (field === 'volumePolicies')
    return new Map((value as Members[]).map(({ source, ...rest }) => [String(source), rest]));
  if (field === 'directories')
    return new Map((value as Directory[]).map(({ name, path, home }) => [name, `${home.hostname}:${path}`]));
  if (field !== 'initContainers' && field !== 'sidecars') return null;
  return new Map((value as Members[]).map(({ name, ...rest }) => [String(name), rest]));
}

/** The name and value of `NAME=value`. The value of `NAME` alone is null. */
export function splitVariable(entry: string): [string, string | null] {
  const at = entry.indexOf('=');
  return at < 0 ? [entry, null] : [entry.slice(0, at), entry.slice(at + 1)];
}

/** The fields below `path` in which two values differ. */
export function differences(a: unknown, b: unknown, path: readonly string[]): FieldChange[] {
  if (deepEqual(a, b)) return [];
  // A route is one setting, as it is one flag.
  if (path.length === 2 && path[0] === 'routes') return [fieldChange(path, a, b)];
  const field = path.at(-1);
  const inner = changedMembers(a, b, field).flatMap(({ key, old, next }) =>
    differences(old, next, [...path, key]),
  );
  if (inner.length > 0 || (isObject(a) && isObject(b))) return inner;
  const [left, right] = [membersOf(a, field), membersOf(b, field)];
  if (left === null || right === null) return [fieldChange(path, a, b)];
  // The same items are in another order.
  return [{ path, old: [...left.keys()], new: [...right.keys()] }];
}

/** A value is undefined on the side that lacks the member. */
interface MemberChange {
  readonly key: string;
  readonly old: unknown;
  readonly next: unknown;
}

/** The members in which two values of `field` differ; none if either cannot have members. Nothing is masked. */
export function changedMembers(a: unknown, b: unknown, field?: string): MemberChange[] {
  const changes: MemberChange[] = [];
  const compare = (key: string, old: unknown, next: unknown): void => {
    if (!deepEqual(old, next)) changes.push({ key, old, next });
  };
  // The usual case, without copies: every change of a service passes here for its audit record.
  if (isObject(a) && isObject(b)) {
    for (const key of Object.keys(a)) compare(key, a[key], Object.hasOwn(b, key) ? b[key] : undefined);
    for (const key of Object.keys(b)) if (!Object.hasOwn(a, key)) compare(key, undefined, b[key]);
    return changes;
  }
  const [left, right] = [membersOf(a, field), membersOf(b, field)];
  if (left === null || right === null) return [];
  for (const key of new Set([...left.keys(), ...right.keys()])) compare(key, left.get(key), right.get(key));
  return changes;
}

function fieldChange(path: readonly string[], old: unknown, next: unknown): FieldChange {
  const isNamedSo = USER_KEYED.has(path.at(-2)) && isCredentialName(path.at(-1) ?? '');
  if (isNamedSo || holdsCredential([old, next])) return { path, masked: true };
  return { path, ...(old === undefined ? {} : { old }), ...(next === undefined ? {} : { new: next }) };
}

/** How a new version of a secret or config differs from the one that it replaces. Of a text, only the changed lines. */
export function payloadFields(kind: FileKind, before: ConfigSpec, after: ConfigSpec): FieldChange[] {
  const templating = differences(before.templating, after.templating, ['templating']);
  if (before.data === after.data) return templating;
  if (kind === 'secret') return [...templating, { path: ['data'], masked: true }];
  const [old, next] = [Buffer.from(before.data, 'base64'), Buffer.from(after.data, 'base64')];
  const sizes = { path: ['data'], old: `${old.length} bytes`, new: `${next.length} bytes` };
  return [...templating, ...(changedLines(old.toString(), next.toString()) ?? [sizes])];
}

/** The lines between the common beginning and end, by line number; null if they are binary or too long. */
function changedLines(before: string, after: string): FieldChange[] | null {
  const [old, next] = [before.split('\n'), after.split('\n')];
  while (old.length > 0 && old.at(-1) === next.at(-1)) {
    old.pop();
    next.pop();
  }
  let first = 0;
  while (first < old.length && old[first] === next[first]) first++;
  const joined = (lines: string[]): string | undefined => (lines.length === 0 ? undefined : lines.join('\n'));
  // With equally many lines, each was most likely changed in place.
  const hunks: (readonly [number, string | undefined, string | undefined])[] =
    old.length === next.length
      ? old.flatMap((line, at) => (line === next[at] ? [] : [[at, line, next[at]] as const]))
      : [[first, joined(old.slice(first)), joined(next.slice(first))]];
  const shown = hunks.map(([, a = '', b = '']) => `${a}\n${b}`).join('');
  if (shown === '' || shown.length > CONFIG_TEXT_MAX || shown.includes('\0') || shown.includes('\uFFFD'))
    return null;
  return hunks.map(([at, a, b]) => fieldChange(['data', `line ${at + 1}`], a, b));
}
