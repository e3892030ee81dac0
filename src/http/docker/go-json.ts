/**
 * Decodes JSON as Docker's server does with Go's `encoding/json`, including its error messages.
 *
 * - Unknown fields are dropped, and null counts as absent.
 * - Field names match case-insensitively.
 * - The first type mismatch fails the request.
 */
import { isObject } from '../../base/is-object.ts';
import { DockerError } from './errors.ts';
import { parseWithBigInts } from './exact-json.ts';

/** A value's position for error messages: its enclosing struct and its field path. */
interface Position {
  readonly struct: string;
  readonly path: readonly string[];
  readonly onInteger?: IntegerHook | undefined;
}

interface IntegerType {
  readonly isCounter: boolean;
  includes(value: bigint): boolean;
  /** The number that stands for the value in a spec. */
  narrow(value: bigint): number;
}

/** Sees each integer before it is narrowed. A result other than undefined takes the integer's place. */
type IntegerHook = (value: bigint, field: string, type: IntegerType) => unknown;

/** Decodes one Go type. */
export interface Decoder<T> {
  /** Go's name of the type, for messages. */
  readonly type: string;
  read(value: unknown, at: Position): T;
}

/** The result type of a decoder. */
export type Decoded<D> = D extends Decoder<infer T> ? T : never;

function kindOf(value: unknown): string {
  if (Array.isArray(value)) return 'array';
  if (typeof value === 'boolean') return 'bool';
  return typeof value === 'bigint' ? 'number' : typeof value;
}

function mismatch(what: string, type: string, { struct, path }: Position): DockerError {
  const into = path.length === 0 ? 'Go value' : `Go struct field ${struct}.${path.join('.')}`;
  return new DockerError(400, `invalid JSON: json: cannot unmarshal ${what} into ${into} of type ${type}`);
}

/** A Go string. */
export const text: Decoder<string> = {
  type: 'string',
  read(value, at) {
    if (typeof value === 'string') return value;
    throw mismatch(kindOf(value), this.type, at);
  },
};

export const bool: Decoder<boolean> = {
  type: 'bool',
  read(value, at) {
    if (typeof value === 'boolean') return value;
    throw mismatch(kindOf(value), this.type, at);
  },
};

/** No integer that had to be narrowed is nearer to zero. */
export const LARGE_MIN = 2 ** 52;

/** As a limit, the largest safe integer is as good as any larger one. */
function clamped(value: bigint): number {
  return value < 0n ? Number.MIN_SAFE_INTEGER : Number.MAX_SAFE_INTEGER;
}

/** Only a counter's changes matter. The modulus is odd, so that round values stay distinct, and leaves room to count on. */
function folded(value: bigint): number {
  return LARGE_MIN + Number(value % (2n ** 51n - 129n));
}

/** The nearest number could lie beyond 64 bits, and no Go client could read it. */
function wholeSeconds(nanoseconds: bigint): number {
  return Number(nanoseconds - (nanoseconds % 1_000_000_000n));
}

/** `end` is the first value that is too large. */
function integer(type: string, min: number, end: number, reduce = clamped): Decoder<number> {
  const own: IntegerType = {
    isCounter: reduce === folded,
    includes: (value) => value >= min && value < end,
    narrow: (value) => (Number.isSafeInteger(Number(value)) ? Number(value) : reduce(value)),
  };
  return {
    type,
    read(value, at) {
      if (typeof value !== 'number' && typeof value !== 'bigint') throw mismatch(kindOf(value), type, at);
      // Plain `JSON.parse` rounds the largest values up to `end`.
      const isValid =
        typeof value === 'bigint'
          ? own.includes(value)
          : Number.isInteger(value) && value >= min && (value < end || (value === end && end > LARGE_MIN));
      if (!isValid) throw mismatch(`number ${value}`, type, at);
      const exact = BigInt(String(value));
      return (at.onInteger?.(exact, at.path.join('.'), own) ?? own.narrow(exact)) as number;
    },
  };
}

export const int64 = integer('int64', -(2 ** 63), 2 ** 63);
export const uint64 = integer('uint64', 0, 2 ** 64);
export const uint32 = integer('uint32', 0, 2 ** 32);
/** A client changes it to ask for an action, and some send the time. */
export const counter = integer('uint64', 0, 2 ** 64, folded);
/** Nanoseconds. */
export const duration = integer('time.Duration', -(2 ** 63), 2 ** 63, wholeSeconds);

