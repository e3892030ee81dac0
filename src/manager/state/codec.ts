/**
 * The encoding of batches and checkpoints: MessagePack, or JSON for most batches (exact-json.ts). Tasks are
 * delta-encoded (task-rows.ts).
 * Invariant: every encoding is self-contained, with no record structures shared in memory, so any later process can
 * read it.
 */
import { Packr, Unpackr } from 'msgpackr';
import { errorMessage } from '../../base/errors.ts';
import { BASE_FEATURE_LEVEL, parseFeatureLevel } from '../../base/feature-level.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import { isNewerDataError } from '../../base/stored-format.ts';
import { tableNames, type Task } from '../../model/objects.ts';
import { type Action, BATCH_BYTES_MAX, type Batch } from './actions.ts';
import { exactJson, readJson } from './exact-json.ts';
import { type FeatureTable, featureTable, levelOf, rejectNewerLevel } from './feature-levels.ts';
import { isOutcomeKey } from './idempotency-keys.ts';
import { payloadLength } from './payload-length.ts';
import { readTask, type SparseTask } from '../../model/shared-parts.ts';
import type { StoreContents } from './store.ts';
import { TaskRowReader, TaskRowWriter } from './task-rows.ts';

// Records write field names once per entry rather than once per object. Earlier versions wrote maps.
const packr = new Packr({ useRecords: true, useToJSON: false });
const unpackr = new Unpackr({ useRecords: true, mapsAsObjects: true, int64AsType: 'number' });

/** `level` is the cluster's feature level. A batch that fits at the base level fits at every level. */
export function encodeBatch(batch: Batch, level = BASE_FEATURE_LEVEL): Uint8Array {
  const writer = new TaskRowWriter(level);
  const actions = batch.actions.map((action) => {
    if (action.kind !== 'create' || action.table !== 'task') return action;
    const row = writer.write(action.object);
    return row === action.object ? action : row;
  });
  const entry = { ...batch, actions };
  const json = exactJson(entry, level);
  return json !== null && json.length <= BATCH_BYTES_MAX ? json : packr.pack(entry);
}

/** Decodes a log entry, or returns why it is invalid. */
export function decodeBatch(data: Uint8Array): Result<Batch> {
  try {
    const value: unknown = readJson(data) ?? unpackr.unpack(data);
    if (typeof value !== 'object' || value === null || !('actions' in value) || !Array.isArray(value.actions))
      return refuse('the entry is not a batch of actions');
    const { parts = null, ...rest } = value as {
      readonly actions: readonly unknown[];
      readonly parts?: unknown;
    };
    const actions = readActions(rest.actions, Array.isArray(parts) ? parts : null);
    if (!actions.ok) return actions;
    const batch = { ...rest, actions: actions.value };
    return isBatch(batch) ? ok(batch) : refuse('the entry is not a batch of actions');
  } catch (error) {
    return refuse(`the entry cannot be decoded: ${errorMessage(error)}`);
  }
}

/** Expands the delta-encoded tasks in a batch's actions. Earlier versions used `parts` instead of rows. */
function readActions(written: readonly unknown[], parts: readonly unknown[] | null): Result<unknown[]> {
  const reader = new TaskRowReader();
  const actions: unknown[] = [];
  for (const action of written) {
    const isRow = Array.isArray(action);
    if (!isRow && !createsTask(action)) {
      actions.push(action);
      continue;
    }
    const row = isRow ? action : action.object;
    const object = parts === null ? reader.read(row) : readTask(row as SparseTask, parts);
    if (!object.ok) return object;
    actions.push({ kind: 'create', table: 'task', object: object.value });
  }
  return ok(actions);
}

function createsTask(action: unknown): action is { readonly object: Task } {
  const { kind, table, object } = (action ?? {}) as Partial<Record<string, unknown>>;
  return kind === 'create' && table === 'task' && typeof object === 'object' && object !== null;
}

const actionKinds: ReadonlySet<unknown> = new Set<Action['kind']>([
  'create',
  'update',
  'delete',
  'patch-task',
  'report-task',
  'check',
  'raise-level',
  'switch',
]);

function isBatch(value: unknown): value is Batch {
  if (typeof value !== 'object' || value === null) return false;
  if (!('at' in value) || typeof value.at !== 'number') return false;
  if ('once' in value && value.once !== undefined && !isOutcomeKey(value.once)) return false;
  if (!('actions' in value) || !Array.isArray(value.actions)) return false;
  return value.actions.every((action: unknown) => {
    if (typeof action !== 'object' || action === null || !('kind' in action)) return false;
    return actionKinds.has(action.kind);
  });
}

