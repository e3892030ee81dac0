/**
 * Building blocks for the zod schemas of API and RPC input, and the formatting of their errors.
 *
 * - {@link parse} never throws. It reports each problem as `path: what is wrong`; compose/field-names.ts parses the paths.
 * - A member that is `undefined` counts as absent. Parsed objects have their keys in the order of the schema.
 * - Loading zod is slow, so short CLI commands, the API client and the data plane must not import this file.
 */
import * as z from 'zod';
import { isObject } from '../../base/is-object.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import { PORT_MAX } from '../network/port-syntax.ts';

/** Validation errors, each as `path: what is wrong and how to fix it`. */
export type Problems = string[];

/** The result of {@link parse}. An unknown field may be one that a newer version has added. */
export type Parsed<T> = Result<T> & { readonly hasUnknownField?: true };

/** A JSON Schema in the dialect of OpenAPI 3.1. */
export type JsonSchema = { readonly [key: string]: unknown };

/** One schema for every field of `T`. The compiler rejects a missing, extra or mistyped field. */
type Shape<T> = { readonly [K in keyof T]-?: z.ZodType<T[K]> };

const PROBLEMS_SHOWN_MAX = 5;
/** Deeper than any schema nests; limits recursion on untrusted input. */
const DEPTH_MAX = 16;

/** Returns `value` if there are no problems, otherwise one error that lists the first few. */
export function resultOf<T>(value: T, problems: Problems): Result<T> {
  return problems.length === 0 ? ok(value) : refuse(summarize(problems));
}

function summarize(problems: Problems): string {
  const shown = problems.slice(0, PROBLEMS_SHOWN_MAX).join('; ');
  const rest = problems.length - PROBLEMS_SHOWN_MAX;
  return rest > 0 ? `${shown}; and ${rest} more` : shown;
}

/** Validates `value` and returns a copy with defaults filled in. */
export function parse<T>(schema: z.ZodType<T>, value: unknown): Parsed<T> {
  try {
    const result = schema.safeParse(withoutUndefined(value, DEPTH_MAX), { error: messageOf });
    if (result.success) return ok(result.data);
    const { issues } = result.error;
    const failure = refuse(summarize(problemsOf(issues)));
    return issues.some(({ code }) => code === 'unrecognized_keys')
      ? { ...failure, hasUnknownField: true }
      : failure;
  } catch (error) {
    // zod spreads its issues into a call, which overflows the stack at about 100,000.
    if (error instanceof RangeError) return refuse('too many invalid values');
    throw error;
  }
}

/** Copies only what has an undefined member, which nothing from JSON does. */
function withoutUndefined(value: unknown, depth: number): unknown {
  if (typeof value !== 'object' || value === null || !hasUndefined(value, depth)) return value;
  if (Array.isArray(value)) return value.map((item) => withoutUndefined(item, depth - 1));
  const members = Object.entries(value).filter(([, member]) => member !== undefined);
  return Object.fromEntries(members.map(([key, member]) => [key, withoutUndefined(member, depth - 1)]));
}

function hasUndefined(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null || depth === 0) return false;
  return Object.values(value).some((member) => member === undefined || hasUndefined(member, depth - 1));
}

/** Unknown fields come first, so that truncation keeps them: they may explain the other problems. */
function problemsOf(issues: readonly z.core.$ZodIssue[]): Problems {
  const unknown = issues.flatMap((issue) =>
    issue.code === 'unrecognized_keys' ? issue.keys.map((key) => problemAt([...issue.path, key], issue)) : [],
  );
  const others = issues.filter(({ code }) => code !== 'unrecognized_keys');
  // One value can fail several checks that share a message.
  return [...new Set([...unknown, ...others.map((issue) => problemAt(issue.path, issue))])];
}

function problemAt(path: readonly PropertyKey[], { message }: z.core.$ZodIssue): string {
  const steps = path.map((key) => (typeof key === 'number' ? `[${key}]` : `.${String(key)}`));
  return path.length === 0 ? message : `${steps.join('').replace(/^\./, '')}: ${message}`;
}

const typeNames: Readonly<Record<string, string>> = {
  string: 'a string',
  number: 'a number',
  boolean: 'true or false',
  array: 'a list',
};

/** The message of an issue whose schema defines none. */
function messageOf(issue: z.core.$ZodRawIssue): string | undefined {
  if (issue.code === 'invalid_type') return mismatch(typeNames[issue.expected] ?? 'an object', issue.input);
  if (issue.code === 'invalid_value') return mismatch(issue.values.join(', '), issue.input);
  if (issue.code === 'unrecognized_keys')
    return `unknown field; the fields are ${Object.keys((issue.inst as z.ZodObject).shape).join(', ')}`;
  if (issue.code === 'invalid_union' && isObject(issue.input) && Array.isArray(issue['options']))
    return mismatch(issue['options'].join(', '), issue.input['kind']);
  return undefined;
}

function mismatch(expected: string, value: unknown): string {
  return value === undefined ? 'is missing' : `expected ${expected}, not ${describe(value)}`;
}

function describe(value: unknown): string {
  if (value === null) return 'null';
  if (typeof value === 'object') return Array.isArray(value) ? 'a list' : 'an object';
  return `${typeof value} ${typeof value === 'number' || typeof value === 'bigint' ? value : JSON.stringify(value)}`;
}

