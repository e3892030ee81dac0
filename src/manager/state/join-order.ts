/** Orders the joins and losses of nodes by the log, since leaders' clocks differ. Before level 8 there are only times. */
import { compact } from '../../base/compact.ts';
import { type ClusterNode, stateSince } from '../../model/objects.ts';

export interface Loss {
  readonly lostAt: number;
  readonly lostIndex?: number;
}

/** Positive if `a` joined after `b`. */
export function compareJoins(a: ClusterNode, b: ClusterNode): number {
  return (a.joinIndex ?? 0) - (b.joinIndex ?? 0) || a.meta.createdAt - b.meta.createdAt;
}

/** For a node that is not up. */
export function nodeLoss(node: ClusterNode): Loss {
  return { lostAt: stateSince(node), ...compact({ lostIndex: node.stateIndex }) };
}

export function joinedSince({ joinIndex, meta }: ClusterNode, { lostAt, lostIndex }: Loss): boolean {
  return joinIndex === undefined || lostIndex === undefined
    ? meta.createdAt >= lostAt
    : joinIndex >= lostIndex;
}
