/**
 * Placement constraints: parsing expressions such as `node.labels.zone!=a`, and matching them against a node.
 *
 * | expression | holds when |
 * |---|---|
 * | `key==value`, `key!=value` | the value is that one; is another one |
 * | `key in (a, b)`, `key notin (a, b)` | it is one of them; none of them |
 * | `key=~pattern`, `key!~pattern` | the regular expression matches somewhere in it; nowhere (pattern.ts) |
 * | `label exists` | the node has the label, whatever its value |
 * | `label>number`, `label<number` | the label's value is a number above; below |
 *
 * Invariants: a key that no node can have is refused when the spec is written, with the valid ones named; label
 * keys are compared exactly, all else without case; a missing label is the empty text; matching takes bounded time.
 */
import { ok, refuse, type Result } from '../../base/result.ts';
import { parseIpAddress, parseIpPrefix, prefixContains } from '../network/ip-address.ts';
import type { ClusterNode } from '../objects.ts';
import { compilePattern } from './pattern.ts';
import { normalArchitecture } from './platform.ts';

/** Operators between a key and one value, longest first where one starts another. */
const signs = ['==', '!=', '=~', '!~', '>', '<'] as const;
/** Every operator of the grammar. */
export const constraintOperators = [...signs, 'in', 'notin', 'exists'] as const;
/** How key and value are compared. */
export type ConstraintOperator = (typeof constraintOperators)[number];

/** What constraints look at on a node. */
export type ConstraintNode = Pick<ClusterNode, 'id' | 'spec' | 'description' | 'status'>;

/** One parsed constraint. */
export interface Constraint {
  /** As written. */
  readonly text: string;
  /** It asks for what is one node's own: id, host name or address. */
  readonly isOfIdentity: boolean;
  /** Ids or host names in lower case, where it holds for no other node; else null. */
  readonly pinnedTo: readonly string[] | null;
  readonly holds: (node: ConstraintNode) => boolean;
}

/** Why a constraint was refused. `message` names the constraint and what to write instead. */
export interface ConstraintRefusal {
  readonly kind:
    | 'no-operator'
    | 'unknown-key'
    | 'bad-label-key'
    | 'empty-value'
    | 'bad-value'
    /** The operator says nothing about such a key. */
    | 'bad-operator';
  readonly constraint: string;
  readonly message: string;
}

const NODE_LABEL_PREFIX = 'node.labels.';
const ENGINE_LABEL_PREFIX = 'engine.labels.';

/** The keys a constraint may name, as shown to users. */
export const constraintKeys = [
  'node.id',
  'node.hostname',
  'node.role',
  'node.ip',
  'node.platform.os',
  'node.platform.arch',
  'node.labels.<label>',
  'engine.labels.<label>',
] as const;

const LABEL_KEY = /^[A-Za-z0-9_][A-Za-z0-9_.\-/]*$/;

type Refused = { readonly ok: false; readonly reason: ConstraintRefusal };

function refusal(kind: ConstraintRefusal['kind'], constraint: string, why: string): Refused {
  return refuse({ kind, constraint, message: `constraint '${constraint}': ${why}` });
}

/** The label that a `node.labels.X` or `engine.labels.X` key names; null for other keys. */
export function labelOfKey(
  key: string,
): { readonly kind: 'node-label' | 'engine-label'; readonly label: string } | null {
  const lower = key.toLowerCase();
  if (lower.startsWith(NODE_LABEL_PREFIX)) {
    return { kind: 'node-label', label: key.slice(NODE_LABEL_PREFIX.length) };
  }
  if (lower.startsWith(ENGINE_LABEL_PREFIX)) {
    return { kind: 'engine-label', label: key.slice(ENGINE_LABEL_PREFIX.length) };
  }
  return null;
}

/** Whether a label key may stand in a constraint or a spread preference. */
export function isLabelKey(key: string): boolean {
  return LABEL_KEY.test(key);
}

interface Expression {
  readonly key: string;
  readonly operator: ConstraintOperator;
  /** One, but for `in`, `notin` (any number) and `exists` (none). */
  readonly values: readonly string[];
}

