/**
 * The replicated log: a durable prefix that the driver owns, followed by a tail that is not yet known to be on disk.
 *
 * Invariants:
 * - applied <= handed to the applier <= committed <= last index.
 * - A committed entry is never replaced (Raft §5.4).
 * - The tail overrides the durable log from its first index on, and a pending snapshot overrides everything before it.
 */
import { assert, assertDefined } from '../../base/assert.ts';
import type { CoreConfig } from './config.ts';
import type { LogReader } from './stable-log.ts';
import { type Entry, entriesBytes, limitEntries, NO_ENTRIES, type Snapshot } from './types.ts';

type LogOptions = Pick<CoreConfig, 'asyncStorage' | 'maxApplyingBytes'>;

export class RaftLog {
  readonly #durable: LogReader;
  readonly #options: LogOptions;
  #tail: Entry[] = [];
  /** Index of the first tail entry. Everything before it is durable or covered by the pending snapshot. */
  #tailStart: number;
  /** Index of the first entry not yet handed to the log writer. */
  #nextToWrite: number;
  #pendingSnapshot: Snapshot | null = null;
  #snapshotToWrite: Snapshot | null = null;
  #committed: number;
  #applied: number;
  /** Index of the first entry not yet handed to the applier. */
  #nextToApply: number;
  #bytesAtApplier = 0;
  /** Set when the size limit cut a batch. The next batch waits for the applier, or it would be tiny. */
  #applierSaturated = false;

  constructor(durable: LogReader, options: LogOptions) {
    this.#durable = durable;
    this.#options = options;
    this.#tailStart = durable.lastIndex() + 1;
    this.#nextToWrite = this.#tailStart;
    // Only applied entries are ever compacted.
    this.#nextToApply = durable.firstIndex();
    this.#committed = this.#nextToApply - 1;
    this.#applied = this.#committed;
  }

  get committed(): number {
    return this.#committed;
  }

  get applied(): number {
    return this.#applied;
  }

  /** A snapshot from the leader that the driver has not finished installing. */
  get pendingSnapshot(): Snapshot | null {
    return this.#pendingSnapshot;
  }

  /** Whether every entry is known to be on disk. */
  get isDurable(): boolean {
    return this.#tail.length === 0;
  }

  firstIndex(): number {
    return this.#pendingSnapshot === null ? this.#durable.firstIndex() : this.#pendingSnapshot.index + 1;
  }

  lastIndex(): number {
    return this.#tailStart + this.#tail.length - 1;
  }

  lastTerm(): number {
    return assertDefined(this.term(this.lastIndex()), 'the last entry has a term');
  }

