/**
 * Computes and applies differences between routing states.
 *
 * Records are compared by identity, so only changed ones are serialised. Applying a difference keeps the identity of
 * every unchanged record and table, on which the name table's incremental indexes rely.
 */
import type { RoutingState } from '../worker/types.ts';

const TABLES = ['networks', 'services', 'endpoints', 'router', 'routedServices', 'certificates'] as const;

/** A record that is added or replaced; null: removed. */
type Change = readonly [table: (typeof TABLES)[number], id: string, record: unknown];

export interface RoutingDiff {
  /** Whether the changes apply to the empty state instead of the previous one. */
  readonly isComplete: boolean;
  readonly changes: readonly Change[];
}

const NO_RECORDS: ReadonlyMap<string, unknown> = new Map();

export const NO_ROUTING: RoutingState = { networks: new Map(), services: new Map(), endpoints: new Map() };

/** The difference from `before` to `after`; `before` is null if the receiver's state is unknown. */
export function diffRouting(before: RoutingState | null, after: RoutingState): RoutingDiff {
  const changes: Change[] = [];
  for (const table of TABLES) {
    const old = before?.[table] ?? NO_RECORDS;
    const next = after[table] ?? NO_RECORDS;
    if (old === next) continue;
    for (const id of old.keys()) if (!next.has(id)) changes.push([table, id, null]);
    for (const [id, record] of next) if (old.get(id) !== record) changes.push([table, id, record]);
  }
  return { isComplete: before === null, changes };
}

/** Splits a difference into at least one part of at most `size` changes, to be applied in order. */
export function splitDiff({ isComplete, changes }: RoutingDiff, size: number): RoutingDiff[] {
  return Array.from({ length: Math.max(1, Math.ceil(changes.length / size)) }, (_, index) => ({
    isComplete: isComplete && index === 0,
    changes: changes.slice(index * size, (index + 1) * size),
  }));
}

/** The state after the parts of a difference; `before` is left as it is. */
export function applyDiffs(before: RoutingState, diffs: readonly RoutingDiff[]): RoutingState {
  const base = diffs[0]?.isComplete === true ? NO_ROUTING : before;
  const copies: Partial<Record<Change[0], Map<string, unknown>>> = {};
  for (const { changes } of diffs) {
    for (const [table, id, record] of changes) {
      const copy = copies[table] ?? new Map<string, unknown>(base[table]);
      copies[table] = copy;
      if (record === null) copy.delete(id);
      else copy.set(id, record);
    }
  }
  return { ...base, ...copies } as RoutingState;
}
