/** The API method `audit.list`. Any manager serves it from its own replica. */
import { earliestMs, timesOf } from '../../../base/steady-time.ts';
import { binarySearch } from '../../../base/order.ts';
import { invalidArgument, type SwarmdError } from '../../../base/errors.ts';
import { type Caller, includesRole, isInScope } from '../../../model/access/caller.ts';
import {
  AUDIT_PAGE_MAX,
  AUDIT_WAIT_MS_MAX,
  type AuditFilter,
  type AuditPage,
  type AuditQuery,
} from '../../../model/audit/api.ts';
import {
  type AuditObject,
  type AuditRecord,
  auditKinds,
  type StoredAuditRecord,
} from '../../../model/audit/record.ts';
import type { TableName } from '../../../model/objects.ts';
import { tenureTest } from '../../state/tenures.ts';
import type { ApiContext } from '../../calls/context.ts';
import type { StateView } from '../../state/view.ts';
import { auditIndexOf, compare, cursorOf, parseCursor, type Position, unpack } from './records.ts';
import { expiryEnd, retentionOf } from './retention.ts';
import { tableRules } from './tables.ts';

/** Characters of records that one call examines. It bounds the time for which the event loop is held. */
const SCAN_LENGTH_MAX = 1_000_000;
const START: Position = { id: '', meta: { version: 0 } };

export async function listAudit(
  context: ApiContext,
  query: AuditQuery,
  signal: AbortSignal,
): Promise<AuditPage> {
  const { view } = context;
  const after = validated(query);
  const { waitMs = 0, newestFirst = false } = query;
  const isAtEnd = compare(auditIndexOf(view).records.at(-1) ?? START, after ?? START) <= 0;
  if (isAtEnd && waitMs > 0 && !newestFirst) await nextRecord(view, waitMs, signal);
  return pageOf(context, query, after);
}

/** Returns the position of `after`. */
function validated({ after, kind, limit = 1, waitMs = 0 }: AuditQuery): Position | null {
  const invalid = (parameter: string, rule: string): SwarmdError =>
    invalidArgument(`parameter ${parameter} of audit.list must be ${rule}`);
  if (kind !== undefined && !auditKinds.includes(kind))
    throw invalid('kind', `one of ${auditKinds.join(', ')}`);
  if (!Number.isInteger(limit) || limit < 1 || limit > AUDIT_PAGE_MAX)
    throw invalid('limit', `a whole number from 1 to ${AUDIT_PAGE_MAX}`);
  if (!Number.isInteger(waitMs) || waitMs < 0 || waitMs > AUDIT_WAIT_MS_MAX)
    throw invalid('waitMs', `a whole number from 0 to ${AUDIT_WAIT_MS_MAX}`);
  const position = after === undefined ? null : parseCursor(after);
  if (after !== undefined && position === null) throw invalid('after', 'the cursor of a page or a record');
  return position;
}

function nextRecord(view: StateView, waitMs: number, signal: AbortSignal): Promise<void> {
  const { listeners } = auditIndexOf(view);
  const timeout = AbortSignal.timeout(waitMs);
  return new Promise((resolve) => {
    const done = (): void => {
      listeners.delete(done);
      for (const one of [signal, timeout]) one.removeEventListener('abort', done);
      resolve();
    };
    listeners.add(done);
    for (const one of [signal, timeout]) one.addEventListener('abort', done);
    if (signal.aborted) done();
  });
}

function pageOf(context: ApiContext, query: AuditQuery, after: Position | null): AuditPage {
  const { view, caller } = context;
  const { limit = AUDIT_PAGE_MAX, newestFirst = false } = query;
  const all = auditIndexOf(view).records;
  const passedMs = earliestMs(timesOf(context));
  const expiredMs = passedMs - retentionOf(view).maxAgeMs;
  const expiredEnd = expiryEnd(view, passedMs);
  const hadStack = tenureTest(view, caller);
  const step = newestFirst ? -1 : 1;
  let at = newestFirst
    ? binarySearch(all, (one) => after !== null && compare(one, after) >= 0) - 1
    : binarySearch(all, (one) => compare(one, after ?? START) > 0);
  const records: AuditRecord[] = [];
  let last = after ?? START;
  for (let scanned = 0; records.length < limit && scanned < SCAN_LENGTH_MAX; at += step) {
    const stored = all[at];
    if (stored === undefined) break;
    last = stored;
    if (at < expiredEnd && stored.meta.createdAt < expiredMs) continue;
    scanned += stored.packed.length;
    const record = unpack(stored);
    const isReadable = mayRead(caller, record) && hadStack(record.stack, stored.meta.createdAt);
    if (isReadable && matches(record, query)) records.push(record);
  }
  return { records, cursor: cursorOf(last), more: all[at] !== undefined, end: cursorOf(all.at(-1) ?? START) };
}

export function mayReadStored(caller: Caller, stored: StoredAuditRecord): boolean {
  return caller.role === 'admin' || mayRead(caller, unpack(stored));
}

/** Other roles than admin read what was done to the objects that they manage, and no denials. */
function mayRead(caller: Caller, { kind, stack, objects }: AuditRecord): boolean {
  if (caller.role === 'admin') return true;
  const isManaged = (object: AuditObject): boolean => {
    const table = object.kind === 'task' ? 'service' : (object.kind as TableName);
    return includesRole(caller.role, tableRules[table]?.reader ?? 'admin');
  };
  return kind !== 'denial' && objects.length > 0 && isInScope(caller, stack) && objects.every(isManaged);
}

function matches(record: AuditRecord, { sinceMs, untilMs, user, stack, kind, object }: AuditFilter): boolean {
  return (
    record.at >= (sinceMs ?? -Infinity) &&
    (record.firstAt ?? record.at) <= (untilMs ?? Infinity) &&
    (user === undefined || record.caller.name === user) &&
    (stack === undefined || record.stack === stack) &&
    (kind === undefined || record.kind === kind) &&
    (object === undefined || record.objects.some((one) => isNamed(one, object)))
  );
}

/** The shortest prefix of an id that is not likely to be a name by chance. */
const ID_PREFIX_MIN = 6;

function isNamed({ kind, id, name }: AuditObject, filter: string): boolean {
  const ref = filter.startsWith(`${kind}/`) ? filter.slice(kind.length + 1) : filter;
  return name === ref || id === ref || (ref.length >= ID_PREFIX_MIN && id.startsWith(ref));
}
