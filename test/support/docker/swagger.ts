/** Checks answers against a description of Docker's API (Swagger 2), as far as such descriptions go. */
import { load } from 'js-yaml';

interface Schema {
  readonly $ref?: string;
  readonly type?: string;
  readonly enum?: readonly unknown[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly items?: Schema;
  readonly additionalProperties?: Schema | boolean;
  readonly allOf?: readonly Schema[];
  readonly 'x-nullable'?: boolean;
}

interface Description {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly definitions: Readonly<Record<string, Schema>>;
  readonly responses?: Readonly<Record<string, Answer>>;
}

interface Answer {
  readonly $ref?: string;
  readonly schema?: Schema;
}

interface Operation {
  readonly responses?: Readonly<Record<string, Answer>>;
}

/** A description that can be asked. */
export class Swagger {
  readonly #description: Description;

  constructor(yaml: string) {
    this.#description = readSwagger(yaml) as Description;
  }

  /** What is wrong with an answer, one line each: `GET /nodes 200: /N/Status must be object`. */
  violations(method: string, path: string, status: number, body: unknown): string[] {
    const answer = this.#description.paths[path]?.[method.toLowerCase()]?.responses?.[String(status)];
    if (answer === undefined) return [`${method} ${path} ${status}: is not described`];
    const schema = answer.schema;
    const found = schema === undefined ? [] : this.#check(schema, body, '');
    return [...new Set(found)].map((line) => `${method} ${path} ${status}: ${line}`);
  }

  #check(schema: Schema, value: unknown, at: string): string[] {
    if (schema.$ref !== undefined) {
      const name = schema.$ref.replace('#/definitions/', '');
      return this.#check(this.#description.definitions[name] ?? {}, value, at);
    }
    if (value === null && schema['x-nullable'] === true) return [];
    const wrong = typeProblem(schema.type, value);
    if (wrong !== null) return [`${at} ${wrong}`];
    const allowed = schema.enum;
    const problems =
      allowed === undefined || allowed.includes(value)
        ? []
        : [`${at} must be equal to one of the allowed values ${JSON.stringify(allowed)}`];
    for (const part of schema.allOf ?? []) problems.push(...this.#check(part, value, at));
    if (Array.isArray(value) && schema.items !== undefined) {
      for (const item of value) problems.push(...this.#check(schema.items, item, `${at}/N`));
    }
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return problems;
    for (const name of schema.required ?? []) {
      if (!Object.hasOwn(value, name)) problems.push(`${at} must have required property '${name}'`);
    }
    for (const [name, member] of Object.entries(value)) {
      const { additionalProperties: other } = schema;
      const known = schema.properties?.[name] ?? (typeof other === 'object' ? other : undefined);
      if (known !== undefined) problems.push(...this.#check(known, member, `${at}/${name}`));
    }
    return problems;
  }
}

/** The content of one of Docker's descriptions. */
export function readSwagger(yaml: string): unknown {
  return load(indented(yaml));
}

/** Docker's files indent what goes on over several lines less than YAML asks for. */
function indented(yaml: string): string {
  let until: RegExp | null = null;
  return yaml
    .split('\n')
    .map((line) => {
      if (until !== null) {
        if (until.test(line)) until = null;
        return `${' '.repeat(40)}${line}`;
      }
      const collection = /^(\s*)(?:- )?"?[\w/-]+"?: ([{[])\s*$/.exec(line);
      if (collection !== null) until = new RegExp(`^${collection[1]}\\s{0,2}[}\\]],?\\s*$`);
      else if (/^\s*(?:- )?[\w-]+: "[^"]*$/.test(line)) until = /"\s*$/;
      return line;
    })
    .join('\n');
}

function typeProblem(type: string | undefined, value: unknown): string | null {
  const is = Array.isArray(value) ? 'array' : value === null ? 'null' : typeof value;
  const fits =
    type === undefined || type === is || (type === 'integer' && Number.isInteger(value)) || type === 'file';
  return fits ? null : `must be ${type}`;
}
