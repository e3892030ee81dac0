/** Node predicates for the orchestrators. */
import { constraintsHold } from '../../../model/placement/constraint.ts';
import type { ClusterNode } from '../../../model/objects.ts';
import { platformMatches } from '../../../model/placement/platform.ts';
import type { Placement } from '../../../model/spec.ts';
import { requiredConstraints } from '../../../model/placement/requirements.ts';

/** Whether the node is DOWN or was removed. */
export function isLost(node: ClusterNode | undefined): boolean {
  return node === undefined || node.status.state === 'down';
}

export function isDrained(node: ClusterNode | undefined): boolean {
  return node?.spec.availability === 'drain';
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
