/** PURE: whether what another node left on this machine may be removed (ADR 35). */

/** Something that a node other than this one created here. */
export interface Orphan {
  readonly nodeId: string;
  /** Absent: it does not say. */
  readonly clusterId?: string;
  /** It came from the data directory that this node has now. */
  readonly isFromOwnDirectory: boolean;
}

/** What is known of the other nodes. */
export interface Evidence {
  readonly clusterId: string;
  /** Those whose daemon runs on this machine. */
  readonly live: ReadonlySet<string>;
  /** What the leader says, for those that it was asked about. */
  readonly fates: ReadonlyMap<string, 'gone' | 'member' | 'unknown'>;
}

/** The nodes that will not return. One whose daemon is merely stopped is not among them. */
export function formerNodes(remnants: readonly Orphan[], { clusterId, live, fates }: Evidence): Set<string> {
  const isFormer = (remnant: Orphan): boolean => {
    const fate = fates.get(remnant.nodeId);
    // A node of this cluster that the state does not know joined after the snapshot that was restored.
    return (
      remnant.isFromOwnDirectory || fate === 'gone' || (fate === 'unknown' && remnant.clusterId === clusterId)
    );
  };
  return new Set(
    remnants.filter((one) => !live.has(one.nodeId) && isFormer(one)).map(({ nodeId }) => nodeId),
  );
}
