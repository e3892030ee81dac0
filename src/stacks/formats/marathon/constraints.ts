/** Translates Marathon's constraints and resource roles into a placement. */
import { parseIpAddress } from '../../../model/network/ip-address.ts';
import { defaultPlacement } from '../../../model/defaults.ts';
import { isLabelKey } from '../../../model/placement/constraint.ts';
import { compilePattern, MATCH_CASE } from '../../../model/placement/pattern.ts';
import type { AffinityTerm, Placement } from '../../../model/spec.ts';
import type { ReplicaLimit, SpreadLimit } from '../../../model/placement/spread.ts';
import type { Toleration } from '../../../model/placement/taints.ts';
import type { Field } from '../field.ts';
import { compact, omitEmptyList } from '../../../base/compact.ts';

const operators = ['UNIQUE', 'CLUSTER', 'GROUP_BY', 'LIKE', 'UNLIKE', 'MAX_PER', 'IS'] as const;
const HOSTNAME = 'node.hostname';
/** Each UNLIKE that matches the empty text doubles the alternatives. */
const ALTERNATIVES_MAX = 16;

interface Rule {
  readonly field: Field;
  readonly key: string;
  readonly operator: (typeof operators)[number];
  /** Undefined if it is absent or empty. */
  readonly value: Field | undefined;
}

interface Draft {
  readonly constraints: Set<string>;
  readonly affinities: AffinityTerm[];
  readonly spreadLimits: SpreadLimit[];
  readonly replicaLimits: ReplicaLimit[];
  anyOf: string[][];
  maxReplicasPerNode: number;
}

/** Reads `constraints` and `acceptedResourceRoles` of an app, or of a pod's placement. */
export function readPlacement(owner: Field | undefined, service: string): Placement {
  const draft: Draft = {
    constraints: new Set(),
    affinities: [],
    spreadLimits: [],
    replicaLimits: [],
    anyOf: [[]],
    maxReplicasPerNode: 0,
  };
  for (const item of owner?.list('constraints') ?? []) apply(readRule(item), draft, service);
  return compact({
    ...defaultPlacement,
    constraints: [...draft.constraints],
    maxReplicasPerNode: draft.maxReplicasPerNode,
    affinities: omitEmptyList(draft.affinities),
    anyOf: draft.anyOf.length > 1 ? draft.anyOf : undefined,
    tolerations: omitEmptyList(tolerationsOf(owner?.get('acceptedResourceRoles')?.texts() ?? [])),
    spreadLimits: omitEmptyList(draft.spreadLimits),
    replicaLimits: omitEmptyList(draft.replicaLimits),
  });
}

function tolerationsOf(roles: readonly string[]): Toleration[] {
  const exclusive = roles.includes('*') ? undefined : true;
  return [...new Set(roles)]
    .filter((role) => role !== '*')
    .map((value) => compact({ key: 'role', value, exclusive }));
}

function readRule(field: Field): Rule {
  const [name, operator, value, extra] =
    field.node.kind === 'mapping'
      ? [field.required('fieldName'), field.required('operator'), field.get('value')]
      : field.items();
  if (name === undefined || operator === undefined || extra !== undefined)
    throw field.error('write a field, an operator and at most one value, such as ["hostname", "UNIQUE"]');
  return {
    field,
    key: keyOf(name),
    operator: operators.find((one) => one === operator.text().toUpperCase()) ?? operator.choice(operators),
    value: value?.text() === '' ? undefined : value,
  };
}

function keyOf(field: Field): string {
  const name = field.text();
  if (name === 'hostname' || name === '@hostname') return HOSTNAME;
  const label = name === '@region' || name === '@zone' ? name.slice(1) : name;
  if (!isLabelKey(label))
    throw field.error(`invalid field '${name}': use @hostname, @region, @zone or the name of a node label`);
  return `node.labels.${label}`;
}

function valueOf({ field, operator, value }: Rule): Field {
  if (value === undefined) throw field.error(`${operator} needs a value`);
  return value;
}

function apply(rule: Rule, draft: Draft, service: string): void {
  const { key, operator, value } = rule;
  switch (operator) {
    case 'UNIQUE':
      value?.ignore('UNIQUE takes no value');
      return limitReplicas(draft, key, 1);
    case 'MAX_PER':
      return limitReplicas(draft, key, valueOf(rule).integer(1));
    case 'GROUP_BY': {
      const count = value?.text() === 'inf' ? Number.MAX_SAFE_INTEGER : (value?.integer() ?? 0);
      const minDomains = count > 1 ? count : undefined;
      draft.spreadLimits.push(compact({ key, maxSkew: 1, minDomains, ignoreEmpty: true }));
      return;
    }
    case 'CLUSTER':
    case 'IS': {
      if (operator === 'CLUSTER' && value === undefined) return keepTogether(draft, key, service);
      const text = valueOf(rule).text();
      // Agents are often named by their address.
      draft.constraints.add(
        `${key === HOSTNAME && parseIpAddress(text) !== null ? 'node.ip' : key}==${text}`,
      );
      return;
    }
    case 'LIKE':
    case 'UNLIKE':
      return matchPattern(rule, draft);
  }
}

function limitReplicas(draft: Draft, key: string, max: number): void {
  if (key === HOSTNAME) draft.maxReplicasPerNode = Math.min(draft.maxReplicasPerNode || max, max);
  else draft.replicaLimits.push({ key, max });
}

function keepTogether(draft: Draft, key: string, service: string): void {
  const topology = key === HOSTNAME ? undefined : key;
  if (topology !== undefined) draft.constraints.add(`${key} exists`);
  draft.affinities.push(compact({ kind: 'affinity' as const, service, topology, required: true }));
}

/** Java reads these as operations on sets of characters, and RE2 as literals. */
const SET_OPERATION = /\[\^?[^\]]*(?:\[|&&)/;
/** Digits, dots and syntax alone: a pattern for addresses. */
const ADDRESS_PATTERN = /^[(^]*\d{1,3}\\?\.(?:\\d|[^a-z])*$/i;

/** Marathon matches the whole value. A node without the attribute fails LIKE and passes UNLIKE. */
function matchPattern(rule: Rule, draft: Draft): void {
  const field = valueOf(rule);
  const source = field.text();
  const flag = /[a-z]/i.test(source) ? MATCH_CASE : '';
  const whole = `${flag}^(${source})$`;
  const [alone, compiled] = [compilePattern(flag + source), compilePattern(whole)];
  const refusal = (why: string): Error =>
    field.error(`cannot use the pattern '${source}': ${why}. Write it in the syntax of RE2`);
  if (!alone.ok) throw refusal(alone.reason);
  if (!compiled.ok) throw refusal(compiled.reason);
  if (SET_OPERATION.test(source.replace(/\\./gs, ''))) throw refusal('a character class has another in it');
  const key = rule.key === HOSTNAME && ADDRESS_PATTERN.test(source) ? 'node.ip' : rule.key;
  const matchesMissing = rule.key !== HOSTNAME && compiled.value('');
  if (rule.operator === 'LIKE') {
    if (matchesMissing) draft.constraints.add(`${key} exists`);
    draft.constraints.add(`${key}=~${whole}`);
  } else if (matchesMissing) {
    draft.anyOf = draft.anyOf.flatMap((list) =>
      [`${key}!~${whole}`, `${key}!~.`].map((one) => [...list, one]),
    );
    if (draft.anyOf.length > ALTERNATIVES_MAX)
      throw field.error(`at most ${Math.log2(ALTERNATIVES_MAX)} UNLIKE patterns may match the empty text`);
  } else draft.constraints.add(`${key}!~${whole}`);
}
