/** Decides whether what another node left on this machine may be removed (ADR 35). */

/** Something that a node other than this one created here. */
export interface Orphan {
  readonly nodeId: string;
  /** Absent if the orphan does not record its cluster. */
  readonly clusterId?: string;
  /** Whether it was created from the data directory that this node now uses. */
  readonly isFromOwnDirectory: boolean;
}

/** What is known about the other nodes. */
export interface Evidence {
  readonly clusterId: string;
  /** Nodes whose daemon runs on this machine. */
  readonly live: ReadonlySet<string>;
  /** Membership according to the leader, for the nodes that were queried. */
  readonly fates: ReadonlyMap<string, 'gone' | 'member' | 'unknown'>;
}

/** The nodes that will not return. Excludes those whose daemon is merely stopped. */
export function formerNodes(orphans: readonly Orphan[], { clusterId, live, fates }: Evidence): Set<string> {
  const isFormer = (orphan: Orphan): boolean => {
    const fate = fates.get(orphan.nodeId);
    // A node of this cluster that the state does not know joined after the snapshot that was restored.
    return (
      orphan.isFromOwnDirectory || fate === 'gone' || (fate === 'unknown' && orphan.clusterId === clusterId)
    );
  };
  return new Set(orphans.filter((one) => !live.has(one.nodeId) && isFormer(one)).map(({ nodeId }) => nodeId));
}
