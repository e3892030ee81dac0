/**
 * Offline inspection of a snapshot file or a data directory's Raft log.
 * Invariant: reports contain only names, kinds and sizes, never a key, a token, or the content of a secret or config.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { invalidArgument, SwarmdError } from '../../base/errors.ts';
import type { Action } from '../../manager/state/actions.ts';
import { decodeBatch, decodeCheckpoint } from '../../manager/state/codec.ts';
import { type TableName, tableNames, type Tables } from '../../model/objects.ts';
import { type InspectedEntry, inspectLog, type LogInspection } from '../../raft/storage/log-inspection.ts';
import { readIdentity } from '../identity/identity.ts';
import { lockDataDir } from '../data-dir/lock.ts';
import { rejectNewerData } from '../data-dir/newer-data.ts';
import { readSnapshotFile, type SnapshotHeader } from './snapshot-file.ts';

/** The output of `snapshot inspect`. */
export interface SnapshotReport extends Omit<SnapshotHeader, 'format'> {
  readonly stateBytes: number;
  readonly checksum: string;
  readonly checksumOk: boolean;
  /** Objects per table; null if the state cannot be read. */
  readonly counts: Readonly<Record<TableName, number>> | null;
}

/** Throws NOT_FOUND, PERMISSION_DENIED, or CORRUPT if the file is not a snapshot. Damage is only reported. */
export async function inspectSnapshot(path: string): Promise<SnapshotReport> {
  const { header, state, checksumOk, checksum } = await readSnapshotFile(path);
  const { format: _format, ...fields } = header;
  const contents = checksumOk ? decodeCheckpoint(state) : null;
  const counts =
    contents?.ok === true
      ? (Object.fromEntries(
          tableNames.map((table) => [table, contents.value.tables[table].length]),
        ) as Record<TableName, number>)
      : null;
  return { ...fields, stateBytes: state.length, checksum, checksumOk, counts };
}

/** One listed log entry. */
export interface EntryLine {
  readonly index: number;
  readonly term: number;
  readonly kind: InspectedEntry['kind'];
  readonly bytes: number;
  readonly crcOk: boolean;
  readonly what: string;
}

/** The output of `log inspect`. */
export interface LogReport extends LogInspection {
  readonly dataDir: string;
  readonly nodeId: string | null;
  readonly clusterId: string | null;
  /** Entries by the kind of their first action; config changes and empty ones are under {@link counts}. */
  readonly actions: Readonly<Record<string, number>>;
  readonly entries: readonly EntryLine[];
}

/** The longest range of entries that can be listed. */
export const LOG_LINES_MAX = 10_000;

/**
 * Reads the log of a stopped manager. Throws LOCKED while its daemon runs, and NOT_FOUND if there is no log.
 * @param range the entries to list, inclusive.
 */
export async function inspectDataDir(
  dataDir: string,
  range: { readonly from: number; readonly to: number } | null,
): Promise<LogReport> {
  if (range !== null && range.to - range.from >= LOG_LINES_MAX) {
    throw invalidArgument(`at most ${LOG_LINES_MAX} entries are listed at once; give a shorter range`);
  }
  const directory = join(dataDir, 'raft');
  const exists = await stat(directory).then(
    (found) => found.isDirectory(),
    () => false,
  );
  if (!exists) {
    throw new SwarmdError(
      'NOT_FOUND',
      `there is no raft log in ${dataDir}; give the directory of a manager with --data-dir`,
    );
  }
  const lock = await lockDataDir(dataDir);
  try {
    await rejectNewerData(dataDir);
    const identity = (await readIdentity(dataDir).catch(() => null))?.identity;
    const actions: Record<string, number> = {};
    const entries: EntryLine[] = [];
    const log = await inspectLog(directory, (entry) => {
      const isListed = range !== null && entry.index >= range.from && entry.index <= range.to;
      const description = describeEntry(entry);
      if (description.first !== null) actions[description.first] = (actions[description.first] ?? 0) + 1;
      if (!isListed) return;
      const { index, term, kind, bytes, crcOk } = entry;
      entries.push({ index, term, kind, bytes, crcOk, what: description.what });
    });
    return {
      ...log,
      dataDir,
      nodeId: identity?.nodeId ?? null,
      clusterId: identity?.clusterId ?? null,
      actions,
      entries,
    };
  } finally {
    await lock.release();
  }
}

/** Actions shown per entry. */
const ACTIONS_SHOWN = 5;

function describeEntry(entry: InspectedEntry): { readonly what: string; readonly first: string | null } {
  if (entry.kind === 'damaged') return { what: 'fails its checksum', first: null };
  if (entry.kind === 'empty') return { what: 'a new leader began its term', first: null };
  if (entry.kind === 'sealed')
    return { what: 'encrypted: the managers of this cluster are locked', first: null };
  if (entry.kind === 'config') return { what: describeChange(entry), first: null };
  const batch = decodeBatch(entry.data ?? new Uint8Array());
  if (!batch.ok) return { what: `not readable: ${batch.reason}`, first: 'unreadable' };
  const { at, actions } = batch.value;
  const shown = actions.slice(0, ACTIONS_SHOWN).map(describeAction);
  const more = actions.length > ACTIONS_SHOWN ? [`and ${actions.length - ACTIONS_SHOWN} more`] : [];
  const [first] = actions;
  return {
    what: `${new Date(at).toISOString()} ${[...shown, ...more].join('; ')}`,
    first: first === undefined ? 'nothing' : 'table' in first ? `${first.kind} ${first.table}` : first.kind,
  };
}

function describeChange({ change }: InspectedEntry): string {
  if (change === null) return 'unreadable membership change';
  if (change.steps.length === 0) return 'the joint configuration is left';
  const steps = change.steps.map(({ kind, id }) => {
    const contact = change.contacts.find((one) => one.id === id);
    return contact === undefined ? `${kind} ${id}` : `${kind} ${id} (${contact.address})`;
  });
  const expelled = change.contacts.filter((contact) => contact.expelled === true).map(({ id }) => id);
  return [...steps, ...(expelled.length === 0 ? [] : [`expelled: ${expelled.join(', ')}`])].join('; ');
}

function describeAction(action: Action): string {
  switch (action.kind) {
    case 'create':
    case 'update':
      return `${action.kind} ${action.table} ${nameOf(action.table, action.object)}`;
    case 'delete':
      return `delete ${action.table} ${action.id}`;
    case 'patch-task':
      return `patch-task ${action.id} ${Object.keys(action.patch).join(',')}`;
    case 'report-task':
      return `report-task ${action.id} ${action.status.state}`;
    case 'check':
      return `check part ${action.slice} of the state`;
    case 'switch':
      return `switch ${action.chunks.length} staged chunks`;
    case 'raise-level':
      return `raise the feature level to ${action.level}`;
  }
}

function nameOf<T extends TableName>(table: T, object: Tables[T]): string {
  switch (table) {
    case 'node':
      return `${object.id} (${(object as Tables['node']).description.hostname})`;
    case 'task': {
      const task = object as Tables['task'];
      return `${object.id} (${task.serviceAnnotations.name}.${task.slot})`;
    }
    case 'service':
    case 'network':
    case 'secret':
    case 'config':
      return (object as Tables['service' | 'network' | 'secret' | 'config']).spec.name;
    default:
      return object.id;
  }
}
