/**
 * Computes and applies differences between routing states.
 *
 * Records are compared by identity, so only changed ones are serialised. Applying a difference keeps the identity of
 * every unchanged record and table, on which the name table's incremental indexes rely.
 */
import { changedKeys, NO_ENTRIES, withChanges } from '../base/map-changes.ts';
import type { AssignedNetwork } from '../model/session/messages.ts';
import type { RoutingState } from '../worker/types.ts';

const TABLES = ['networks', 'services', 'endpoints', 'router', 'routedServices', 'certificates'] as const;

/** A record that is added or replaced; null: removed. */
type Change = readonly [table: (typeof TABLES)[number], id: string, record: unknown];

export interface RoutingDiff {
  /** Whether the changes apply to the empty state instead of the previous one. */
  readonly isComplete: boolean;
  readonly changes: readonly Change[];
}

export const NO_ROUTING: RoutingState = { networks: new Map(), services: new Map(), endpoints: new Map() };

/** The difference from `before` to `after`; `before` is null if the receiver's state is unknown. */
export function diffRouting(before: RoutingState | null, after: RoutingState): RoutingDiff {
  const changes: Change[] = [];
  for (const table of TABLES) {
    const next = after[table] ?? NO_ENTRIES;
    for (const id of changedKeys<unknown>(before?.[table] ?? NO_ENTRIES, next))
      changes.push([
        table,
        id,
        (table === 'networks' ? namedPeers(after.networks.get(id)) : next.get(id)) ?? null,
      ]);
  }
  return { isComplete: before === null, changes };
}

/** The process needs the peers of a network only for the names of their containers. */
function namedPeers(network: AssignedNetwork | undefined): AssignedNetwork | undefined {
  return network && { ...network, peers: network.peers.filter(({ containers }) => containers !== undefined) };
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
  const byTable = Map.groupBy(
    diffs.flatMap(({ changes }) => changes),
    ([table]) => table,
  );
  const copies = Array.from(byTable, ([table, changes]) => {
    const records = changes.map(([, id, record]) => [id, record] as const);
    return [table, withChanges(base[table] ?? NO_ENTRIES, records)] as const;
  });
  return { ...base, ...Object.fromEntries(copies) };
}
