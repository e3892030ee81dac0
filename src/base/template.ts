/**
 * Executes a subset of Go's text/template. The caller resolves field names and may add functions.
 *
 * Built in: `json`, `upper`, `lower`, `title`, `join .List "sep"`, `split`, `len`, `index .Map "key"`, `truncate`,
 * `print`, `println`, `printf` with %s %d %v %q, `eq`, `ne`, `not`, `and`, `or`.
 */
import type { Expression, TemplateNode } from './template-parse.ts';

/** A function that templates can call; `fail` aborts execution with a reason. One that multiplies text calls `spend` first. */
export type TemplateFunction = (
  values: readonly unknown[],
  fail: (why: string) => never,
  spend: Spend,
) => unknown;

/** Receives the cost of each step, in characters. It may throw to end the template. */
type Spend = (characters: number) => void;

/** The work of one step, in characters. */
export const STEP_COST = 16;

export interface TemplateOptions {
  readonly data: unknown;
  /** Extra functions. They override built-in ones of the same name. */
  readonly functions?: Readonly<Record<string, TemplateFunction>>;
  /** The member `name` of an object; undefined prints as `<no value>`. */
  member(value: object, name: string): unknown;
  fail(why: string): never;
  readonly spend?: Spend;
}

/** Renders a parsed template. */
export function runTemplate(nodes: readonly TemplateNode[], options: TemplateOptions): string {
  return renderNodes(nodes, { dot: options.data, variables: new Map([['$', options.data]]), options });
}

interface Scope {
  readonly dot: unknown;
  readonly variables: ReadonlyMap<string, unknown>;
  readonly options: TemplateOptions;
}

function renderNodes(nodes: readonly TemplateNode[], scope: Scope): string {
  scope.options.spend?.(STEP_COST + scope.variables.size);
  return nodes.map((node) => renderNode(node, scope)).join('');
}

function renderNode(node: TemplateNode, scope: Scope): string {
  switch (node.kind) {
    case 'text':
      scope.options.spend?.(STEP_COST + node.text.length);
      return node.text;
    case 'output':
      return printed(evaluate(node.expression, scope));
    case 'if':
      return renderNodes(truthy(evaluate(node.condition, scope)) ? node.body : node.otherwise, scope);
    case 'with': {
      const value = evaluate(node.value, scope);
      return truthy(value)
        ? renderNodes(node.body, { ...scope, dot: value })
        : renderNodes(node.otherwise, scope);
    }
    case 'range': {
      const pairs = pairsOf(evaluate(node.value, scope));
      if (pairs.length === 0) return renderNodes(node.otherwise, scope);
      return pairs.map((pair) => renderNodes(node.body, inRange(node.variables, pair, scope))).join('');
    }
  }
}

/** Index and item of a list, key and value of an object (in the order of keys, as Go's maps). */
function pairsOf(value: unknown): readonly (readonly [string | number, unknown])[] {
  if (Array.isArray(value)) return (value as unknown[]).map((item, index) => [index, item] as const);
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1));
}

function members(value: unknown): readonly unknown[] {
  return pairsOf(value).map(([, member]) => member);
}

function inRange(names: readonly string[], pair: readonly [string | number, unknown], scope: Scope): Scope {
  const [key, dot] = pair;
  const values = names.length === 2 ? [key, dot] : [dot];
  const variables = new Map([...scope.variables, ...names.map((name, i) => [name, values[i]] as const)]);
  return { ...scope, dot, variables };
}

function truthy(value: unknown): boolean {
  if (value === null || value === undefined || value === false || value === 0 || value === '') return false;
  return typeof value !== 'object' || members(value).length > 0;
}

function printed(value: unknown): string {
  if (value === undefined || value === null) return '<no value>';
  if (Array.isArray(value)) return `[${value.map(printed).join(' ')}]`;
  if (typeof value === 'object') {
    return `map[${Object.entries(value)
      .map(([key, member]) => `${key}:${printed(member)}`)
      .join(' ')}]`;
  }
  return typeof value === 'string' ? value : JSON.stringify(value);
}

function costOf(value: unknown): number {
  if (typeof value === 'string') return STEP_COST + value.length;
  if (typeof value !== 'object' || value === null) return STEP_COST;
  return Object.entries(value).reduce((sum, [key, member]) => sum + key.length + costOf(member), STEP_COST);
}

