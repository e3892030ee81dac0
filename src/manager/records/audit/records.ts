/** The stored form of audit records, their order, and an index of the table. */
import { Buffer } from 'node:buffer';
import type { AuditBudget, AuditEntry, AuditRecord, StoredAuditRecord } from '../../../model/audit/record.ts';
import { NEW_META } from '../../../model/meta.ts';
import type { Action, Change } from '../../state/actions.ts';
import type { DerivedState, StateView } from '../../state/view.ts';

/** The memory of a record besides its entry: its row, id, version and digest. */
const RECORD_OVERHEAD_BYTES = 400;

/** The action that adds an entry to the log. `worker` is the id of the worker that reported it. */
export function recordAction(id: string, entry: AuditEntry, worker?: string): Action {
  return { kind: 'create', table: 'audit', object: storedRecord(id, entry, worker) };
}

export function storedRecord(id: string, entry: AuditEntry, worker?: string): StoredAuditRecord {
  const place = worker === undefined ? placeOf(entry) : { budget: 'worker' as const, owner: worker };
  return { id, meta: NEW_META, ...place, packed: JSON.stringify(entry) };
}

function placeOf({
  kind,
  outcome,
  caller,
  operation,
}: AuditEntry): Pick<StoredAuditRecord, 'budget' | 'owner'> {
  if (outcome === 'unauthenticated') return { budget: 'authentication', owner: `from ${caller.from}` };
  // Docker's clients read the join tokens whenever they inspect the cluster.
  if (kind === 'reveal' && operation === 'cluster.tokens') return { budget: kind, owner: operation };
  if (caller.role === 'admin' && kind !== 'denial') return { budget: kind, owner: '' };
  return { budget: kind, owner: `${caller.via === 'cluster' ? 'own' : 'user'} ${caller.name}` };
}

export function unpack(stored: StoredAuditRecord): AuditRecord {
  return { ...(JSON.parse(stored.packed) as AuditEntry), cursor: cursorOf(stored) };
}

/** What a record counts towards the log's size. */
export function sizeOf({ packed }: StoredAuditRecord): number {
  return Buffer.byteLength(packed) + RECORD_OVERHEAD_BYTES;
}

/** A place in the order of records. */
export interface Position {
  readonly id: string;
  readonly meta: { readonly version: number };
}

export function cursorOf({ id, meta }: Position): string {
  return `${meta.version}-${id}`;
}

export function parseCursor(cursor: string): Position | null {
  const [, version, id] = /^(\d{1,15})-([0-9a-z]{0,64})$/.exec(cursor) ?? [];
  return id === undefined ? null : { id, meta: { version: Number(version) } };
}

export function compare(a: Position, b: Position): number {
  return a.meta.version - b.meta.version || Number(a.id > b.id) - Number(a.id < b.id);
}

/** The records in order, and the size of each budget. */
export class AuditIndex implements DerivedState<'audit'> {
  readonly tables = ['audit'] as const;
  readonly bytes: Record<AuditBudget, number> = {
    change: 0,
    reveal: 0,
    denial: 0,
    authentication: 0,
    worker: 0,
  };
  /** Called during the application of an entry that adds a record. */
  readonly listeners = new Set<() => void>();
  readonly #view: StateView;
  /** Null after a deletion. Records are deleted in bulk, so sorting again is cheaper than removing each. */
  #sorted: StoredAuditRecord[] | null = null;

  constructor(view: StateView) {
    this.#view = view;
    for (const record of view.all('audit')) this.bytes[record.budget] += sizeOf(record);
  }

  get records(): readonly StoredAuditRecord[] {
    this.#sorted ??= [...this.#view.all('audit')].sort(compare);
    return this.#sorted;
  }

  changed(change: Change<'audit'>): void {
    const { before, after } = change;
    if (before !== null) this.bytes[before.budget] -= sizeOf(before);
    if (after !== null) this.bytes[after.budget] += sizeOf(after);
    const last = this.#sorted?.at(-1);
    if (before === null && after !== null && (last === undefined || compare(last, after) < 0))
      this.#sorted?.push(after);
    else this.#sorted = null;
    if (after !== null) for (const listener of this.listeners) listener();
  }
}

const createIndex = (view: StateView): AuditIndex => new AuditIndex(view);

export function auditIndexOf(view: StateView): AuditIndex {
  return view.derived(createIndex);
}
