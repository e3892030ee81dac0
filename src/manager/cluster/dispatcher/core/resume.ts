/**
 * Compares what a node claims to have with its complete set (ADR 126).
 * Invariant: the claimed items without `dropped`, and `put`, are together exactly the complete set.
 */
import { added, ALL_BUCKETS, bucketOf, type Inventory } from '../../../../model/session/inventory.ts';
import type { AssignmentItem, InventoryClaim } from '../../../../model/session/messages.ts';

/** A set of items: those of the disjoint `parts`, without those of `except`, which are among them. */
export interface ComposedSet {
  readonly parts: readonly Inventory[];
  readonly except: Inventory;
}

/** What takes a node from its claim to its complete set. */
export interface Resumption {
  readonly put: readonly AssignmentItem[];
  /** Digests of claimed items. */
  readonly dropped: readonly number[];
}

/** `unlisted` are the buckets that differ, and whose digests the claim lacks. */
export type Comparison = Resumption | { readonly unlisted: readonly number[] };

export function compare({ sums, digests }: InventoryClaim, { parts, except }: ComposedSet): Comparison {
  const differing = ALL_BUCKETS.filter(
    (bucket) =>
      parts.reduce((sum, part) => added(sum, part.sums[bucket] ?? 0), 0) !==
      added(sums[bucket] ?? 0, except.sums[bucket] ?? 0),
  );
  const listed = Map.groupBy(digests, bucketOf);
  const unlisted = differing.filter((bucket) => (listed.get(bucket) ?? []).reduce(added, 0) !== sums[bucket]);
  if (unlisted.length > 0) return { unlisted };
  const changes = differing.map((bucket) => {
    const [held, hidden] = [new Set(listed.get(bucket)), new Set(except.digestsIn(bucket))];
    const needed = new Set(parts.flatMap((part) => part.digestsIn(bucket))).difference(hidden);
    const unsent = held.union(hidden);
    return {
      put: parts.flatMap((part) => part.itemsIn(bucket, unsent)),
      dropped: [...held.difference(needed)],
    };
  });
  return { put: changes.flatMap(({ put }) => put), dropped: changes.flatMap(({ dropped }) => dropped) };
}
