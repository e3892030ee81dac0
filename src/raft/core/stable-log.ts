/**
 * An in-memory mirror of the durable log, so that the core can read it synchronously. It holds the entries after the
 * compaction point and the newest snapshot's metadata.
 *
 * Invariants: indexes are consecutive and terms never decrease; only the driver changes it, after the disk has changed.
 */
import { assert } from '../../base/assert.ts';
import { EMPTY_CONFIG, type Entry, limitEntries, type Snapshot } from './types.ts';

/** The core's read-only view of the durable log. */
export interface LogReader {
  /** Index of the first entry that is not compacted. */
  firstIndex(): number;
  lastIndex(): number;
  /** The term at `index`, which may be the last compacted entry; null for any other index outside the log. */
  term(index: number): number | null;
  /** Entries `low <= index < high`, cut to `maxBytes` but at least one. The range must be inside the log. */
  entries(low: number, high: number, maxBytes: number): readonly Entry[];
  /** The newest snapshot; null if none is available. */
  snapshot(): Snapshot | null;
}

export class StableLog implements LogReader {
  #entries: Entry[];
  /** Index and term of the last compacted entry. */
  #compactedIndex: number;
  #compactedTerm: number;
  #snapshot: Snapshot | null;

  constructor(initial: {
    compactedIndex: number;
    compactedTerm: number;
    entries: readonly Entry[];
    snapshot: Snapshot | null;
  }) {
    this.#entries = [...initial.entries];
    this.#compactedIndex = initial.compactedIndex;
    this.#compactedTerm = initial.compactedTerm;
    this.#snapshot = initial.snapshot;
  }

  static empty(): StableLog {
    return new StableLog({ compactedIndex: 0, compactedTerm: 0, entries: [], snapshot: null });
  }

  firstIndex(): number {
    return this.#compactedIndex + 1;
  }

  lastIndex(): number {
    return this.#compactedIndex + this.#entries.length;
  }

  term(index: number): number | null {
    if (index === this.#compactedIndex) return this.#compactedTerm;
    return this.#entries[index - this.#compactedIndex - 1]?.term ?? null;
  }

  entries(low: number, high: number, maxBytes: number): readonly Entry[] {
    assert(low >= this.firstIndex() && high <= this.lastIndex() + 1, 'entries are read where they are held');
    const from = low - this.#compactedIndex - 1;
    return limitEntries(this.#entries.slice(from, from + (high - low)), maxBytes);
  }

  snapshot(): Snapshot | null {
    return this.#snapshot;
  }

  /** Appends entries that became durable, first deleting any at or after their first index. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    const keep = first.index - this.#compactedIndex - 1;
    assert(keep >= 0 && keep <= this.#entries.length, 'durable entries leave no gap');
    if (keep < this.#entries.length) this.#entries.length = keep;
    for (const entry of entries) this.#entries.push(entry);
  }

  /** Replaces the whole log with a snapshot received from the leader. */
  install(snapshot: Snapshot): void {
    this.#entries = [];
    this.#compactedIndex = snapshot.index;
    this.#compactedTerm = snapshot.term;
    this.#snapshot = snapshot;
  }

  /** Records a snapshot of this member's own state. The entries stay until {@link compact}. */
  noteSnapshot(snapshot: Snapshot): void {
    if (snapshot.index > (this.#snapshot?.index ?? 0)) this.#snapshot = snapshot;
  }

  /** Drops entries up to and including `index`, which must not be past the end. */
  compact(index: number): void {
    if (index <= this.#compactedIndex) return;
    const term = this.term(index);
    assert(term !== null, 'the log is compacted inside what it holds');
    this.#entries = this.#entries.slice(index - this.#compactedIndex);
    this.#compactedIndex = index;
    this.#compactedTerm = term;
  }

  /** The configuration in the newest snapshot, which a restart begins with. */
  snapshotConfig(): Snapshot['config'] {
    return this.#snapshot?.config ?? EMPTY_CONFIG;
  }
}
