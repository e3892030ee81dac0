/**
 * Requests made at random from a description of an API (Swagger 2 or OpenAPI 3.1): mostly of the right shape, so that they
 * get past the first check, with something odd in many of them.
 *
 * Invariant: a seed and a description give the same requests.
 */
import type { Random } from '../../../src/base/random.ts';
import { seededRandom } from '../fakes/seeded-random.ts';

interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly example?: unknown;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly items?: Schema;
  readonly additionalProperties?: Schema | boolean;
  readonly allOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
}

interface Parameter extends Schema {
  readonly name: string;
  readonly in: string;
  readonly schema?: Schema;
}

interface Operation {
  readonly parameters?: readonly Parameter[];
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema?: Schema }>> };
}

/** What is read of a description. */
export interface Description {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
}

/** What the generator knows of the state that it asks about. */
export interface Vocabulary {
  /** Names and ids, for texts that may name something. */
  readonly words: readonly string[];
  /** Members and parameters that are nearly always given: with one of these values, or with any when there are none. */
  readonly likely: Readonly<Record<string, readonly unknown[]>>;
}

export interface DescribedRequest {
  readonly method: string;
  readonly path: string;
  readonly body: string | undefined;
}

const odd: readonly unknown[] = [
  null,
  '',
  'x'.repeat(3_000),
  -1,
  0,
  0.5,
  1e300,
  2 ** 53,
  true,
  [],
  {},
  [null],
  '\u0000',
  '__proto__',
  'constructor',
  '🐳',
  '{"a":{"b":true}}',
  '../../etc',
];

/** How deep bodies go before only what must be there is written. */
const DEPTH_MAX = 7;

export class DescribedRequests {
  readonly #description: Description;
  readonly #operations: readonly (readonly [method: string, path: string, Operation])[];
  /** What a request to a path may name. May change between two requests. */
  vocabularyOf: (path: string) => Vocabulary = () => ({ words: ['a'], likely: {} });
  #vocabulary: Vocabulary = { words: ['a'], likely: {} };
  readonly #random: Random;
  /** Share of members given that need not be, and of values that are odd: some requests are nearly empty, some are plain. */
  #fill = 0;
  #oddness = 0;

  constructor(description: Description, seed: number, isWanted: (method: string, path: string) => boolean) {
    this.#description = description;
    this.#random = seededRandom(seed);
    this.#operations = Object.entries(description.paths).flatMap(([path, methods]) =>
      Object.entries(methods)
        .map(([method, operation]) => [method.toUpperCase(), path, operation] as const)
        .filter(([method]) => isWanted(method, path)),
    );
  }

  next(): DescribedRequest {
    const [method, url, operation] = this.#one(this.#operations);
    this.#vocabulary = this.vocabularyOf(url);
    this.#fill = this.#one([0.03, 0.2]);
    this.#oddness = this.#one([0, 0.02]);
    let path = url;
    let body: unknown;
    const query = new URLSearchParams();
    for (const parameter of operation.parameters ?? []) {
      const schema = parameter.schema ?? parameter;
      if (parameter.in === 'path')
        path = path.replace(`{${parameter.name}}`, encodeURIComponent(this.#text()));
      else if (parameter.in === 'body') body = this.#value(schema, 0);
      else if (parameter.in === 'query' && this.#isGiven(parameter.name, 0.3))
        query.set(parameter.name, asText(this.#member(parameter.name, schema, 0)));
    }
    const own = operation.requestBody?.content['application/json']?.schema;
    if (own !== undefined) body = this.#value(own, 0);
    const text = body === undefined ? undefined : JSON.stringify(body);
    // Sometimes the text itself is damaged.
    const sent =
      text !== undefined && this.#chance(this.#oddness) ? text.slice(0, this.#below(text.length)) : text;
    return { method, path: query.size === 0 ? path : `${path}?${query.toString()}`, body: sent };
  }

  #value(schema: Schema, depth: number): unknown {
    if (this.#chance(this.#oddness)) return this.#one(odd);
    if (schema.$ref !== undefined) return this.#value(this.#resolve(schema.$ref), depth);
    if (schema.const !== undefined) return schema.const;
    if (schema.enum !== undefined) return this.#one(schema.enum);
    if (schema.anyOf !== undefined) return this.#value(this.#one(schema.anyOf), depth);
    if (schema.allOf !== undefined)
      return Object.assign({}, ...schema.allOf.map((part) => this.#value(part, depth))) as object;
    const type =
      typeof schema.type === 'string' ? schema.type : this.#one(schema.type ?? ['object', 'string']);
    switch (type) {
      case 'object':
        return this.#object(schema, depth);
      case 'array': {
        const length = depth >= DEPTH_MAX ? 0 : this.#below(3);
        return Array.from({ length }, () => this.#value(schema.items ?? {}, depth + 1));
      }
      case 'integer':
      case 'number':
        return this.#number(schema);
      case 'boolean':
        return this.#chance(0.5);
      case 'null':
        return null;
      default:
        return typeof schema.example === 'string' && this.#chance(0.3) ? schema.example : this.#text();
    }
  }

  #object(schema: Schema, depth: number): object {
    const { properties = {}, required = [], additionalProperties: other } = schema;
    const members = Object.entries(properties).filter(([name]) =>
      this.#isGiven(name, required.includes(name) ? 0.98 : depth >= DEPTH_MAX ? 0 : this.#fill),
    );
    const made = members.map(([name, member]) => [name, this.#member(name, member, depth + 1)] as const);
    if (typeof other === 'object' && depth < DEPTH_MAX) {
      for (let left = this.#below(3); left > 0; left--)
        made.push([this.#text(), this.#value(other, depth + 1)]);
    }
    return Object.fromEntries(made);
  }

  #isGiven(name: string, otherwise: number): boolean {
    return this.#chance(Object.hasOwn(this.#vocabulary.likely, name) ? 1 - this.#oddness : otherwise);
  }

  #member(name: string, schema: Schema, depth: number): unknown {
    const values = Object.hasOwn(this.#vocabulary.likely, name) ? (this.#vocabulary.likely[name] ?? []) : [];
    return values.length > 0 && !this.#chance(this.#oddness) ? this.#one(values) : this.#value(schema, depth);
  }

  #number({ minimum = -1, maximum = 2 ** 40 }: Schema): number {
    const most = this.#one([minimum + 1, minimum + 10, minimum + 70_000, maximum]);
    return Math.floor(minimum + (this.#random.uint32() / 2 ** 32) * (Math.min(maximum, most) - minimum + 1));
  }

  #text(): string {
    return this.#chance(this.#oddness) ? asText(this.#one(odd)) : this.#one(this.#vocabulary.words);
  }

  /** `#/definitions/NAME`, `#/components/schemas/NAME`. */
  #resolve(ref: string): Schema {
    let at: unknown = this.#description;
    for (const part of ref.split('/').slice(1)) at = (at as Readonly<Record<string, unknown>>)[part];
    return at as Schema;
  }

  #chance(share: number): boolean {
    return this.#random.uint32() / 2 ** 32 < share;
  }

  #below(end: number): number {
    return Math.floor((this.#random.uint32() / 2 ** 32) * end);
  }

  #one<T>(items: readonly T[]): T {
    return items[this.#below(items.length)] as T;
  }
}

function asText(value: unknown): string {
  return typeof value === 'string' ? value : (JSON.stringify(value) ?? '');
}
