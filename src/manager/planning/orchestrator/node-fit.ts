/** Node predicates for the orchestrators. */
import type { ClusterNode } from '../../../model/objects.ts';

/** Whether the node is DOWN or was removed. */
export function isLost(node: ClusterNode | undefined): boolean {
  return node === undefined || node.status.state === 'down';
}

export function isDrained(node: ClusterNode | undefined): boolean {
  return node?.spec.availability === 'drain';
}
