/**
 * The payloads of frames: compressed JSON or MessagePack, as the cluster's feature level allows (`level`). A change is
 * stored as the members that differ from the object before.
 * Invariant: a payload needs nothing but the state before it, so any manager's segment can be read by any other.
 */
import { constants, crc32, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { Packr } from 'msgpackr';
import { deepEqual } from '../../../base/deep-equal.ts';
import { supports } from '../../../base/feature-level.ts';
import type { HistoryEvent } from '../../../model/history/event.ts';
import { type Task, tableNames } from '../../../model/objects.ts';
import { exactJson, readJson } from '../../state/exact-json.ts';
import type { StoreContents } from '../../state/store.ts';
import { type TaskRow, TaskRowReader, TaskRowWriter } from '../../state/task-rows.ts';
import { subjectsOf } from './event-log.ts';
import { type EventRow, fromRows, toRows } from './event-rows.ts';
import {
  type RecordedChange,
  type RecordedObject,
  type RecordedTable,
  recordedPart,
} from './recorded-tables.ts';

/** What one log entry did. */
export interface EntryRecord {
  readonly index: number;
  /** The entry's timestamp, raised to that of the entry before. */
  readonly atMs: number;
  readonly changes: readonly RecordedChange[];
  readonly events: readonly HistoryEvent[];
}

export interface Payload {
  readonly bytes: Uint8Array;
  /** The size before compression, by which the cost of decoding is estimated. */
  readonly weight: number;
}

type Members = Record<string, unknown>;

/** A creation, a deletion, or an update with the members that changed and the names of those that went. */
type Difference =
  | readonly [table: RecordedTable, object: object]
  | readonly [table: RecordedTable, id: string]
  | readonly [table: RecordedTable, id: string, changed: Members, ...removed: string[]];

type StoredEntry = readonly [index: number, atMs: number, differences: readonly Difference[]];

const packr = new Packr({ useRecords: true, mapsAsObjects: true, int64AsType: 'number', useToJSON: false });

/** On these payloads, Zstandard at this level takes half the time of the fastest deflate, and is smaller. */
const COMPRESSION = { params: { [constants.ZSTD_c_compressionLevel]: 1 } };

function pack(value: object, level: number): Payload {
  const plain = exactJson(value, level) ?? packr.pack(value);
  return { bytes: zstdCompressSync(plain, COMPRESSION), weight: plain.length };
}

function unpack(bytes: Uint8Array): unknown {
  const plain = zstdDecompressSync(bytes);
  return readJson(plain) ?? packr.unpack(plain);
}

function creation(table: RecordedTable, object: RecordedObject, tasks: TaskRowWriter): Difference {
  return [table, table === 'task' ? tasks.write(object as Task) : recordedPart(table, object)];
}

function differenceOf({ table, id, before, after }: RecordedChange, tasks: TaskRowWriter): Difference {
  if (after === null) return [table, id];
  if (before === null) return creation(table, after, tasks);
  const old = recordedPart(table, before) as unknown as Members;
  const next = recordedPart(table, after) as unknown as Members;
  const changed: Members = {};
  const removed: string[] = [];
  for (const name in next) {
    const value = next[name];
    if (value !== undefined && !deepEqual(old[name], value)) changed[name] = value;
  }
  for (const name in old) if (next[name] === undefined && old[name] !== undefined) removed.push(name);
  return [table, id, changed, ...removed];
}

/** A piece of a keyframe. */
export function encodeObjects(
  table: RecordedTable,
  objects: readonly RecordedObject[],
  level: number,
): Payload {
  const tasks = new TaskRowWriter(level);
  return pack(
    [[0, 0, objects.map((object) => creation(table, object, tasks))]] satisfies StoredEntry[],
    level,
  );
}

export function encodeChanges(records: readonly EntryRecord[], level: number): Payload {
  const tasks = new TaskRowWriter(level);
  return pack(
    records.map(
      ({ index, atMs, changes }): StoredEntry => [
        index,
        atMs,
        changes.map((one) => differenceOf(one, tasks)),
      ],
    ),
    level,
  );
}

/** Rebuilds a state from the pieces of a keyframe and the changes after it. */
export class Replay {
  readonly #tables = new Map<string, Map<string, Members>>();
  #index = 0;

  /** Applies the entries of a payload up to a time. Throws if they do not fit the state. */
  apply(payload: Uint8Array, untilMs: number): void {
    const tasks = new TaskRowReader();
    for (const [index, atMs, differences] of unpack(payload) as StoredEntry[]) {
      if (atMs > untilMs) return;
      this.#index = index;
      for (const difference of differences) this.#change(difference, tasks);
    }
  }

  #change([table, subject, changed, ...removed]: Difference, tasks: TaskRowReader): void {
    const objects = this.#tables.getOrInsertComputed(table, () => new Map());
    if (typeof subject !== 'string') {
      const read = table === 'task' ? tasks.read(subject as TaskRow) : { ok: true as const, value: subject };
      if (!read.ok) throw new Error(read.reason);
      // A copy, because updates write to it and later tasks build on the original.
      const object = { ...read.value } as Members;
      objects.set(object['id'] as string, object);
      return;
    }
    const object = objects.get(subject);
    if (object === undefined)
      throw new Error(`entry ${this.#index} changes ${table} ${subject}, which is missing`);
    if (changed === undefined) objects.delete(subject);
    Object.assign(object, changed);
    for (const name of removed) delete object[name];
  }

  /** The state so far. Tables that are not recorded are empty. */
  contents(): StoreContents {
    const tables = tableNames.map((table) => [table, [...(this.#tables.get(table)?.values() ?? [])]]);
    return { index: this.#index, tables: Object.fromEntries(tables) as StoreContents['tables'] };
  }
}

/** The number of subjects, a hash of each, and the compressed events. */
export function encodeEvents(events: readonly HistoryEvent[], level: number): Uint8Array {
  const distinct = new Set<string>();
  for (const event of events) for (const subject of subjectsOf(event)) distinct.add(subject);
  const subjects = [...distinct];
  const hashes = Buffer.alloc(4 + 4 * subjects.length);
  hashes.writeUInt32BE(subjects.length);
  for (const [at, subject] of subjects.entries()) hashes.writeUInt32BE(crc32(subject), 4 + 4 * at);
  return Buffer.concat([
    hashes,
    pack(supports(level, 'packedRecords') ? toRows(events) : events, level).bytes,
  ]);
}

/** The events of a payload; none, without decoding them, if none can be about one of `subjects`. */
export function decodeEvents(payload: Uint8Array, subjects?: readonly string[]): HistoryEvent[] {
  const view = new DataView(payload.buffer, payload.byteOffset, payload.length);
  const end = 4 + 4 * view.getUint32(0);
  const wanted = new Set(subjects?.map((subject) => crc32(subject)));
  let isWanted = subjects === undefined;
  for (let at = 4; at < end && !isWanted; at += 4) isWanted = wanted.has(view.getUint32(at));
  return isWanted ? fromRows(unpack(payload.subarray(end)) as EventRow[]) : [];
}
