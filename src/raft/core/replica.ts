/**
 * The leader's record of one member's log, and the flow control for sending to it (Raft §5.3, thesis §10.2.2).
 *
 * Invariants: `matchIndex < nextIndex`, and `matchIndex` decreases only if the member's disk lost entries.
 */
import type { CoreConfig } from './config.ts';
import { type ConfigChange, memberIds } from './membership.ts';
import { type ConfigState, type Entry, payloadBytes } from './types.ts';

/** The end of the common prefix is unknown, so `nextIndex` is a guess and one append is sent at a time. */
interface Probing {
  readonly kind: 'probing';
  /** Set while an append or a delivered snapshot awaits its response. */
  waiting: boolean;
}

/** The logs match, so appends are pipelined and `nextIndex` advances without waiting for acknowledgements. */
interface Streaming {
  readonly kind: 'streaming';
  /** Unacknowledged appends, oldest first. */
  readonly window: { readonly lastIndex: number; readonly bytes: number }[];
  windowBytes: number;
  /** Set when an append is sent and the window is then full. */
  waiting: boolean;
}

/** The member needs compacted entries. No appends are sent while the snapshot at `index` is in transit (Raft §7). */
interface Restoring {
  readonly kind: 'restoring';
  readonly index: number;
}

export type ReplicationMode = Probing | Streaming | Restoring;

export type WindowLimits = Pick<CoreConfig, 'maxInflightMessages' | 'maxInflightBytes'>;

export class Replica {
  readonly id: number;
  /** The highest index known to be durable on the member and equal to the leader's entry. */
  matchIndex = 0;
  /** The next index to send. */
  nextIndex: number;
  /** The commit index last sent, lowered when that message may have been lost or rejected. */
  commitSent = 0;
  /** Whether the member has responded since the last quorum check. */
  active: boolean;
  mode: ReplicationMode = { kind: 'probing', waiting: false };

  constructor(id: number, nextIndex: number, active: boolean) {
    this.id = id;
    this.nextIndex = nextIndex;
    this.active = active;
  }

  get canSend(): boolean {
    return this.mode.kind !== 'restoring' && !this.mode.waiting;
  }

  /** The byte limit is soft: the append that crosses it is still sent. */
  isWindowFull({ maxInflightMessages, maxInflightBytes }: WindowLimits): boolean {
    if (this.mode.kind !== 'streaming') return false;
    const { window, windowBytes } = this.mode;
    return window.length >= maxInflightMessages || (maxInflightBytes > 0 && windowBytes >= maxInflightBytes);
  }

  /** Allows one more append, in case the awaited response was lost. */
  stopWaiting(): void {
    if (this.mode.kind !== 'restoring') this.mode.waiting = false;
  }

  onAppendSent(entries: readonly Entry[], commit: number, limits: WindowLimits): void {
    const { mode } = this;
    this.commitSent = commit;
    if (mode.kind === 'probing') mode.waiting = entries.length > 0;
    if (mode.kind !== 'streaming') return;
    if (entries.length > 0) {
      const bytes = payloadBytes(entries);
      this.nextIndex += entries.length;
      mode.window.push({ lastIndex: this.nextIndex - 1, bytes });
      mode.windowBytes += bytes;
    }
    mode.waiting = this.isWindowFull(limits);
  }

  onSnapshotSent(index: number): void {
    this.mode = { kind: 'restoring', index };
    this.nextIndex = index + 1;
    this.commitSent = index;
  }

  /** Sending resumes at the next response, so a failed transfer is retried no faster than heartbeats. */
  onSnapshotEnded(delivered: boolean): void {
    if (this.mode.kind !== 'restoring') return;
    this.#rewind(delivered ? this.mode.index + 1 : 0);
    this.mode = { kind: 'probing', waiting: true };
  }

  /** Assumes that the appends in flight are lost, and falls back to the last acknowledged index. */
  onStreamBroken(): void {
    if (this.mode.kind !== 'streaming') return;
    this.#rewind(0);
    this.mode = { kind: 'probing', waiting: false };
  }

  /**
   * Records that the member's log matches up to `index`; `firstIndex` is the first entry that the leader still has.
   * Returns false for a stale response. A repeated index is not stale while probing, since it confirms the guess.
   */
  onAccepted(index: number, firstIndex: number): boolean {
    const { mode } = this;
    if (index < this.matchIndex || (index === this.matchIndex && mode.kind !== 'probing')) return false;
    this.matchIndex = index;
    this.nextIndex = Math.max(this.nextIndex, index + 1);
    if (mode.kind === 'streaming') {
      mode.waiting = false;
      for (let sent = mode.window[0]; sent !== undefined && sent.lastIndex <= index; sent = mode.window[0]) {
        mode.windowBytes -= sent.bytes;
        mode.window.shift();
      }
      return true;
    }
    if (mode.kind === 'restoring') {
      // It does not matter which snapshot arrived, only that the log can continue from there.
      if (index + 1 < firstIndex) return true;
      this.#rewind(mode.index + 1);
    }
    this.nextIndex = index + 1;
    this.mode = { kind: 'streaming', window: [], windowBytes: 0, waiting: false };
    return true;
  }

  /**
   * Records that the member lacks the leader's entry at `index` and can match at `hint` at most. Returns false for a
   * stale rejection: one of an index acknowledged since, or of any probe but the latest.
   */
  onRejected(index: number, hint: number): boolean {
    // A member whose disk has lost that entry says so in a heartbeat response: see `onEntryLost`.
    if (index <= this.matchIndex) return false;
    if (this.mode.kind === 'streaming') {
      this.onStreamBroken();
      return true;
    }
    if (index !== this.nextIndex - 1) return false;
    this.#rewind(Math.min(index, hint + 1));
    this.stopWaiting();
    return true;
  }

  /** Forgets every acknowledgement of a member that has lost the entry at `index`. A repeat is ignored. */
  onEntryLost(index: number): void {
    if (index > this.matchIndex) return;
    this.onStreamBroken();
    this.matchIndex = 0;
  }

  /** Resumes at `nextIndex`, but never inside the acknowledged prefix. */
  #rewind(nextIndex: number): void {
    this.nextIndex = Math.max(nextIndex, this.matchIndex + 1);
    this.commitSent = Math.min(this.commitSent, this.nextIndex - 1);
  }
}

/** Records by member id, in ascending order. */
export type Replicas = ReadonlyMap<number, Replica>;

/**
 * The records for the configuration that `steps` produced. A new member is probed with the last entry, and starts as
 * active so that the next quorum check does not depose the leader that added it.
 */
export function replicasAfterChange(
  before: Replicas,
  config: ConfigState,
  steps: ConfigChange['steps'],
  lastIndex: number,
): Replicas {
  const replicas = new Map<number, Replica>();
  for (const id of memberIds(config)) {
    const rejoined =
      !config.votersOutgoing.includes(id) && steps.some((s) => s.kind === 'remove' && s.id === id);
    replicas.set(
      id,
      (rejoined ? undefined : before.get(id)) ?? new Replica(id, Math.max(lastIndex, 1), true),
    );
  }
  return replicas;
}
