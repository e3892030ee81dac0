/** Validation rules of taints, tolerations, limits by attribute and alternative constraints. */
import { isLabelKey, parseConstraint, spreadKeyProblem } from '../../placement/constraint.ts';
import type { Placement } from '../../spec.ts';
import { nodeLimitKeys, PLACEMENT_LIMITS_MAX } from '../../placement/spread.ts';
import { type Taint, TAINTS_MAX, type Toleration } from '../../placement/taints.ts';
import type { Problems } from '../schema.ts';

const TAINT_VALUE = /^[\w./-]{0,253}$/;

function checkCount(list: readonly unknown[], max: number, path: string, problems: Problems): void {
  if (list.length > max) problems.push(`${path}: has ${list.length} entries; use ${max} or fewer`);
}

function checkParts(list: readonly Toleration[], path: string, problems: Problems): void {
  checkCount(list, TAINTS_MAX, path, problems);
  const rule = "use up to 253 letters, digits, '.', '-', '_' and '/'";
  for (const [index, { key, value = '' }] of list.entries()) {
    if (key !== undefined && !(isLabelKey(key) && TAINT_VALUE.test(key)))
      problems.push(`${path}[${index}].key: invalid key '${key}': ${rule}`);
    if (!TAINT_VALUE.test(value)) problems.push(`${path}[${index}].value: invalid value '${value}': ${rule}`);
  }
}

export function checkTaints(taints: readonly Taint[], path: string, problems: Problems): void {
  checkParts(taints, path, problems);
  const seen = new Set<string>();
  for (const [index, { key, effect }] of taints.entries()) {
    if (seen.has(`${key}:${effect}`)) problems.push(`${path}[${index}]: duplicate taint ${key}:${effect}`);
    seen.add(`${key}:${effect}`);
  }
}

export function checkPlacementRules(placement: Placement, path: string, problems: Problems): void {
  checkParts(placement.tolerations ?? [], `${path}.tolerations`, problems);
  for (const [outer, list] of (placement.anyOf ?? []).entries()) {
    if (list.length === 0) problems.push(`${path}.anyOf[${outer}]: needs a constraint`);
    for (const [inner, text] of list.entries()) {
      const parsed = parseConstraint(text);
      if (!parsed.ok) problems.push(`${path}.anyOf[${outer}][${inner}]: ${parsed.reason.message}`);
    }
  }
  for (const name of ['spreadLimits', 'replicaLimits'] as const) {
    const limits = placement[name] ?? [];
    checkCount(limits, PLACEMENT_LIMITS_MAX, `${path}.${name}`, problems);
    for (const [index, { key }] of limits.entries()) {
      if (nodeLimitKeys.includes(key) || spreadKeyProblem(key) === null) continue;
      problems.push(
        `${path}.${name}[${index}].key: invalid key '${key}': use node.labels.<label>, engine.labels.<label>, node.hostname or node.id`,
      );
    }
  }
}
