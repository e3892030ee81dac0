/** Node selectors as constraints. Well-known labels are properties of the node, and any other is a node label. */
import { isLabelKey } from '../../../../model/placement/constraint.ts';
import type { Field } from '../../field.ts';

/** Alternatives: a node must satisfy all constraints of one of them. */
export type NodeTerms = readonly (readonly string[])[];

type Operator = 'In' | 'NotIn' | 'Exists' | 'DoesNotExist' | 'Gt' | 'Lt';

export const HOSTNAME_KEY = 'node.hostname';

const PROPERTIES = new Map([
  ['metadata.name', HOSTNAME_KEY],
  ['kubernetes.io/hostname', HOSTNAME_KEY],
  ['kubernetes.io/os', 'node.platform.os'],
  ['beta.kubernetes.io/os', 'node.platform.os'],
  ['kubernetes.io/arch', 'node.platform.arch'],
  ['beta.kubernetes.io/arch', 'node.platform.arch'],
]);

const ROLES = new Map([
  ['node-role.kubernetes.io/control-plane', 'manager'],
  ['node-role.kubernetes.io/master', 'manager'],
  ['node-role.kubernetes.io/worker', 'worker'],
]);

/** Whether selectors read this label from the node itself, and not from its labels. */
export function isNodeProperty(label: string): boolean {
  return PROPERTIES.has(label) || ROLES.has(label);
}

/** The key of constraints that stands for a label of Kubernetes nodes. */
export function nodeKey(label: string, origin: Field): string {
  if (!isLabelKey(label)) throw origin.error(`invalid label "${label}"`);
  return PROPERTIES.get(label) ?? `node.labels.${label}`;
}

export function constraintsOf(
  label: string,
  operator: Operator,
  values: readonly string[],
  origin: Field,
): string[] {
  const isPositive = operator !== 'NotIn' && operator !== 'DoesNotExist';
  const role = ROLES.get(label);
  if (role !== undefined) return [`node.role${isPositive ? '==' : '!='}${role}`];
  const key = nodeKey(label, origin);
  // A missing label counts as empty, and `.` matches any other value.
  if (operator === 'DoesNotExist') return [`${key}!~.`];
  if (operator === 'Exists') return PROPERTIES.has(label) ? [] : [`${key} exists`];
  const invalid = values.find((value) => !/^[\w.-]*$/.test(value));
  if (invalid !== undefined) throw origin.error(`invalid label value "${invalid}"`);
  if (values.length === 0) throw origin.error(`operator ${operator} needs values`);
  if (operator === 'Gt' || operator === 'Lt') return [`${key}${operator === 'Gt' ? '>' : '<'}${values[0]}`];
  if (values.includes('')) {
    const pattern = `^(${values.map((value) => value.replaceAll('.', '\\.')).join('|')})$`;
    return isPositive ? [`${key} exists`, `${key}=~${pattern}`] : [`${key}!~${pattern}`];
  }
  if (values.length === 1) return [`${key}${isPositive ? '==' : '!='}${values[0]}`];
  return [`${key} ${isPositive ? 'in' : 'notin'} (${values.join(', ')})`];
}

export function readNodeTerm(term: Field): string[] {
  return [...term.list('matchExpressions'), ...term.list('matchFields')].flatMap((expression) =>
    constraintsOf(
      expression.required('key').text(),
      expression.required('operator').choice(['In', 'NotIn', 'Exists', 'DoesNotExist', 'Gt', 'Lt']),
      expression.get('values')?.texts() ?? [],
      expression,
    ),
  );
}

export function readNodeTerms(selector: Field): NodeTerms {
  return selector.list('nodeSelectorTerms').map(readNodeTerm);
}
