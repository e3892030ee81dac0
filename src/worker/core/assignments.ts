/**
 * Builds this node's assignments from session messages.
 *
 * Invariants:
 * - A set that spans several messages is applied atomically.
 * - In a new session, nothing changes until its complete set has arrived.
 * - An incremental set must have the next sequence number.
 * - Unchanged objects keep their identity, so consumers can detect changes with `===`.
 */
import { ok, type Result, refuse } from '../../base/result.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import { changedKeys, type MapChange, NO_ENTRIES, withChanges } from '../../base/map-changes.ts';
import type { TaskId } from '../../model/ids.ts';
import { withPeers } from '../../model/network/peers.ts';
import type { Credential, Task } from '../../model/objects.ts';
import { containersOf } from '../../model/pod.ts';
import type {
  AssignedFile,
  AssignedNetwork,
  AssignmentItem,
  AssignmentKind,
  EndpointRecord,
  NetworkRecord,
  PeerRecord,
  ServiceRecord,
  AssignmentMessage,
} from '../../model/session/messages.ts';
import type { MemberRecord } from '../../model/network/policy-members.ts';
import { Inventory, INVENTORY_ITEMS_MAX } from '../../model/session/inventory.ts';
import type { LocalTask } from './local-task.ts';
import { type StoredRouting, tablesOf } from './routing-journal.ts';
import { splitPod } from './pod.ts';
import type { Needs, RoutingState } from '../types.ts';
import type { CertificateRecord, RoutedService, RouterRecord } from '../../model/routes/records.ts';

/** Assigned objects by id. */
export interface AssignmentTables {
  readonly task: ReadonlyMap<string, Task>;
  readonly prepull: ReadonlyMap<string, Task>;
  /** Derived from `networkRecord` and `peer`. */
  readonly network: ReadonlyMap<string, AssignedNetwork>;
  readonly networkRecord: ReadonlyMap<string, NetworkRecord>;
  readonly peer: ReadonlyMap<string, PeerRecord>;
  readonly service: ReadonlyMap<string, ServiceRecord>;
  readonly endpoint: ReadonlyMap<string, EndpointRecord>;
  readonly member: ReadonlyMap<string, MemberRecord>;
  readonly secret: ReadonlyMap<string, AssignedFile>;
  readonly config: ReadonlyMap<string, AssignedFile>;
  readonly credential: ReadonlyMap<string, Pick<Credential, 'auths'>>;
  readonly router: ReadonlyMap<string, RouterRecord>;
  readonly routedService: ReadonlyMap<string, RoutedService>;
  readonly certificate: ReadonlyMap<string, CertificateRecord>;
}

export interface Assignments {
  readonly tables: AssignmentTables;
  /** The last sequence number applied in this session; null before the complete set. */
  readonly sequence: number | null;
  /** The messages received so far of a set that is still incomplete, merged. */
  readonly partial: AssignmentMessage | null;
}

/** What one set changed. */
export interface AssignmentChange {
  readonly complete: boolean;
  readonly putTasks: readonly Task[];
  readonly removedTasks: readonly TaskId[];
  readonly kinds: ReadonlySet<AssignmentKind>;
  /** Stopping tasks of this node to which no node routes new connections any more. */
  readonly unrouted: readonly TaskId[];
}

/** Maximum number of objects in one set. */
export const ASSIGNMENT_ITEMS_MAX = 500_000;

/** The kinds of which the routing state consists. */
export const ROUTING_KINDS: readonly AssignmentKind[] = [
  'network',
  'service',
  'endpoint',
  'member',
  'router',
  'routedService',
  'certificate',
];
const ALL_KINDS: readonly AssignmentKind[] = [
  ...ROUTING_KINDS,
  'task',
  'prepull',
  'peer',
  'secret',
  'config',
  'credential',
];

export function noAssignments(): Assignments {
  return { tables: emptyTables(), sequence: null, partial: null };
}

