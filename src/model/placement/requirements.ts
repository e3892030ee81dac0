/** What a placement as a whole asks of nodes: its constraints with their alternatives, and the keys that it spreads over. */
import { ok, type Result } from '../../base/result.ts';
import type { Placement } from '../spec.ts';
import { nodeLimitKeys } from './spread.ts';
import { type Constraint, type ConstraintError, constraintsHold, parseConstraints } from './constraint.ts';
import type { ClusterNode, Task } from '../objects.ts';
import { platformMatches } from './platform.ts';

type Parsed = Result<readonly Constraint[], ConstraintError>;

/** Memoized by identity, because specs are immutable. */
const parsed = new WeakMap<Placement, Parsed>();

/** `(a && b) or (c)`. */
export function alternativesText(anyOf: readonly (readonly string[])[]): string {
  return anyOf.map((list) => `(${list.join(' && ')})`).join(' or ');
}

/** The constraints that must all hold. `anyOf` is one of them. */
export function requiredConstraints(placement: Placement): Parsed {
  const { constraints, anyOf } = placement;
  if (anyOf === undefined || anyOf.length === 0) return parseConstraints(constraints);
  return parsed.getOrInsertComputed(placement, () => withAlternatives(constraints, anyOf));
}

/** The constraints that must hold, with the alternatives as one of them; empty if any is invalid. */
export function requiredOf({ spec }: Task): readonly Constraint[] {
  const required = requiredConstraints(spec.placement);
  return required.ok ? required.value : [];
}

function withAlternatives(constraints: readonly string[], anyOf: readonly (readonly string[])[]): Parsed {
  const all = parseConstraints(constraints);
  if (!all.ok) return all;
  const lists: (readonly Constraint[])[] = [];
  for (const texts of anyOf) {
    const list = parseConstraints(texts);
    if (!list.ok) return list;
    lists.push(list.value);
  }
  const either: Constraint = {
    text: alternativesText(anyOf),
    identifiesNode: lists.flat().some(({ identifiesNode }) => identifiesNode),
    pinnedTo: null,
    holds: (node) => lists.some((list) => constraintsHold(list, node)),
  };
  return ok([...all.value, either]);
}

/** The labels over which tasks are spread, outermost first: those of the hard limits, then the preferences. */
export function spreadKeysOf({ preferences, spreadLimits }: Placement): string[] {
  const preferred = preferences.map(({ spread }) => spread);
  if (spreadLimits === undefined) return preferred;
  const required = spreadLimits.map(({ key }) => key).filter((key) => !nodeLimitKeys.includes(key));
  return [...new Set([...required, ...preferred])];
}

/** Compiles constraints and platforms into a predicate on nodes. An invalid constraint matches no node. */
export function placementCheck(placement: Placement): (node: ClusterNode) => boolean {
  const constraints = requiredConstraints(placement);
  return (node) =>
    constraints.ok &&
    constraintsHold(constraints.value, node) &&
    (placement.platforms.length === 0 ||
      placement.platforms.some((platform) => platformMatches(platform, node.description.platform)));
}