/** Approximate size of a checkpoint piece: about a millisecond of encoding. */
const PIECE_BYTES = 512 * 1024;
/** Objects per encoded group, which share their record definitions. */
const GROUP_OBJECTS = 200;

export function encodeCheckpoint(contents: StoreContents): Uint8Array {
  return Buffer.concat([...checkpointPieces(contents)]);
}

/** Encodes a checkpoint lazily, in pieces, because a large state would block the event loop for seconds. */
export function* checkpointPieces(contents: StoreContents): Generator<Uint8Array, undefined> {
  let parts: Uint8Array[] = [];
  let bytes = 0;
  for (const part of checkpointParts(contents)) {
    parts.push(part);
    bytes += part.length;
    if (bytes < PIECE_BYTES) continue;
    yield Buffer.concat(parts);
    parts = [];
    bytes = 0;
  }
  yield Buffer.concat(parts);
}

/** Encodes `{ format, ...contents }` one member at a time. The format is the cluster's feature level. */
function* checkpointParts({ tables, ...others }: StoreContents): Generator<Uint8Array, undefined> {
  const level = levelOf(tables.cluster[0]);
  const members = Object.entries({ format: level, ...others });
  yield head(MAP_32, members.length + 1);
  for (const member of members) yield* member.map((part: unknown) => packr.pack(part));
  yield packr.pack('tables');
  yield head(MAP_32, Object.keys(tables).length);
  const tasks = new TaskRowWriter(level);
  for (const [table, objects] of Object.entries(tables) as [string, readonly object[]][]) {
    yield packr.pack(table);
    yield head(ARRAY_32, objects.length);
    for (const group of groupsOf(objects)) {
      const packed = packr.pack(
        table === 'task' ? (group as Task[]).map((task) => tasks.write(task)) : group,
      );
      yield packed.subarray(arrayHeadBytes(group.length));
    }
  }
}

function* groupsOf(objects: readonly object[]): Generator<readonly object[], undefined> {
  let first = 0;
  let bytes = 0;
  for (const [at, object] of objects.entries()) {
    bytes += payloadLength(object);
    if (at + 1 - first < GROUP_OBJECTS && bytes < PIECE_BYTES && at + 1 < objects.length) continue;
    yield objects.slice(first, at + 1);
    first = at + 1;
    bytes = 0;
  }
}

// MessagePack type bytes.
const ARRAY_32 = 0xdd;
const MAP_32 = 0xdf;

function head(form: number, length: number): Uint8Array {
  const bytes = Buffer.alloc(5);
  bytes.writeUInt8(form);
  bytes.writeUInt32BE(length, 1);
  return bytes;
}

/** Header size of a MessagePack array with fewer than 65,536 items. */
function arrayHeadBytes(length: number): number {
  return length < 16 ? 1 : 3;
}

/** Empty defaults for the tables that a checkpoint at `level` may lack: those of higher levels, and four added later. */
function optionalTables(level: number, features: FeatureTable): Partial<StoreContents['tables']> {
  const later = tableNames.filter((table) => features.tables[table] > level);
  return Object.fromEntries(
    ['credential', 'volume', 'attempt', 'problem', ...later].map((table) => [table, []]),
  );
}

/** Decodes a checkpoint, or returns why it is invalid. Throws FAILED_PRECONDITION for an unsupported feature level. */
export function decodeCheckpoint(data: Uint8Array, features = featureTable): Result<StoreContents> {
  try {
    const value = unpackr.unpack(data) as Partial<StoreContents> & { format?: unknown; parts?: unknown };
    const level = parseFeatureLevel(value.format);
    if (level === undefined) return refuse(`checkpoint format ${String(value.format)} is not known`);
    rejectNewerLevel(level, features.supported);
    const tables = value.tables;
    if (typeof value.index !== 'number' || tables === undefined)
      return refuse('the checkpoint has no index or tables');
    const whole = { ...optionalTables(level, features), ...tables };
    if (!tableNames.every((table) => Array.isArray(whole[table])))
      return refuse('the checkpoint lacks a table');
    const outcomes = value.outcomes ?? [];
    if (!Array.isArray(outcomes)) return refuse('the checkpoint has no list of outcomes');
    const { parts } = value;
    const reader = new TaskRowReader();
    const task: Task[] = [];
    for (const row of whole.task) {
      const read = Array.isArray(parts) ? readTask(row, parts) : reader.read(row);
      if (!read.ok) return read;
      task.push(read.value);
    }
    return ok({ index: value.index, tables: { ...whole, task }, outcomes });
  } catch (error) {
    if (isNewerDataError(error)) throw error;
    return refuse(`the checkpoint cannot be decoded: ${errorMessage(error)}`);
  }
}