/** Every value is paid for by its size, which bounds what a function or a `range` then does with it. */
function paid(value: unknown, { options }: Scope): unknown {
  options.spend?.(costOf(value));
  return value;
}

function evaluate(expression: Expression, scope: Scope): unknown {
  switch (expression.kind) {
    case 'literal':
      return paid(expression.value, scope);
    case 'field':
      return paid(fieldOf(startOf(expression.from, scope), expression.path, scope), scope);
    case 'pipe': {
      let piped: { value: unknown } | null = null;
      for (const call of expression.calls) {
        const before: readonly unknown[] = piped === null ? [] : [piped.value];
        piped = { value: evaluateCall(call, before, scope) };
      }
      return piped?.value;
    }
    case 'call':
      return evaluateCall(expression, [], scope);
  }
}

function evaluateCall(call: Expression, piped: readonly unknown[], scope: Scope): unknown {
  if (call.kind !== 'call') return evaluate(call, scope);
  const values = [...call.args.map((argument) => evaluate(argument, scope)), ...piped];
  const own = scope.options.functions ?? {};
  const table = Object.hasOwn(own, call.name) ? own : functions;
  const apply = Object.hasOwn(table, call.name) ? table[call.name] : undefined;
  if (apply === undefined) return scope.options.fail(`it has no function "${call.name}"`);
  return paid(apply(values, scope.options.fail, scope.options.spend ?? (() => {})), scope);
}

function startOf(from: string, scope: Scope): unknown {
  if (from === '') return scope.dot;
  if (!scope.variables.has(from)) return scope.options.fail(`undefined variable ${from}`);
  return scope.variables.get(from);
}

function fieldOf(start: unknown, path: readonly string[], { options }: Scope): unknown {
  let value = start;
  for (const name of path) {
    if (value === null || value === undefined) return undefined;
    if (typeof value !== 'object') return options.fail(`cannot read field "${name}" of a scalar value`);
    value = options.member(value, name);
  }
  return value;
}

/** A function's argument as text. */
function text(value: unknown): string {
  return value === undefined || value === null ? '' : printed(value);
}

const functions: Readonly<Record<string, TemplateFunction>> = {
  json: ([value]) => JSON.stringify(value ?? null),
  upper: ([value]) => text(value).toUpperCase(),
  lower: ([value]) => text(value).toLowerCase(),
  title: ([value]) => text(value).replace(/\b\w/g, (letter) => letter.toUpperCase()),
  join: ([list, separator]) =>
    members(list)
      .map(printed)
      .join(text(separator ?? '')),
  split: ([value, separator]) => text(value).split(text(separator)),
  len: ([value]) => (typeof value === 'string' ? value.length : members(value).length),
  truncate: ([value, length]) => text(value).slice(0, Number(length)),
  print: (values) => values.map(printed).join(''),
  println: (values) => `${values.map(printed).join(' ')}\n`,
  printf: ([format, ...values], _fail, spend) => formatted(text(format), values, spend),
  not: ([value]) => !truthy(value),
  eq: ([value, ...others]) => others.some((other) => other === value),
  ne: ([value, other]) => value !== other,
  and: (values) => values.find((value) => !truthy(value)) ?? values.at(-1),
  or: (values) => values.find(truthy) ?? values.at(-1),
  index: ([value, ...keys]) =>
    keys.reduce<unknown>((at, key) => {
      if (typeof at !== 'object' || at === null || !Object.hasOwn(at, text(key))) return '';
      return (at as Record<string, unknown>)[text(key)];
    }, value),
};

function formatted(format: string, values: readonly unknown[], spend: Spend): string {
  let next = 0;
  return format.replace(/%(%|-?\d*[sdvq])/g, (_whole, verb: string) => {
    if (verb === '%') return '%';
    const value = printed(values[next++]);
    const shown = verb.endsWith('q') ? JSON.stringify(value) : value;
    const width = Number.parseInt(verb, 10);
    if (Number.isNaN(width)) return shown;
    spend(Math.abs(width));
    return width < 0 ? shown.padEnd(-width) : shown.padStart(width);
  });
}
