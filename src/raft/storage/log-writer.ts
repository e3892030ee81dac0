/**
 * Writes the log with group commit: requests that arrive during a write are merged into the next one.
 *
 * Invariants:
 * - Writes run one at a time, in the core's order.
 * - A response is released only when everything submitted before it is durable, and never after a failure.
 * - A change of the commit index alone is written only on request, but every write includes it, so an entry is never
 *   durable without the commit index that came with it.
 */
import { assert } from '../../base/assert.ts';
import { DurationHistogram } from '../../base/duration-stats.ts';
import type { Entry, HardState, Message, Snapshot } from '../core/types.ts';
import type { StableLog } from '../core/stable-log.ts';
import type { RaftStorage } from './interface.ts';

export interface LogWriterEvents {
  /** Called with the responses whose writes are durable. */
  onDurable(responses: readonly Message[]): void;
  /** Called when a snapshot is durable and the log mirror is replaced, before the responses that depend on it. */
  onInstalled(snapshot: Snapshot, state: Uint8Array): void;
  /** Called when the commit index requested through {@link LogWriter.ensureCommit} is durable. */
  onCommitDurable(): void;
  onFailed(error: unknown): void;
}

interface Group {
  readonly hardState: HardState;
  readonly entries: readonly Entry[];
  readonly snapshot: Snapshot | null;
  readonly responses: readonly Message[];
}

/** Bytes of entries merged into one write. */
const GROUP_BYTES_MAX = 8 * 1024 * 1024;

function hardStateOf(submitted: Message): HardState | null {
  if (submitted.term === 0) return null;
  return { term: submitted.term, vote: submitted.vote, commit: submitted.commit };
}

/** Appends `later` to `earlier`, replacing entries at or after its first index. */
function mergeEntries(earlier: Entry[], later: readonly Entry[]): Entry[] {
  const first = later[0];
  const head = earlier[0];
  if (first === undefined) return earlier;
  if (head === undefined || first.index <= head.index) return [...later];
  earlier.length = first.index - head.index;
  for (const entry of later) earlier.push(entry);
  return earlier;
}

export class LogWriter {
  /** Durations of synced writes. */
  readonly durations = new DurationHistogram();
  readonly #storage: RaftStorage;
  readonly #stable: StableLog;
  readonly #events: LogWriterEvents;
  readonly #now: () => number;
  #queue: Message[] = [];
  #durable: HardState;
  /** The newest hard state taken from the queue. Between writes, only its commit index can be ahead of `#durable`. */
  #latest: HardState;
  readonly #states = new Map<number, Uint8Array>();
  #requestedCommit = 0;
  #running: Promise<void> | null = null;
  #writingSinceMs: number | null = null;
  #failed = false;

  constructor(
    options: { storage: RaftStorage; stable: StableLog; hardState: HardState; monotonicMs: () => number },
    events: LogWriterEvents,
  ) {
    this.#storage = options.storage;
    this.#stable = options.stable;
    this.#durable = options.hardState;
    this.#latest = options.hardState;
    this.#now = options.monotonicMs;
    this.#events = events;
  }

  /** Milliseconds that the current write has taken so far; 0 if there is none. */
  busyMs(): number {
    return this.#writingSinceMs === null ? 0 : this.#now() - this.#writingSinceMs;
  }

  /** Holds a received snapshot's state until the core requests its write. */
  keepState(index: number, state: Uint8Array): void {
    this.#states.set(index, state);
  }

  /** Drops the state of a snapshot that the core ignored. */
  dropState(index: number): void {
    this.#states.delete(index);
  }

  /** Queues a `storage-append` message. */
  submit(submitted: Message): void {
    this.#queue.push(submitted);
    this.#start();
  }

  /**
   * Whether a commit index of at least `index` is durable. If not, schedules that write, and `onCommitDurable` follows.
   */
  ensureCommit(index: number): boolean {
    if (this.#durable.commit >= index) return true;
    this.#requestedCommit = Math.max(this.#requestedCommit, index);
    this.#start();
    return false;
  }

  /** Writes the latest commit index, unless another write has included it. */
  flushCommit(): void {
    this.ensureCommit(this.#latest.commit);
  }

  /** Resolves when no write is in progress. */
  async idle(): Promise<void> {
    while (this.#running !== null) await this.#running;
  }

  #hasWork(): boolean {
    return (
      this.#queue.length > 0 || (this.#isCommitRequested() && this.#latest.commit > this.#durable.commit)
    );
  }

  #isCommitRequested(): boolean {
    return this.#requestedCommit > this.#durable.commit;
  }

  #start(): void {
    if (this.#running !== null || this.#failed || !this.#hasWork()) return;
    this.#running = this.#run();
  }

  async #run(): Promise<void> {
    // Yield first, so that everything submitted in this iteration joins the first group.
    await Promise.resolve();
    try {
      while (this.#hasWork()) {
        const group = this.#takeGroup();
        const wasRequested = this.#isCommitRequested();
        await this.#write(group);
        if (wasRequested && !this.#isCommitRequested()) this.#events.onCommitDurable();
        if (group.responses.length > 0) this.#events.onDurable(group.responses);
      }
    } catch (error) {
      this.#failed = true;
      this.#queue = [];
      this.#events.onFailed(error);
    } finally {
      this.#writingSinceMs = null;
      this.#running = null;
    }
    this.#start();
  }

  #takeGroup(): Group {
    let entries: Entry[] = [];
    let bytes = 0;
    let snapshot: Snapshot | null = null;
    const responses: Message[] = [];
    let taken = 0;
    for (const submitted of this.#queue) {
      // A snapshot starts a new group, because it replaces everything written before it.
      if (taken > 0 && (submitted.snapshot !== null || bytes > GROUP_BYTES_MAX)) break;
      snapshot ??= submitted.snapshot;
      entries = mergeEntries(entries, submitted.entries);
      for (const entry of submitted.entries) bytes += entry.data.length;
      this.#latest = hardStateOf(submitted) ?? this.#latest;
      responses.push(...submitted.responses);
      taken++;
    }
    this.#queue.splice(0, taken);
    return { hardState: this.#latest, entries, snapshot, responses };
  }

  async #write(group: Group): Promise<void> {
    const { hardState } = group;
    const termOrVoteChanged = hardState.term !== this.#durable.term || hardState.vote !== this.#durable.vote;
    const commitDue = this.#isCommitRequested() && hardState.commit > this.#durable.commit;
    if (group.entries.length === 0 && group.snapshot === null && !termOrVoteChanged && !commitDue) return;
    this.#writingSinceMs = this.#now();
    if (group.snapshot !== null) await this.#install(group.snapshot, hardState);
    if (group.entries.length > 0 || group.snapshot === null) {
      await this.#storage.append({ hardState, entries: group.entries });
      this.#stable.append(group.entries);
    }
    this.#durable = hardState;
    this.durations.observe(this.busyMs());
    this.#writingSinceMs = null;
  }

  async #install(snapshot: Snapshot, hardState: HardState): Promise<void> {
    const state = this.#states.get(snapshot.index);
    assert(
      state !== undefined,
      `the state of snapshot ${snapshot.index} was received before the core took it`,
    );
    await this.#storage.installSnapshot(snapshot, state, hardState);
    // Keep newer states: the core may have accepted another snapshot during this write.
    for (const index of this.#states.keys()) {
      if (index <= snapshot.index) this.#states.delete(index);
    }
    this.#stable.install(snapshot);
    this.#events.onInstalled(snapshot, state);
  }
}