/** Zero counts as absent, and is not returned. */
export function omitEmpty(number: Decoder<number>): Decoder<number | undefined> {
  return { type: number.type, read: (value, at) => number.read(value, at) || undefined };
}

export const float: Decoder<number> = {
  type: 'float32',
  read(value, at) {
    if (kindOf(value) === 'number') return Number(value);
    throw mismatch(kindOf(value), this.type, at);
  },
};

/** Bytes as base64 text; the text is kept. */
export const bytes: Decoder<string> = {
  type: '[]uint8',
  read(value, at) {
    if (typeof value !== 'string') throw mismatch(kindOf(value), this.type, at);
    const data = value.replaceAll(/[\r\n]/g, '');
    // A repeated group would overflow the stack on megabytes of data.
    const valid = data.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(data);
    if (valid) return data;
    const wrong = data.search(/[^A-Za-z0-9+/]/);
    throw new DockerError(
      400,
      `invalid JSON: illegal base64 data at input byte ${wrong === -1 ? data.length : wrong}`,
    );
  },
};

/** A slice; null items are dropped. */
export function list<T>(item: Decoder<T>): Decoder<readonly T[]> {
  return {
    type: `[]${item.type}`,
    read(value, at) {
      if (!Array.isArray(value)) throw mismatch(kindOf(value), this.type, at);
      return value.filter((one) => one !== null).map((one) => item.read(one, at));
    },
  };
}

/** An object with any keys. */
export function map<T>(item: Decoder<T>): Decoder<Readonly<Record<string, T>>> {
  return {
    type: `map[string]${item.type}`,
    read(value, at) {
      if (!isObject(value)) throw mismatch(kindOf(value), this.type, at);
      // Built from entries: a key such as __proto__ must become a plain member.
      return Object.fromEntries(
        Object.entries(value)
          .filter(([, one]) => one !== null)
          .map(([key, one]) => [key, item.read(one, at)]),
      );
    },
  };
}

type Fields = Readonly<Record<string, Decoder<unknown>>>;
type Members<F extends Fields> = { readonly [K in keyof F]?: Decoded<F[K]> };

/**
 * A struct with the given fields. `embedded` maps a field to the embedded Go struct that declares it, which affects
 * only error messages.
 */
export function struct<F extends Fields>(
  type: string,
  fields: F,
  embedded: Readonly<Record<string, string>> = {},
): Decoder<Members<F>> {
  const short = type.slice(type.lastIndexOf('.') + 1);
  const byLowerCase = new Map(Object.keys(fields).map((name) => [name.toLowerCase(), name]));
  return {
    type,
    read(value, at) {
      if (!isObject(value)) throw mismatch(kindOf(value), type, at);
      const members: [string, unknown][] = [];
      for (const [key, member] of Object.entries(value)) {
        const name = Object.hasOwn(fields, key) ? key : byLowerCase.get(key.toLowerCase());
        if (name === undefined || member === null || member === undefined) continue;
        const outer = embedded[name] === undefined ? [] : [embedded[name]];
        const position = { ...at, struct: short, path: [...at.path, ...outer, name] };
        members.push([name, (fields[name] as Decoder<unknown>).read(member, position)]);
      }
      return Object.fromEntries(members) as Members<F>;
    },
  };
}

/** Decodes parsed JSON; null counts as `{}`. */
export function decode<T extends object>(decoder: Decoder<T>, value: unknown, onInteger?: IntegerHook): T {
  return decoder.read(value ?? {}, { struct: '', path: [], onInteger });
}

/** Decodes a request body; an empty body counts as `{}`. */
export function decodeBody<T extends object>(decoder: Decoder<T>, body: Buffer, onInteger?: IntegerHook): T {
  const source = body.toString('utf8');
  if (source.trim() === '') return decode(decoder, {});
  let value: unknown;
  try {
    value = parseWithBigInts(source);
  } catch (error) {
    throw new DockerError(400, `invalid JSON: ${syntaxMessage(source, error as Error)}`);
  }
  return decode(decoder, value, onInteger);
}

/** Approximates Go's message for a JSON syntax error. */
function syntaxMessage(source: string, error: Error): string {
  const position = /position (\d+)/.exec(error.message)?.[1];
  const at = position === undefined ? source.length : Number(position);
  // Node reports no position for truncated input.
  if (at >= source.trimEnd().length || /end of JSON/.test(error.message)) return 'unexpected EOF';
  return `invalid character ${JSON.stringify(source[at]).replaceAll('"', "'")} looking for beginning of value`;
}
