/**
 * Gives a value its schema's types, as decoding it into Go's structs and encoding it again would.
 * Invariant: whatever the input, Go's typed clients can decode the result, which shares only open parts with the input.
 */
import { isObject } from '../../../../base/is-object.ts';
import { booleanOfWord } from '../../../../base/boolean-word.ts';
import type { Members } from '../../../../model/kubernetes/document.ts';
import { canonicalQuantity } from '../../../../model/kubernetes/quantity.ts';
import type { Member, ScalarShape, Shape, StructShape } from './shapes.ts';

/**
 * - `object`: zero values that mean nothing are left out, and structs that are always there are added.
 * - `file`: the same, and scalars are converted as `stack deploy` reads them.
 * - `intent`: an apply patch, which keeps exactly the fields that it states.
 */
export type Reading = 'object' | 'file' | 'intent';

export interface Conformed {
  readonly value: Members;
  /** The paths of the fields that the schema lacks. They are left out. */
  readonly unknown: readonly string[];
  /** A sentence for each value of a wrong type. They are left out. */
  readonly mistyped: readonly string[];
}

interface Walk {
  readonly reading: Reading;
  readonly unknown: string[];
  readonly mistyped: string[];
}

const FINDINGS_MAX = 100;
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;
const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[-+]\d\d:\d\d)$/;

export function conform(value: Members, shape: StructShape, reading: Reading): Conformed {
  const walk: Walk = { reading, unknown: [], mistyped: [] };
  return { value: conformStruct(value, shape, '', walk), unknown: walk.unknown, mistyped: walk.mistyped };
}

function conformValue(value: unknown, shape: Shape, path: string, walk: Walk): unknown {
  if (shape.kind === 'any') return value;
  const conformed = conformKnown(value ?? zeroOf(shape), shape, path, walk);
  if (conformed === undefined && walk.mistyped.length < FINDINGS_MAX)
    walk.mistyped.push(complaint(value, shape, path));
  return conformed;
}

function conformKnown(
  value: unknown,
  shape: Exclude<Shape, { kind: 'any' }>,
  path: string,
  walk: Walk,
): unknown {
  if (shape.kind === 'struct')
    return isObject(value) ? conformStruct(value, shape, `${path}.`, walk) : undefined;
  if (shape.kind === 'list') {
    if (!Array.isArray(value)) return undefined;
    // In files, a null item counts only as an empty argument.
    const skipsNull = walk.reading === 'file' && !/\.(?:args|command)$/.test(path);
    return value
      .map((item, i) =>
        item === null && skipsNull ? undefined : conformValue(item, shape.item, `${path}[${i}]`, walk),
      )
      .filter((item) => item !== undefined);
  }
  if (shape.kind === 'map') {
    if (!isObject(value)) return undefined;
    return Object.fromEntries(
      Object.entries(value)
        .map(([key, member]) => [key, conformValue(member, shape.value, `${path}.${key}`, walk)] as const)
        .filter(([, member]) => member !== undefined),
    );
  }
  return conformScalar(walk.reading === 'file' ? converted(value, shape) : value, shape);
}

function conformStruct(value: Members, shape: StructShape, prefix: string, walk: Walk): Members {
  const result: Record<string, unknown> = {};
  for (const key of Object.keys(value))
    if (!shape.members.has(key) && walk.unknown.length < FINDINGS_MAX) walk.unknown.push(prefix + key);
  const isIntent = walk.reading === 'intent';
  for (const [key, member] of shape.members) {
    const given = value[key] ?? (isIntent || !isAlwaysThere(key, member) ? undefined : {});
    if (given === undefined) continue;
    const conformed = conformValue(given, member.shape, prefix + key, walk);
    if (conformed !== undefined && (isIntent || !isLeftOut(conformed, member))) result[key] = conformed;
  }
  return result;
}

function isAlwaysThere(key: string, { shape, presence }: Member): boolean {
  return shape.kind === 'struct' && presence !== 'if-set' && key !== 'status';
}

function isLeftOut(value: unknown, { shape, presence, isRequired }: Member): boolean {
  // Go's clients send such a string, as a StatefulSet's `serviceName`, whether or not they got it.
  if (presence === 'always' && !isRequired && value === '') return true;
  if (presence !== 'unless-zero' || shape.kind === 'struct' || shape.kind === 'any') return false;
  return typeof value === 'object' ? Object.keys(value as object).length === 0 : !value;
}

/** What null means as an item of a list or a value of a map. */
export function zeroOf({ kind }: Shape): unknown {
  if (kind === 'struct' || kind === 'map') return {};
  if (kind === 'list') return [];
  if (kind === 'bool') return false;
  return kind === 'string' || kind === 'bytes' ? '' : 0;
}

function isInteger(value: unknown, kind: ScalarShape['kind']): boolean {
  // An int64 beyond 2^53 is rounded, and must not become one that Go cannot hold.
  const limit = kind === 'int64' ? 2 ** 63 - 1024 : 2 ** 31;
  return typeof value === 'number' && Number.isInteger(value) && value >= -limit && value < limit;
}

function conformScalar(value: unknown, { kind }: ScalarShape): unknown {
  if (kind === 'bool') return typeof value === 'boolean' ? value : undefined;
  if (kind === 'quantity')
    return typeof value === 'string' || typeof value === 'number'
      ? (canonicalQuantity(String(value)) ?? undefined)
      : undefined;
  if (typeof value !== 'string') return kind.startsWith('int') && isInteger(value, kind) ? value : undefined;
  if (kind === 'time') {
    if (!TIME.test(value) || Number.isNaN(Date.parse(value))) return undefined;
    return new Date(value).toISOString().replace(/\.\d+Z$/, 'Z');
  }
  if (kind !== 'bytes') return kind === 'string' || kind === 'int-or-string' ? value : undefined;
  const text = value.replaceAll(/[\r\n]/g, '');
  return text.length % 4 === 0 && BASE64.test(text) ? text : undefined;
}

function converted(value: unknown, { kind }: ScalarShape): unknown {
  if (typeof value !== 'string' && typeof value !== 'number' && typeof value !== 'boolean') return value;
  const text = String(value);
  if (kind === 'string') return text;
  if (kind === 'bytes') return Buffer.from(text, 'base64').toString('base64');
  if (kind === 'bool') return booleanOfWord(text);
  if (kind === 'int-or-string') return /^\d+$/.test(text) ? Number(text) : value;
  return kind.startsWith('int') && typeof value === 'string' && text.trim() !== '' ? Number(text) : value;
}

/** It never quotes the value, which may be a secret. */
function complaint(value: unknown, { kind }: Shape, path: string): string {
  if (kind === 'quantity')
    return `${path}: quantities must be a number with an optional suffix, such as 500m or 1Gi`;
  if (typeof value === 'string' && kind === 'bytes') return `${path}: illegal base64 data`;
  if (typeof value === 'string' && kind === 'time')
    return `${path}: times must have the form 2006-01-02T15:04:05Z`;
  const found = Array.isArray(value) ? 'array' : typeof value === 'boolean' ? 'bool' : typeof value;
  return `json: cannot unmarshal ${found} into field ${path} of type ${kind}`;
}
