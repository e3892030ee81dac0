/**
 * Sends committed entries to the state machine, and decides when to snapshot it.
 *
 * Invariants:
 * - Every entry is sent once, in order.
 * - A configuration change takes effect only after a commit index that covers it is on the local disk.
 * - One snapshot is taken at a time.
 */
import { assert } from '../base/assert.ts';
import { DurationHistogram } from '../base/duration-stats.ts';
import type { Logger } from '../base/log.ts';
import { catchUpLimits, compactionIndex, isBeingSent, keptBehind } from './snapshot/compaction.ts';
import { configChangeOf } from './core/config-codec.ts';
import type { RaftCore } from './core/node.ts';
import type { Replica } from './core/replica.ts';
import type { StableLog } from './core/stable-log.ts';
import { EMPTY_BYTES, type Entry, type Message, type Snapshot } from './core/types.ts';
import type { MemberTable } from './members.ts';
import type { CommittedEntry, FromDriver } from './transport/thread-messages.ts';
import type { ResolvedOptions } from './options.ts';
import type { Proposals } from './proposals.ts';
import { sizeOf, SnapshotSkipped } from './storage/interface.ts';
import type { RaftMetrics } from './types.ts';

export interface ApplierDependencies {
  readonly core: RaftCore;
  readonly stable: StableLog;
  readonly members: MemberTable;
  readonly proposals: Proposals;
  readonly log: Logger;
  emit(message: FromDriver): void;
  monotonicMs(): number;
  /** See {@link LogWriter.ensureCommit}. */
  ensureCommit(index: number): boolean;
  onFailed(error: unknown): void;
}

/**
 * Amortizes snapshots: one is due once the log reaches its limit in bytes and half the state's size, and never below a
 * quarter.
 */
const LOG_SHARE_MAX = 2;
const LOG_SHARE_MIN = 4;

/** The log stays in memory, so a small state gets a short one. Half as much is kept behind a snapshot. */
function logBytesFor(stateBytes: number): number {
  return Math.max(4 * 1024 * 1024, stateBytes);
}

/** A batch of entries sent to the state machine and not yet reported as applied. */
interface Sent {
  readonly last: number;
  readonly responses: readonly Message[];
}

export class Applier {
  readonly #options: ResolvedOptions;
  readonly #deps: ApplierDependencies;
  readonly #queue: Message[] = [];
  #sent: Sent[] = [];
  #sentIndex: number;
  #snapshotIndex: number;
  #snapshotAtMs: number;
  #bytesSinceSnapshot = 0;
  /** Bytes deleted from the state since the last snapshot, which still occupy disk space in that snapshot. */
  #removedBytes = 0;
  /** Size of the newest snapshot's state; 0 without one. */
  #stateBytes: number;
  /** The snapshot whose state has been requested from the state machine. */
  #requested: Snapshot | null = null;
  /** The pieces of that state received so far. */
  #pieces: Uint8Array[] = [];
  #saving: Promise<void> | null = null;
  readonly #durations = new DurationHistogram();

  /** `applied` and `stateBytes` are those of the snapshot the state machine was restored from, or 0. */
  constructor(options: ResolvedOptions, deps: ApplierDependencies, applied: number, stateBytes: number) {
    this.#options = options;
    this.#deps = deps;
    this.#sentIndex = applied;
    this.#snapshotIndex = applied;
    this.#stateBytes = stateBytes;
    this.#snapshotAtMs = deps.monotonicMs();
  }

  /** Queues a `storage-apply` message. */
  push(request: Message): void {
    this.#queue.push(request);
  }