/** Takes the text apart; white space around key and values is dropped. Null without an operator. */
function readExpression(text: string): Expression | null {
  const words = /^\s*([^\s=!<>~]+)\s+(?:(exists)|(in|notin)\s*\((.*)\))\s*$/i.exec(text);
  if (words !== null) {
    const [, key = '', exists, operator = '', list = ''] = words;
    if (exists !== undefined) return { key, operator: 'exists', values: [] };
    const values = list.split(',').map((value) => value.trim());
    return { key, operator: operator.toLowerCase() as 'in' | 'notin', values };
  }
  let found: { readonly operator: ConstraintOperator; readonly at: number } | null = null;
  for (const operator of signs) {
    const at = text.indexOf(operator);
    if (at >= 0 && (found === null || at < found.at)) found = { operator, at };
  }
  if (found === null) return null;
  const { operator, at } = found;
  return { key: text.slice(0, at).trim(), operator, values: [text.slice(at + operator.length).trim()] };
}

/** What a constraint looks at: the text of a node under a key, and how such texts are compared. */
interface Subject {
  /** Null: the node does not have the label. */
  readonly read: (node: ConstraintNode) => string | null;
  readonly isLabel: boolean;
  /** Prepares the comparison with a value; a text says why there can be none. */
  readonly equals: (value: string) => ((text: string) => boolean) | string;
}

function equalsText(value: string): (text: string) => boolean {
  const wanted = value.toLowerCase();
  return (text) => text.toLowerCase() === wanted;
}

function equalsArchitecture(value: string): (text: string) => boolean {
  const wanted = normalArchitecture(value);
  return (text) => normalArchitecture(text) === wanted;
}

function equalsRole(value: string): ((text: string) => boolean) | string {
  const isRole = ['manager', 'worker'].includes(value.toLowerCase());
  return isRole ? equalsText(value) : `a node's role is manager or worker, never '${value}'`;
}

function isInBlock(value: string): ((text: string) => boolean) | string {
  const address = parseIpAddress(value);
  const prefix = parseIpPrefix(value);
  if (address === null && prefix === null)
    return `'${value}' is neither an address nor a CIDR block such as 10.0.0.0/24`;
  return (text) => {
    const own = parseIpAddress(text);
    if (own === null) return false;
    if (prefix !== null) return prefixContains(prefix, own);
    return address !== null && address.version === own.version && address.value === own.value;
  };
}

function subjectOf(key: string): Subject | null {
  const plain = (read: Subject['read'], equals: Subject['equals'] = equalsText): Subject => ({
    read,
    isLabel: false,
    equals,
  });
  switch (key.toLowerCase()) {
    case 'node.id':
      return plain((node) => node.id);
    case 'node.hostname':
      return plain((node) => node.description.hostname);
    case 'node.role':
      return plain((node) => node.spec.role, equalsRole);
    case 'node.ip':
      return plain((node) => node.status.address, isInBlock);
    case 'node.platform.os':
      return plain((node) => node.description.platform.os);
    case 'node.platform.arch':
      return plain((node) => node.description.platform.architecture, equalsArchitecture);
    default: {
      const label = labelOfKey(key);
      if (label === null) return null;
      const read = (node: ConstraintNode): string | null => labelValue(label, node);
      return { read, isLabel: true, equals: equalsText };
    }
  }
}

/** The value of a label on a node; null when it has none. */
function labelValue(label: NonNullable<ReturnType<typeof labelOfKey>>, node: ConstraintNode): string | null {
  const labels = label.kind === 'node-label' ? node.spec.labels : node.description.engineLabels;
  return Object.hasOwn(labels, label.label) ? (labels[label.label] as string) : null;
}

/** Parses one constraint. */
export function parseConstraint(text: string): Result<Constraint, ConstraintRefusal> {
  const expression = readExpression(text);
  if (expression === null)
    return refusal('no-operator', text, `expected one operator of ${constraintOperators.join(', ')}`);
  const { key, operator, values } = expression;
  if (values.includes(''))
    return refusal('empty-value', text, 'the value is empty; write what to compare with');
  const label = labelOfKey(key);
  if (label !== null && !isLabelKey(label.label)) {
    const why = `'${label.label}' is no label key (letters, digits, '.', '-', '_', '/')`;
    return refusal('bad-label-key', text, why);
  }
  const subject = subjectOf(key);
  if (subject === null)
    return refusal('unknown-key', text, `unknown key '${key}'; valid keys are ${constraintKeys.join(', ')}`);
  const test = prepareTest(subject, operator, values);
  if (typeof test === 'object') return refusal(test.kind, text, test.why);
  const isOfName = /^node\.(id|hostname)$/i.test(key);
  const isOfIdentity = isOfName || key.toLowerCase() === 'node.ip';
  const isPin = isOfName && (operator === '==' || operator === 'in');
  const pinnedTo = isPin ? values.map((value) => value.toLowerCase()) : null;
  return ok({ text, isOfIdentity, pinnedTo, holds: (node) => test(subject.read(node)) });
}