function emptyTables(): AssignmentTables {
  return {
    task: new Map(),
    prepull: new Map(),
    network: new Map(),
    networkRecord: new Map(),
    peer: new Map(),
    service: new Map(),
    endpoint: new Map(),
    member: new Map(),
    secret: new Map(),
    config: new Map(),
    credential: new Map(),
    router: new Map(),
    routedService: new Map(),
    certificate: new Map(),
  };
}

export function restoredAssignments(stored: StoredRouting): Assignments {
  const { networks: network, services: service, endpoints: endpoint, members: member } = tablesOf(stored);
  const none = noAssignments();
  return { ...none, tables: { ...none.tables, network, service, endpoint, member } };
}

/**
 * What this node claims to have in a session request; null for nothing. Its tasks have their statuses here, so the leader
 * sends exactly those again of which it has missed or lost a report.
 */
export function inventoryOf(
  tables: AssignmentTables,
  local: ReadonlyMap<string, Pick<LocalTask, 'status'>>,
): Inventory | null {
  const items = ALL_KINDS.flatMap((kind) =>
    Array.from(
      tables[kind === 'network' ? 'networkRecord' : kind] as ReadonlyMap<string, object>,
      ([id, value]) => {
        const status = kind === 'task' ? local.get(id)?.status : undefined;
        return { kind, id, value: status === undefined ? value : { ...value, status } } as AssignmentItem;
      },
    ),
  );
  return items.length === 0 || items.length > INVENTORY_ITEMS_MAX ? null : new Inventory(items);
}

/** Resets the sequence for a new session, and keeps the objects. */
export function beginSession(assignments: Assignments): Assignments {
  return { tables: assignments.tables, sequence: null, partial: null };
}

/** Applies one message. `change` is null until the last message of a set. */
export function receive(
  assignments: Assignments,
  message: AssignmentMessage,
  ownNode: string,
): Result<{ readonly assignments: Assignments; readonly change: AssignmentChange | null }> {
  const { partial, sequence } = assignments;
  const whole = partial === null ? message : joined(partial, message);
  if (whole === null) return refuse('a new set of assignments began before the previous one ended');
  if (whole.type === 'incremental' && (sequence === null || whole.sequence !== sequence + 1)) {
    return refuse(`assignments ${whole.sequence} do not follow ${sequence ?? 'a complete set'}`);
  }
  if (whole.put.length + whole.remove.length > ASSIGNMENT_ITEMS_MAX) {
    return refuse(`a set of more than ${ASSIGNMENT_ITEMS_MAX} assignments`);
  }
  if (message.more) return ok({ assignments: { ...assignments, partial: whole }, change: null });
  return ok(applied(assignments, whole, ownNode));
}

function joined(first: AssignmentMessage, next: AssignmentMessage): AssignmentMessage | null {
  if (first.sequence !== next.sequence || first.type !== next.type) return null;
  return { ...next, put: [...first.put, ...next.put], remove: [...first.remove, ...next.remove] };
}

function applied(
  assignments: Assignments,
  set: AssignmentMessage,
  ownNode: string,
): { assignments: Assignments; change: AssignmentChange } {
  const complete = set.type === 'complete';
  const base = assignments.tables;
  const kinds = new Set<AssignmentKind>(complete ? ALL_KINDS : []);
  for (const { kind } of set.put) kinds.add(kind);
  for (const { kind } of set.remove) kinds.add(kind);
  const networkRecord = changed(base.networkRecord, 'network', set, kinds);
  const peer = changed(base.peer, 'peer', set, kinds);
  const network = networksOf({ networkRecord, peer }, ownNode, base, complete);
  if (network !== base.network) kinds.add('network');
  const tables: AssignmentTables = {
    task: changed(base.task, 'task', set, kinds),
    prepull: changed(base.prepull, 'prepull', set, kinds),
    network,
    networkRecord,
    peer,
    service: changed(base.service, 'service', set, kinds),
    endpoint: changed(base.endpoint, 'endpoint', set, kinds),
    member: changed(base.member, 'member', set, kinds),
    secret: changed(base.secret, 'secret', set, kinds),
    config: changed(base.config, 'config', set, kinds),
    credential: changed(base.credential, 'credential', set, kinds),
    router: changed(base.router, 'router', set, kinds),
    routedService: changed(base.routedService, 'routedService', set, kinds),
    certificate: changed(base.certificate, 'certificate', set, kinds),
  };
  const putTasks = set.put.flatMap((item) => (item.kind === 'task' ? [item.value] : []));
  const removedTasks = set.remove.flatMap((item) => (item.kind === 'task' ? [item.id as TaskId] : []));
  return {
    assignments: { tables, sequence: set.sequence, partial: null },
    change: { complete, putTasks, removedTasks, kinds, unrouted: set.unrouted ?? [] },
  };
}