/** A string without NUL characters. */
export const text = z.string().refine((value) => !value.includes('\0'), 'must not contain NUL characters');

/** A {@link text} of at least one character. */
export const nonEmptyText = text.refine((value) => value !== '', 'must not be empty').meta({ minLength: 1 });

function inRange(noun: string, min: number, max: number): { error(issue: { input?: unknown }): string } {
  const range = max === Number.MAX_SAFE_INTEGER ? `of ${min} or more` : `from ${min} to ${max}`;
  return { error: ({ input }) => mismatch(`${noun} ${range}`, input) };
}

/** A schema takes kilobytes of memory, and hundreds of fields share a few ranges. */
const ranges = new Map<string, z.ZodNumber>();

function ranged(
  noun: string,
  base: (params: ReturnType<typeof inRange>) => z.ZodNumber,
  min: number,
  max: number,
): z.ZodNumber {
  const key = `${noun} ${min} ${max}`;
  const schema = ranges.get(key) ?? base(inRange(noun, min, max)).check(z.gte(min), z.lte(max));
  ranges.set(key, schema);
  return schema;
}

/** An integer from `min` to `max`, inclusive. */
export function integer(min: number, max = Number.MAX_SAFE_INTEGER): z.ZodNumber {
  return ranged('a whole number', z.int, min, max);
}

/** A number from `min` to `max`, inclusive. */
export function number(min: number, max = Number.MAX_SAFE_INTEGER): z.ZodNumber {
  return ranged('a number', z.number, min, max);
}

/** A read-only array. Unlike `z.array().readonly()`, it does not freeze the value. */
export function list<T>(item: z.ZodType<T>): z.ZodType<readonly T[]> {
  return z.array(item);
}

/** An object with arbitrary keys. It goes through a Map because `z.record` silently drops the key `__proto__`. */
export function record<T>(item: z.ZodType<T>): z.ZodType<Readonly<Record<string, T>>> {
  return z
    .preprocess(
      (value) => (isObject(value) ? new Map(Object.entries(value)) : value),
      z.map(z.string(), item),
    )
    .transform((entries) => Object.fromEntries(entries))
    .meta({
      type: 'object',
      // Only the API's description reads it, so no command pays for it at its start.
      get additionalProperties(): JsonSchema {
        return jsonSchemaOf(item);
      },
    });
}

/** An object with exactly the fields of `T`. Unknown fields are rejected, because they are usually typos. */
export function object<T>(shape: Shape<T>): z.ZodType<T> {
  return z.strictObject(shape as z.ZodRawShape) as z.ZodType<unknown> as z.ZodType<T>;
}

/** An object with the fields of `T`. Unknown fields, which a newer version may send, are dropped. */
export function openObject<T>(shape: Shape<T>): z.ZodType<T> {
  return z.object(shape as z.ZodRawShape) as z.ZodType<unknown> as z.ZodType<T>;
}

/** A union discriminated by `kind`, given the other fields of every variant. Unknown fields are rejected. */
export function variants<T extends { readonly kind: string }>(
  shapes: { readonly [K in T['kind']]: Shape<Omit<Extract<T, { readonly kind: K }>, 'kind'>> },
): z.ZodType<T> {
  const options = Object.entries<object>(shapes).map(([kind, shape]) =>
    z.strictObject({ kind: z.literal(kind), ...shape }),
  );
  return z.discriminatedUnion(
    'kind',
    options as [(typeof options)[number]],
  ) as z.ZodType<unknown> as z.ZodType<T>;
}

/** The JSON Schema of the input that `schema` accepts. */
export function jsonSchemaOf(schema: z.ZodType): JsonSchema {
  const json = z.toJSONSchema(schema, {
    io: 'input',
    unrepresentable: 'any',
    override({ zodSchema, jsonSchema }) {
      const { def } = zodSchema._zod;
      // zod omits the default of anything that contains a transform, as `record` does.
      if (def.type === 'default') jsonSchema.default = def.defaultValue;
      if (jsonSchema.maximum === Number.MAX_SAFE_INTEGER) delete jsonSchema.maximum;
    },
  });
  // The keys of `properties` are names of fields, also where one is spelled like a keyword.
  const rewrite = (key: string, value: unknown): unknown =>
    key === 'properties' ? value : inReleasedForm(value);
  return JSON.parse(JSON.stringify(json, rewrite)) as JsonSchema;
}

/** Rewrites one node to the equivalent keywords that 0.1.0 published, since clients are generated from them. */
function inReleasedForm(node: unknown): unknown {
  if (typeof node !== 'object' || node === null || Array.isArray(node)) return node;
  const { $schema: _, const: only, oneOf, anyOf = oneOf, ...rest } = node as z.core.JSONSchema.JSONSchema;
  if (only !== undefined) return { ...rest, enum: [only] };
  if (anyOf === undefined) return rest;
  const [first, second] = anyOf;
  if (anyOf.length !== 2 || second?.type !== 'null') return { ...rest, anyOf };
  if (first?.type === 'array') return { ...rest, ...first, type: ['array', 'null'] };
  // An optional reference: leaving it out means the same as null.
  return first?.$ref === undefined ? { ...rest, anyOf } : first;
}

export const portNumber = integer(1, PORT_MAX);