type Test = (text: string | null) => boolean;
type TestProblem = { readonly kind: 'bad-value' | 'bad-operator'; readonly why: string };

function prepareTest(
  subject: Subject,
  operator: ConstraintOperator,
  values: readonly string[],
): Test | TestProblem {
  const [value = ''] = values;
  switch (operator) {
    case '==':
    case '!=':
    case 'in':
    case 'notin': {
      const checks: ((text: string) => boolean)[] = [];
      for (const one of values) {
        const check = subject.equals(one);
        if (typeof check === 'string') return { kind: 'bad-value', why: check };
        checks.push(check);
      }
      const isWanted = operator === '==' || operator === 'in';
      return (text) => checks.some((check) => check(text ?? '')) === isWanted;
    }
    case '=~':
    case '!~': {
      const pattern = compilePattern(value);
      if (!pattern.ok) return { kind: 'bad-value', why: `invalid pattern '${value}': ${pattern.reason}` };
      return (text) => pattern.value(text ?? '') === (operator === '=~');
    }
    case 'exists':
      if (!subject.isLabel)
        return { kind: 'bad-operator', why: 'every node has it; only a label can be missing' };
      return (text) => text !== null;
    case '>':
    case '<':
      return prepareOrder(subject, operator, value);
  }
}

function prepareOrder(subject: Subject, operator: '>' | '<', value: string): Test | TestProblem {
  if (!subject.isLabel)
    return { kind: 'bad-operator', why: `it is no number; only labels compare with ${operator}` };
  const limit = Number(value);
  if (!Number.isFinite(limit)) return { kind: 'bad-value', why: `'${value}' is no number` };
  return (text) => {
    const number = text === null || text.trim() === '' ? Number.NaN : Number(text);
    return operator === '>' ? number > limit : number < limit;
  };
}

/** Parses all constraints of a spec; the first bad one refuses them all. */
export function parseConstraints(texts: readonly string[]): Result<readonly Constraint[], ConstraintRefusal> {
  const known = parsed.get(texts);
  if (known !== undefined) return known;
  const result = parseAll(texts);
  parsed.set(texts, result);
  return result;
}

/** What lists were parsed to. Specs are replaced, never mutated, and planners ask again at every turn. */
const parsed = new WeakMap<readonly string[], ReturnType<typeof parseAll>>();

function parseAll(texts: readonly string[]): Result<readonly Constraint[], ConstraintRefusal> {
  const constraints: Constraint[] = [];
  for (const text of texts) {
    const result = parseConstraint(text);
    if (!result.ok) return result;
    constraints.push(result.value);
  }
  return ok(constraints);
}

/** Whether the node satisfies every constraint. */
export function constraintsHold(constraints: readonly Constraint[], node: ConstraintNode): boolean {
  for (const constraint of constraints) if (!constraint.holds(node)) return false;
  return true;
}

/** Where spread keys may look, as shown to users. */
export const spreadKeys = ['node.labels.<label>', 'engine.labels.<label>'] as const;

/** Why a key cannot be spread over; null when it can. */
export function spreadKeyProblem(key: string): string | null {
  const label = labelOfKey(key);
  if (label !== null && isLabelKey(label.label)) return null;
  const known = constraintKeys.some((one) => one === key) ? ' (constraints may use it)' : '';
  return `'${key}' cannot be spread over${known}; use ${spreadKeys.join(' or ')}`;
}

/** The value of a spread key on a node; a missing label is '', a branch of its own. */
export function spreadValue(key: string, node: ConstraintNode): string {
  const label = labelOfKey(key);
  return label === null ? '' : (labelValue(label, node) ?? '');
}