  /** The term at `index`, or null if that entry is compacted or past the end. */
  term(index: number): number | null {
    if (index >= this.#tailStart) return this.#tail[index - this.#tailStart]?.term ?? null;
    const snapshot = this.#pendingSnapshot;
    if (snapshot === null || index > snapshot.index) return this.#durable.term(index);
    return index === snapshot.index ? snapshot.term : null;
  }

  /** Entries `first` to `last` inclusive, cut to `maxBytes`. A non-empty range yields at least one entry. */
  read(first: number, last: number, maxBytes: number): readonly Entry[] {
    if (first > last) return NO_ENTRIES;
    assert(first >= this.firstIndex() && last <= this.lastIndex(), 'entries are read where they are held');
    const start = this.#tailStart;
    if (first >= start) return limitEntries(this.#tail.slice(first - start, last + 1 - start), maxBytes);
    const durable = this.#durable.entries(first, Math.min(last + 1, start), maxBytes);
    if (last < start || first + durable.length < start) return durable;
    return limitEntries(durable.concat(this.#tail.slice(0, last + 1 - start)), maxBytes);
  }

  /** The newest snapshot, for a follower that needs compacted entries; null if none is available. */
  newestSnapshot(): Snapshot | null {
    return this.#pendingSnapshot ?? this.#durable.snapshot();
  }

  /** Raft §5.4.1: whether this log is more up-to-date than one that ends at (`index`, `term`). */
  isAheadOf(index: number, term: number): boolean {
    const lastTerm = this.lastTerm();
    return lastTerm === term ? this.lastIndex() > index : lastTerm > term;
  }

  /**
   * The highest index, at most `index`, at which this log can match one that has `term` at `index`. Terms never
   * decrease along a log, so entries of later terms cannot match. Finding the common prefix thus takes one round trip
   * per term instead of one per entry (Raft §5.3). The search stops at compacted entries.
   */
  lastPossibleMatch(index: number, term: number): number {
    let at = index;
    while (at > 0 && (this.term(at) ?? 0) > term) at--;
    return at;
  }

  /** Appends consecutive entries, first deleting any at or after their first index. */
  append(entries: readonly Entry[]): void {
    const first = entries[0]?.index;
    if (first === undefined) return;
    assert(first > this.#committed, 'a committed entry is never replaced');
    assert(first <= this.lastIndex() + 1, 'appended entries leave no gap');
    this.#tailStart = Math.min(this.#tailStart, first);
    this.#nextToWrite = Math.min(this.#nextToWrite, first);
    const kept = first - this.#tailStart;
    if (kept < this.#tail.length) this.#tail.length = kept;
    for (const entry of entries) this.#tail.push(entry);
  }

  /** Raft §7: discards the whole log in favour of a snapshot, which holds only committed entries. */
  replaceWith(snapshot: Snapshot): void {
    this.#tail = [];
    this.#tailStart = snapshot.index + 1;
    this.#nextToWrite = this.#tailStart;
    this.#committed = snapshot.index;
    this.#pendingSnapshot = snapshot;
    this.#snapshotToWrite = snapshot;
  }

  /** Raises the commit index to `index`; a lower index is ignored. */
  commit(index: number): void {
    if (index <= this.#committed) return;
    const last = this.lastIndex();
    assert(index <= last, `commit ${index} is past the end ${last}: the log was lost`);
    this.#committed = index;
  }

  /** Commits up to `index` only if that entry has `term`. Returns whether the commit index rose. */
  commitIfTerm(index: number, term: number): boolean {
    if (index <= this.#committed || term === 0 || this.term(index) !== term) return false;
    this.#committed = index;
    return true;
  }

  hasWrites(): boolean {
    return this.#snapshotToWrite !== null || this.#nextToWrite <= this.lastIndex();
  }

  /** Returns each new entry once, for the log writer. */
  takeEntriesToWrite(): readonly Entry[] {
    const entries = this.#tail.slice(this.#nextToWrite - this.#tailStart);
    this.#nextToWrite = this.lastIndex() + 1;
    return entries;
  }

  /** Returns a received snapshot once, for the log writer. */
  takeSnapshotToWrite(): Snapshot | null {
    const snapshot = this.#snapshotToWrite;
    this.#snapshotToWrite = null;
    return snapshot;
  }

  /** Records that entries up to (`index`, `term`) are on disk, unless that entry was replaced during the write. */
  markWritten(index: number, term: number): void {
    if (index < this.#tailStart || this.term(index) !== term) return;
    this.#tail = this.#tail.slice(index + 1 - this.#tailStart);
    this.#tailStart = index + 1;
    this.#nextToWrite = Math.max(this.#nextToWrite, this.#tailStart);
  }

  /** Records that the snapshot at `index` is installed. A newer one stays pending. */
  markInstalled(index: number): void {
    if (this.#pendingSnapshot?.index !== index) return;
    this.#pendingSnapshot = null;
    this.#snapshotToWrite = null;
  }

  hasEntriesToApply(): boolean {
    if (this.#applierSaturated || this.#bytesAtApplier >= this.#options.maxApplyingBytes) return false;
    return this.#pendingSnapshot === null && this.#nextToApply <= this.#lastToApply();
  }

  /** Returns each committed entry once, in order, with at most `maxApplyingBytes` outstanding. */
  takeEntriesToApply(): readonly Entry[] {
    if (!this.hasEntriesToApply()) return NO_ENTRIES;
    const last = this.#lastToApply();
    const entries = this.read(this.#nextToApply, last, this.#options.maxApplyingBytes - this.#bytesAtApplier);
    this.#nextToApply += entries.length;
    this.#bytesAtApplier += entriesBytes(entries);
    this.#applierSaturated = this.#nextToApply <= last;
    return entries;
  }

  /** Records that everything up to `index` is applied, which frees `bytes` of the applier's budget. */
  markApplied(index: number, bytes: number): void {
    assert(index >= this.#applied && index <= this.#committed, 'applied moves forward, up to committed');
    this.#applied = index;
    this.#nextToApply = Math.max(this.#nextToApply, index + 1);
    this.#bytesAtApplier = Math.max(0, this.#bytesAtApplier - bytes);
    this.#applierSaturated = false;
  }

  /** The state machine must not get ahead of the local disk. A synchronous driver writes before it applies. */
  #lastToApply(): number {
    return this.#options.asyncStorage ? Math.min(this.#committed, this.#tailStart - 1) : this.#committed;
  }
}