  /**
   * Sends the queued entries that may be applied. A configuration change waits until its commit is durable here.
   * Otherwise a crash would bring this member back with the old configuration, and the members that know the new one
   * might neither vote for it nor be electable themselves.
   */
  drain(): void {
    for (let request = this.#queue[0]; request !== undefined; request = this.#queue[0]) {
      const change = request.entries.findLast((entry) => entry.kind === 'config');
      if (change !== undefined && !this.#deps.ensureCommit(change.index)) return;
      this.#queue.shift();
      const entries = request.entries.map((entry) => this.#prepare(entry));
      this.#sent.push({ last: this.#sentIndex, responses: request.responses });
      const commitIndex = this.#deps.core.state.log.committed;
      this.#deps.emit({ kind: 'apply', entries, commitIndex });
    }
  }

  #prepare(entry: Entry): CommittedEntry {
    const { index, term } = entry;
    assert(index === this.#sentIndex + 1, 'entries are applied one after another');
    this.#sentIndex = index;
    this.#bytesSinceSnapshot += entry.data.length;
    const isChange = entry.kind === 'config';
    if (isChange) {
      const { core, members } = this.#deps;
      const change = configChangeOf(entry.data);
      // A snapshot may have arrived while this change waited for the disk. Its configuration already includes the
      // change.
      const isCovered = index <= (core.state.log.pendingSnapshot?.index ?? 0);
      members.apply(change, isCovered ? core.config() : core.applyConfigChange(change), index);
    }
    const proposal = this.#deps.proposals.committed(index, term);
    // An empty entry is a new leader's no-op or a rejected configuration change.
    return { index, data: isChange ? EMPTY_BYTES : entry.data, proposal };
  }

  /** Records that everything up to `index` is applied, and the bytes deleted from the state since the last snapshot. */
  applied(index: number, removedBytes: number): void {
    this.#removedBytes = removedBytes;
    for (let sent = this.#sent[0]; sent !== undefined && sent.last <= index; sent = this.#sent[0]) {
      this.#sent.shift();
      for (const response of sent.responses) this.#deps.core.receive(response);
    }
  }

  /** Restores the state machine from a snapshot that replaced the log. */
  installed(snapshot: Snapshot, state: Uint8Array): void {
    assert(this.#queue.length === 0, 'what was committed before a snapshot is applied before it');
    const { index } = snapshot;
    this.#sentIndex = index;
    this.#requested = null;
    this.#stateBytes = state.length;
    this.#resetSnapshotTriggers(index);
    this.#deps.members.restore(snapshot.config, snapshot.data, index);
    this.#deps.proposals.abandon('a snapshot replaced the log');
    this.#deps.emit({ kind: 'restore', index, state });
  }

  #resetSnapshotTriggers(index: number): void {
    this.#snapshotIndex = index;
    this.#snapshotAtMs = this.#deps.monotonicMs();
    this.#bytesSinceSnapshot = 0;
  }

  /** Starts a snapshot if enough has been applied since the last one. */
  snapshotIfDue(): void {
    const index = this.#sentIndex;
    if (this.#requested !== null || this.#saving !== null || index <= this.#snapshotIndex) return;
    if (!this.#isDue(index) || this.#waitsForTransfer(index)) return;
    const { core, stable, members } = this.#deps;
    const term = stable.term(index);
    if (term === null || core.state.log.pendingSnapshot !== null) return;
    this.#resetSnapshotTriggers(index);
    this.#requested = { index, term, config: core.config(), data: members.encode() };
    this.#pieces = [];
    this.#deps.emit({ kind: 'take-snapshot', index });
  }

  #isDue(index: number): boolean {
    const { snapshotBytes, snapshotEntries, snapshotIntervalMs } = this.#options;
    const bytes = this.#bytesSinceSnapshot + this.#removedBytes;
    const bytesMax = Math.min(snapshotBytes, logBytesFor(this.#stateBytes));
    // Do not rewrite a large state to save a small log.
    if (bytes >= Math.max(bytesMax, this.#stateBytes / LOG_SHARE_MAX)) return true;
    if (index - this.#snapshotIndex < snapshotEntries || bytes < this.#stateBytes / LOG_SHARE_MIN)
      return false;
    return this.#deps.monotonicMs() - this.#snapshotAtMs >= snapshotIntervalMs;
  }

  /** Receives a piece of the state that `take-snapshot` requested. Pieces of a superseded snapshot are dropped. */
  onSnapshotPiece(index: number, piece: Uint8Array, isLast: boolean): void {
    const snapshot = this.#requested;
    if (snapshot?.index !== index) return;
    // Deletions reported before the first piece are already reflected in this snapshot.
    if (this.#pieces.length === 0) this.#removedBytes = 0;
    this.#pieces.push(piece);
    if (!isLast) return;
    const state = this.#pieces;
    this.#pieces = [];
    this.#requested = null;
    this.#stateBytes = sizeOf(state).bytes;
    const beganMs = this.#snapshotAtMs;
    this.#saving = this.#save(snapshot, state).finally(() => {
      this.#saving = null;
      this.#durations.observe(this.#deps.monotonicMs() - beganMs);
    });
  }

  /**
   * Whether to postpone the next snapshot because the current one is being sent to a follower. The delay is bounded.
   */
  #waitsForTransfer(index: number): boolean {
    const { snapshotEntries, snapshotBytes } = this.#options;
    const { dueSnapshots } = catchUpLimits;
    const isOverdue =
      index - this.#snapshotIndex >= dueSnapshots * snapshotEntries ||
      this.#bytesSinceSnapshot >= Math.min(dueSnapshots * snapshotBytes, catchUpLimits.keptBytes);
    return !isOverdue && isBeingSent(this.#followers(), this.#snapshotIndex);
  }

  /** The other members' replication records; empty unless this member leads. */
  #followers(): Replica[] {
    const { id, replicas } = this.#deps.core.state;
    return [...replicas.values()].filter((replica) => replica.id !== id);
  }

  async #save(snapshot: Snapshot, state: readonly Uint8Array[]): Promise<void> {
    const { stable, log } = this.#deps;
    const { snapshotKeepEntries, snapshotKeepBytes } = this.#options;
    const keptBytes = Math.min(snapshotKeepBytes, logBytesFor(this.#stateBytes) / 2);
    const behind = keptBehind(stable, snapshot.index, snapshotKeepEntries, keptBytes);
    const index = compactionIndex(stable, this.#followers(), behind);
    const compacted = { index, term: stable.term(index) ?? 0 };
    try {
      await this.#options.storage.saveSnapshot(snapshot, state, compacted);
    } catch (error) {
      if (error instanceof SnapshotSkipped)
        log.warn('no disk space for a raft snapshot; the log is not compacted');
      else this.#deps.onFailed(error);
      return;
    }
    stable.noteSnapshot(snapshot);
    if (index <= stable.lastIndex()) stable.compact(index);
    log.info('raft snapshot saved', { index: snapshot.index, bytes: this.#stateBytes });
  }

  /** Follower lag and snapshot durations. */
  measure(): Pick<RaftMetrics, 'followers' | 'snapshots'> {
    const lastIndex = this.#deps.core.state.log.lastIndex();
    const followers = this.#followers().map(({ id, matchIndex }) => ({
      memberId: id,
      lagEntries: lastIndex - matchIndex,
    }));
    return { followers, snapshots: this.#durations.read() };
  }

  /** Resolves when no snapshot is being saved. */
  async idle(): Promise<void> {
    await this.#saving;
  }
}
