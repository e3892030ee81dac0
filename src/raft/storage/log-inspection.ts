/**
 * Offline inspection of a raft log: its content and its integrity.
 *
 * Unlike a member's startup, it reports damage and continues. It changes no record, although opening LevelDB may replay
 * its journal.
 */
import { configChangeOf, decodeConfigChange } from '../core/config-codec.ts';
import type { ConfigChange } from '../core/membership.ts';
import type { Entry, HardState } from '../core/types.ts';
import { committedMembers } from '../force-new-cluster.ts';
import { entriesFrom, entryIndexOf, HARD_STATE_KEY, META_KEY, SNAPSHOT_KEY } from './keys.ts';
import { type LogRecords, openRecords } from './level-database.ts';
import { type PeerAddress, parsePeerAddresses } from '../members.ts';
import { lossSince, readWatermark } from './write-watermark.ts';
import {
  decodeEntry,
  decodeHardState,
  decodeMeta,
  decodeSnapshotRecord,
  type SnapshotRecord,
  termProblem,
  type WatermarkRecord,
} from './records.ts';
import { SnapshotFiles } from '../snapshot/files.ts';
import { requireReadableFormat } from './storage-error.ts';
import type { RaftMember } from '../types.ts';

export interface InspectedEntry {
  readonly index: number;
  /** False if the entry fails its checksum, in which case its content is unknown. */
  readonly crcOk: boolean;
  readonly term: number;
  /** `sealed` means that the payload is encrypted. */
  readonly kind: 'normal' | 'config' | 'empty' | 'sealed' | 'damaged';
  readonly bytes: number;
  /** The payload of a `normal` entry. */
  readonly data: Uint8Array | null;
  /** The content of a `config` entry. */
  readonly change: {
    readonly steps: ConfigChange['steps'];
    readonly contacts: readonly PeerAddress[];
  } | null;
}

/** A summary of a log. */
export interface LogInspection {
  /** Null when the log has no readable owner. */
  readonly memberId: number | null;
  readonly hardState: HardState | null;
  /** The members as of the last entry known to be committed. */
  readonly members: readonly RaftMember[];
  readonly expelled: readonly number[];
  readonly snapshot: {
    readonly index: number;
    readonly term: number;
    readonly bytes: number;
    readonly chunks: number;
  } | null;
  /** The range of stored entries; both 0 if there are none. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly counts: Readonly<Record<InspectedEntry['kind'], number>>;
  readonly bytes: number;
  /** One description per failed check; empty for an intact log. */
  readonly damage: readonly string[];
}

/** Reads the log in `directory` and calls `onEntry` for each entry in order. Rejects if the log cannot be opened. */
export async function inspectLog(
  directory: string,
  onEntry: (entry: InspectedEntry) => void,
): Promise<LogInspection> {
  const records = await openRecords(directory);
  try {
    const meta = decodeMeta((await records.get(META_KEY)) ?? new Uint8Array());
    if (meta !== null) requireReadableFormat(directory, meta.version);
    return await inspect(records, new SnapshotFiles(directory), readWatermark(directory), onEntry);
  } finally {
    await records.close();
  }
}

async function inspect(
  records: LogRecords,
  states: SnapshotFiles,
  watermark: WatermarkRecord | null,
  onEntry: (entry: InspectedEntry) => void,
): Promise<LogInspection> {
  const damage: string[] = [];
  const memberId = decoded(await records.get(META_KEY), decodeMeta, 'owner', damage)?.memberId ?? null;
  const stored = decoded(await records.get(HARD_STATE_KEY), decodeHardState, 'term and vote', damage);
  const loss = lossSince(watermark, stored ?? { writes: 0, lastIndex: 0 });
  if (loss !== null) damage.push(`the log is damaged: ${loss}`);
  const snapshot = await readSnapshot(records, states, damage);
  const held = await readEntries(records, snapshot, stored?.lastIndex ?? null, onEntry, damage);
  const hardState = stored?.hardState ?? null;
  const lastIndex = held.last === 0 ? (snapshot?.compactedIndex ?? 0) : held.last;
  if (hardState !== null && hardState.commit > lastIndex)
    damage.push(`committed entry ${hardState.commit} is missing`);
  const table = committedMembers({
    snapshot: snapshot?.snapshot ?? null,
    hardState: hardState ?? { term: 0, vote: 0, commit: held.last },
    entries: held.config,
  });
  return {
    memberId,
    hardState,
    members: table.list,
    expelled: table.expelled,
    snapshot:
      snapshot === null
        ? null
        : {
            index: snapshot.snapshot.index,
            term: snapshot.snapshot.term,
            bytes: snapshot.bytes,
            chunks: snapshot.chunks,
          },
    firstIndex: held.first,
    lastIndex: held.last,
    counts: held.counts,
    bytes: held.bytes,
    damage,
  };
}

