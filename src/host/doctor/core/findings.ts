/** The findings of a run, and the grouping of many failed node pairs into few findings. */
import type { Check } from '../../../model/doctor.ts';

export interface Finding extends Check {
  /** Host names of the nodes that it is about; empty for the cluster as a whole. */
  readonly nodes: readonly string[];
  /** The other ends of the pairs that failed. */
  readonly peers: readonly string[];
}

export function finding(check: Check, nodes: readonly string[] = [], peers: readonly string[] = []): Finding {
  return { ...check, nodes, peers };
}

/** Joins findings that differ only in their nodes. */
export function merged(findings: readonly Finding[]): Finding[] {
  const groups = Map.groupBy(findings, (one) => JSON.stringify({ ...one, nodes: [] }));
  return [...groups.values()].map((group) => ({
    ...(group[0] as Finding),
    nodes: group.flatMap(({ nodes }) => nodes),
  }));
}

/** Failed pairs that have one end in common. */
export interface Blame<P> {
  readonly end: 'from' | 'to';
  /** Not empty. */
  readonly pairs: readonly [P, ...P[]];
}

/**
 * Explains failed pairs by few nodes (greedy set cover): the sender or receiver with the most failures is blamed for all of
 * them, then the next. A tie goes to the receiver, because firewalls mostly filter what comes in.
 */
export function blame<P extends { readonly from: unknown; readonly to: unknown }>(
  failed: readonly P[],
): Blame<P>[] {
  const blamed: Blame<P>[] = [];
  let rest = failed;
  while (rest.length > 0) {
    const candidates = (['to', 'from'] as const).flatMap((end) =>
      [...Map.groupBy(rest, (pair) => pair[end]).values()].map((pairs) => ({
        end,
        pairs: pairs as [P, ...P[]],
      })),
    );
    const worst = candidates.reduce((a, b) => (b.pairs.length > a.pairs.length ? b : a));
    blamed.push(worst);
    rest = rest.filter((pair) => pair[worst.end] !== worst.pairs[0][worst.end]);
  }
  return blamed;
}