function changed<Value>(
  table: ReadonlyMap<string, Value>,
  kind: AssignmentKind,
  set: AssignmentMessage,
  kinds: ReadonlySet<AssignmentKind>,
): ReadonlyMap<string, Value> {
  if (!kinds.has(kind)) return table;
  const changes: [string, Value | null][] = [];
  for (const item of set.remove) if (item.kind === kind) changes.push([item.id, null]);
  for (const item of set.put) {
    if (item.kind !== kind) continue;
    const known = table.get(item.id);
    // The cast is safe: an item's kind determines the type of its value.
    changes.push([
      item.id,
      known !== undefined && deepEqual(known, item.value) ? known : (item.value as Value),
    ]);
  }
  return withChanges(set.type === 'complete' ? NO_ENTRIES : table, changes);
}

/** Joins the changed networks with their peers. Returns the table of `before` if none has changed. */
function networksOf(
  { networkRecord, peer }: Pick<AssignmentTables, 'networkRecord' | 'peer'>,
  ownNode: string,
  before: AssignmentTables,
  isComplete: boolean,
): ReadonlyMap<string, AssignedNetwork> {
  // The networks that were read from the disk have no records to compare with.
  const ids = new Set([
    ...(isComplete ? before.network.keys() : []),
    ...changedKeys(before.networkRecord, networkRecord),
  ]);
  for (const id of changedKeys(before.peer, peer)) {
    for (const record of [before.peer.get(id), peer.get(id)])
      for (const { networkId } of record?.attachments ?? []) ids.add(networkId);
  }
  const changes = [...ids].flatMap((id): MapChange<AssignedNetwork>[] => {
    const record = networkRecord.get(id);
    if (record === undefined) return before.network.has(id) ? [[id, null]] : [];
    const { peers } = record;
    const next = peers === undefined ? withPeers(record, peer.values(), ownNode) : { ...record, peers };
    return deepEqual(before.network.get(id), next) ? [] : [[id, next]];
  });
  return changes.length === 0 ? before.network : withChanges(before.network, changes);
}

export function routingOf(tables: AssignmentTables): RoutingState {
  return {
    networks: tables.network,
    services: tables.service,
    endpoints: tables.endpoint,
    members: tables.member,
    router: tables.router,
    routedServices: tables.routedService,
    certificates: tables.certificate,
  };
}

/**
 * What garbage collection must keep: for this node's tasks, and for those that services or rollbacks may start here.
 */
export function needsOf({ task, prepull, service }: AssignmentTables): Needs {
  const images = new Set<string>();
  for (const { images: named = [] } of service.values()) for (const image of named) images.add(image);
  const tasks = [...task.values(), ...prepull.values()];
  for (const { spec } of tasks) for (const { image } of containersOf(spec)) images.add(image);
  // A runtime learns of a pod only when it is created, which is after the downloads of its containers.
  const ids = tasks.flatMap((one) => splitPod(one).map((member) => member.task.id));
  return { images, services: new Set(service.keys()), tasks: new Set(ids) };
}