function decoded<T>(
  bytes: Uint8Array | null,
  decode: (bytes: Uint8Array) => T | null,
  what: string,
  damage: string[],
): T | null {
  if (bytes === null) {
    damage.push(`the record of ${what} is missing`);
    return null;
  }
  const value = decode(bytes);
  if (value === null) damage.push(`the record of ${what} fails its checksum`);
  return value;
}

async function readSnapshot(
  records: LogRecords,
  states: SnapshotFiles,
  damage: string[],
): Promise<SnapshotRecord | null> {
  const bytes = await records.get(SNAPSHOT_KEY);
  const record = bytes === null ? null : decoded(bytes, decodeSnapshotRecord, 'the snapshot', damage);
  if (record === null) return null;
  for (let chunk = 0; chunk < record.chunks; chunk++) {
    if (!(await states.isIntact(record.id, chunk)))
      damage.push(`chunk ${chunk} of the snapshot is missing or fails its checksum`);
  }
  return record;
}

interface Held {
  first: number;
  last: number;
  bytes: number;
  readonly counts: Record<InspectedEntry['kind'], number>;
  readonly config: Entry[];
}

async function readEntries(
  records: LogRecords,
  snapshot: SnapshotRecord | null,
  lastIndex: number | null,
  onEntry: (entry: InspectedEntry) => void,
  damage: string[],
): Promise<Held> {
  const held: Held = {
    first: 0,
    last: 0,
    bytes: 0,
    counts: { normal: 0, config: 0, empty: 0, sealed: 0, damaged: 0 },
    config: [],
  };
  const begin = (snapshot?.compactedIndex ?? 0) + 1;
  /** The previous entry's term; null if that entry is missing or damaged. */
  let term: number | null = snapshot?.compactedTerm ?? 0;
  let expected = begin;
  for await (const [key, value] of records.range(entriesFrom(begin))) {
    const index = entryIndexOf(key);
    if (index === null) {
      damage.push('a key of the log is damaged');
      continue;
    }
    // Left by an interrupted write, and deleted at the next start.
    if (lastIndex !== null && index > lastIndex) break;
    if (index !== expected) {
      damage.push(`entries ${expected} to ${index - 1} are missing`);
      term = null;
    }
    expected = index + 1;
    const stored = decodeEntry(index, value);
    const entry = stored?.entry ?? null;
    const shown = inspectedEntry(index, value, entry, stored?.isSealed === true);
    const problem =
      stored === null || term === null ? null : termProblem(stored.entry, stored.previousTerm, term);
    if (entry === null) damage.push(`entry ${index} fails its checksum`);
    else if (problem !== null) damage.push(problem);
    else if (entry.kind === 'config' && decodeConfigChange(entry.data) === null)
      damage.push(`entry ${index} has an unreadable configuration change`);
    else if (entry.kind === 'config') held.config.push(entry);
    term = entry?.term ?? null;
    if (held.first === 0) held.first = index;
    held.last = index;
    held.bytes += shown.bytes;
    held.counts[shown.kind]++;
    onEntry(shown);
  }
  if (lastIndex !== null && expected <= lastIndex)
    damage.push(`entries ${expected} to ${lastIndex} are missing`);
  return held;
}

function inspectedEntry(
  index: number,
  value: Uint8Array,
  entry: Entry | null,
  isSealed: boolean,
): InspectedEntry {
  if (entry === null) {
    return { index, crcOk: false, term: 0, kind: 'damaged', bytes: value.length, data: null, change: null };
  }
  const { term, data } = entry;
  const common = { index, crcOk: true, term, bytes: data.length };
  if (isSealed) return { ...common, kind: 'sealed', data: null, change: null };
  if (entry.kind === 'normal')
    return { ...common, kind: data.length === 0 ? 'empty' : 'normal', data, change: null };
  if (decodeConfigChange(data) === null) return { ...common, kind: 'config', data: null, change: null };
  const { steps, context } = configChangeOf(data);
  return {
    ...common,
    kind: 'config',
    data: null,
    change: { steps, contacts: parsePeerAddresses(context) ?? [] },
  };
}
