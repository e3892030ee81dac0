/**
 * Parses placement constraints such as `node.labels.zone!=a` and matches them against nodes.
 *
 * | expression | holds when |
 * |---|---|
 * | `key==value`, `key!=value` | the value is equal; is not equal |
 * | `key in (a, b)`, `key notin (a, b)` | the value is in the list; is not in the list |
 * | `key=~pattern`, `key!~pattern` | the regular expression matches; does not match (pattern.ts) |
 * | `label exists` | the node has the label, with any value |
 * | `label>number`, `label<number` | the label's numeric value is greater; is less |
 *
 * - An unknown key is rejected when the spec is written, and the error lists the valid keys.
 * - Label keys are case-sensitive; everything else is not.
 * - A missing label counts as the empty string.
 */
import { ok, refuse, type Result } from '../../base/result.ts';
import { parseIpAddress, parseIpPrefix, prefixContains } from '../network/ip-address.ts';
import type { ClusterNode } from '../objects.ts';
import { compilePattern } from './pattern.ts';
import { normalArchitecture } from './platform.ts';

/** Operators between a key and a single value. One that is a prefix of another must come after it. */
const signs = ['==', '!=', '=~', '!~', '>', '<'] as const;
/** Every operator of the grammar. */
export const constraintOperators = [...signs, 'in', 'notin', 'exists'] as const;
/** How a constraint compares its key and value. */
export type ConstraintOperator = (typeof constraintOperators)[number];

/** The fields of a node that constraints can test. */
export type ConstraintNode = Pick<ClusterNode, 'id' | 'spec' | 'description' | 'status'>;

/** One parsed constraint. */
export interface Constraint {
  /** The expression as the user wrote it. */
  readonly text: string;
  /** Whether the key identifies a node: its ID, host name or IP address. */
  readonly identifiesNode: boolean;
  /** The lowercase IDs or host names of the only nodes that can match; null if the constraint does not pin. */
  readonly pinnedTo: readonly string[] | null;
  readonly holds: (node: ConstraintNode) => boolean;
}

/** Why a constraint is invalid. `message` quotes the constraint and says how to fix it. */
export interface ConstraintError {
  readonly kind:
    | 'no-operator'
    | 'unknown-key'
    | 'bad-label-key'
    | 'empty-value'
    | 'bad-value'
    /** The operator does not apply to this key. */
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

type Invalid = { readonly ok: false; readonly reason: ConstraintError };

function invalid(kind: ConstraintError['kind'], constraint: string, why: string): Invalid {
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
  /** Exactly one, except for `in` and `notin` (any number) and `exists` (none). */
  readonly values: readonly string[];
}

/** Splits an expression, trimming the key and values. Returns null if it has no operator. */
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

/** How to read a key's value from a node, and how to compare it. */
interface Subject {
  /** Null: the node does not have the label. */
  readonly read: (node: ConstraintNode) => string | null;
  readonly isLabel: boolean;
  /** Returns a predicate for equality with `value`, or an error message if `value` is invalid. */
  readonly equals: (value: string) => ((text: string) => boolean) | string;
}

function equalsText(value: string): (text: string) => boolean {
  const expected = value.toLowerCase();
  return (text) => text.toLowerCase() === expected;
}

function equalsArchitecture(value: string): (text: string) => boolean {
  const expected = normalArchitecture(value);
  return (text) => normalArchitecture(text) === expected;
}

function equalsRole(value: string): ((text: string) => boolean) | string {
  const isRole = ['manager', 'worker'].includes(value.toLowerCase());
  return isRole ? equalsText(value) : `invalid role '${value}': must be manager or worker`;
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
export function parseConstraint(text: string): Result<Constraint, ConstraintError> {
  const expression = readExpression(text);
  if (expression === null)
    return invalid('no-operator', text, `expected one operator of ${constraintOperators.join(', ')}`);
  const { key, operator, values } = expression;
  if (values.includes(''))
    return invalid('empty-value', text, 'the value is empty; add a value to compare with');
  const label = labelOfKey(key);
  if (label !== null && !isLabelKey(label.label)) {
    const why = `invalid label key '${label.label}': use letters, digits, '.', '-', '_' and '/'`;
    return invalid('bad-label-key', text, why);
  }
  const subject = subjectOf(key);
  if (subject === null)
    return invalid('unknown-key', text, `unknown key '${key}'; valid keys are ${constraintKeys.join(', ')}`);
  const test = prepareTest(subject, operator, values);
  if (typeof test === 'object') return invalid(test.kind, text, test.why);
  const isNameKey = /^node\.(id|hostname)$/i.test(key);
  const identifiesNode = isNameKey || key.toLowerCase() === 'node.ip';
  const isPin = isNameKey && (operator === '==' || operator === 'in');
  const pinnedTo = isPin ? values.map((value) => value.toLowerCase()) : null;
  return ok({ text, identifiesNode: identifiesNode, pinnedTo, holds: (node) => test(subject.read(node)) });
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
      const expected = operator === '==' || operator === 'in';
      return (text) => checks.some((check) => check(text ?? '')) === expected;
    }
    case '=~':
    case '!~': {
      const pattern = compilePattern(value);
      if (!pattern.ok) return { kind: 'bad-value', why: `invalid pattern '${value}': ${pattern.reason}` };
      return (text) => pattern.value(text ?? '') === (operator === '=~');
    }
    case 'exists':
      if (!subject.isLabel) return { kind: 'bad-operator', why: 'exists applies only to labels' };
      return (text) => text !== null;
    case '>':
    case '<':
      return prepareOrder(subject, operator, value);
  }
}

function prepareOrder(subject: Subject, operator: '>' | '<', value: string): Test | TestProblem {
  if (!subject.isLabel) return { kind: 'bad-operator', why: `${operator} applies only to labels` };
  const limit = Number(value);
  if (!Number.isFinite(limit)) return { kind: 'bad-value', why: `invalid number '${value}'` };
  return (text) => {
    const number = text === null || text.trim() === '' ? Number.NaN : Number(text);
    return operator === '>' ? number > limit : number < limit;
  };
}

/** Parses all constraints of a spec; fails on the first invalid one. */
export function parseConstraints(texts: readonly string[]): Result<readonly Constraint[], ConstraintError> {
  const known = parsed.get(texts);
  if (known !== undefined) return known;
  const result = parseAll(texts);
  parsed.set(texts, result);
  return result;
}

/** Memoized by array identity: specs are immutable, and the planners parse them on every iteration. */
const parsed = new WeakMap<readonly string[], ReturnType<typeof parseAll>>();

function parseAll(texts: readonly string[]): Result<readonly Constraint[], ConstraintError> {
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

/** The keys that a spread preference may use, as shown to users. */
export const spreadKeys = ['node.labels.<label>', 'engine.labels.<label>'] as const;

/** Returns what is wrong with a spread key, or null if it is valid. */
export function spreadKeyProblem(key: string): string | null {
  const label = labelOfKey(key);
  if (label !== null && isLabelKey(label.label)) return null;
  const known = constraintKeys.some((one) => one === key) ? ' (constraints may use it)' : '';
  return `'${key}' cannot be spread over${known}; use ${spreadKeys.join(' or ')}`;
}

/** The value of a spread key on a node. Nodes without the label form their own group, ''. */
export function spreadValue(key: string, node: ConstraintNode): string {
  const label = labelOfKey(key);
  return label === null ? '' : (labelValue(label, node) ?? '');
}
