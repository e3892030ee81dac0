/**
 * The stored form of the routing state: a snapshot, and a journal with one line for each later difference.
 *
 * Invariants:
 * - A line names its snapshot, and applies to no other. An older version replaces the snapshot and leaves the journal.
 * - A line applies whole or not at all, and none applies after one that is damaged.
 */
import { isObject } from '../../base/is-object.ts';
import { changedKeys, NO_ENTRIES, withChanges } from '../../base/map-changes.ts';
import type { MemberRecord } from '../../model/network/policy-members.ts';
import type { AssignedNetwork, EndpointRecord, ServiceRecord } from '../../model/session/messages.ts';
import type { RoutingState } from '../types.ts';

/** Routes and certificates are omitted: they hold keys and password hashes. */
const TABLES = ['networks', 'services', 'endpoints', 'members'] as const;

export interface StoredRouting {
  readonly networks: readonly AssignedNetwork[];
  readonly services: readonly ServiceRecord[];
  readonly endpoints: readonly EndpointRecord[];
  readonly members?: readonly MemberRecord[];
}

/** Null removes the record. */
type Change = readonly [table: (typeof TABLES)[number], id: string, record: object | null];

export function snapshotOf({
  networks,
  services,
  endpoints,
  members = NO_ENTRIES,
}: RoutingState): StoredRouting {
  return {
    networks: [...networks.values()],
    services: [...services.values()],
    endpoints: [...endpoints.values()],
    ...(members.size > 0 && { members: [...members.values()] }),
  };
}

export function tablesOf(stored: StoredRouting): Required<Pick<RoutingState, (typeof TABLES)[number]>> {
  const table = <Value>(
    records: readonly Value[],
    idOf: (record: Value) => string,
  ): ReadonlyMap<string, Value> =>
    withChanges<Value>(
      NO_ENTRIES,
      records.map((record) => [idOf(record), record]),
    );
  return {
    networks: table(stored.networks, ({ id }) => id),
    services: table(stored.services, ({ id }) => id),
    endpoints: table(stored.endpoints, ({ taskId }) => taskId),
    members: table(stored.members ?? [], ({ taskId }) => taskId),
  };
}

/** The line that leads from `before` to `after`; '' if they store the same. */
export function journalLine(snapshot: string, before: RoutingState, after: RoutingState): string {
  const changes = TABLES.flatMap((table) => {
    const records = after[table] ?? NO_ENTRIES;
    return Array.from(
      changedKeys<object>(before[table] ?? NO_ENTRIES, records),
      (id): Change => [table, id, records.get(id) ?? null],
    );
  });
  return changes.length === 0 ? '' : `${JSON.stringify({ snapshot, changes })}\n`;
}

/** `stored`, whose id is `snapshot`, after the lines of `journal`. */
export function replayed(stored: StoredRouting, snapshot: unknown, journal: string): StoredRouting {
  const changes: Change[] = [];
  for (const line of journal.split('\n')) {
    const entry = parseLine(line);
    if (entry === null || entry.snapshot !== snapshot) break;
    for (const change of entry.changes) changes.push(change);
  }
  const tables = tablesOf(stored);
  const changed = TABLES.map((name) => {
    const own = changes.flatMap(([table, id, record]) => (table === name ? [[id, record] as const] : []));
    return [name, withChanges<object>(tables[name], own)];
  });
  return changes.length === 0 ? stored : snapshotOf(Object.fromEntries(changed) as RoutingState);
}

function parseLine(line: string): { readonly snapshot: string; readonly changes: readonly Change[] } | null {
  try {
    const { snapshot, changes } = JSON.parse(line) as Record<string, unknown>;
    return typeof snapshot === 'string' && Array.isArray(changes) && changes.every(isChange)
      ? { snapshot, changes }
      : null;
  } catch {
    return null;
  }
}

function isChange(value: unknown): value is Change {
  return Array.isArray(value) && typeof value[1] === 'string' && (value[2] === null || isObject(value[2]));
}
