/**
 * The contract between Raft and the rest of swarmd.
 *
 * A state machine is deterministic, and rejects a command by returning a value, never by throwing. Only plain data
 * passes to and from the driver, so that it can run in its own thread.
 */
import type { Clock } from '../base/clock.ts';
import type { DurationCounts } from '../base/duration-stats.ts';
import type { Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import type { RaftStorage } from './storage/interface.ts';
import type { Succession } from './core/types.ts';

/** One replica of the replicated state. */
export interface StateMachine {
  /**
   * Applies one committed entry. Must be deterministic and not throw. The result goes to the proposer, if it is local.
   */
  apply(index: number, data: Uint8Array): unknown;
  /**
   * The state at the time of the call, as pieces whose concatenation `restore` accepts. Pieces are produced lazily, so
   * that other work can run between them.
   */
  snapshot(): Iterable<Uint8Array>;
  /**
   * Makes durable what is derived from the applied entries and is not in a snapshot. Raft saves the snapshot, and drops
   * those entries, only after this has resolved. Must not reject.
   */
  flush?(): Promise<void>;
  /** Approximate total bytes deleted from the state, which older snapshots still hold. Omit if negligible. */
  readonly removedBytes?: number;
  /** Replaces the whole state with a snapshot taken after entry `index` was applied. */
  restore(data: Uint8Array, index: number): void;
}

/** Why a proposal was refused. It was not applied, so a retry is safe. */
export type RefusalReason = 'not-leader' | 'busy' | 'too-large' | 'stopping';

export type ProposeOutcome =
  | { readonly kind: 'committed'; readonly index: number; readonly result: unknown }
  | { readonly kind: 'refused'; readonly reason: RefusalReason; readonly leaderId: number | null }
  /** Leadership was lost, or the caller gave up, while the entry was in flight: it may or may not be applied. */
  | { readonly kind: 'unknown'; readonly reason: string };

/** One member of the Raft cluster. */
export interface RaftMember {
  /** A random positive integer of at most 48 bits, never reused. */
  readonly id: number;
  readonly nodeId: string;
  /** The address that peers connect to, as `host:port`. */
  readonly address: string;
  /** False for a learner, which receives the log but has no vote. */
  readonly voter: boolean;
}

/** Carries encoded messages to peers. Best effort: it may lose, duplicate or reorder them. */
export interface RaftTransport {
  /** Queues messages for one member. Never throws or blocks. */
  send(to: RaftMember, messages: readonly Uint8Array[]): void;
}

/** A member's view of the cluster. */
export interface RaftStatus {
  readonly role: 'leader' | 'follower' | 'candidate' | 'learner';
  readonly term: number;
  readonly leaderId: number | null;
  readonly memberId: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly members: readonly RaftMember[];
  /** The ids of force-removed members, whose messages are ignored. */
  readonly expelled: readonly number[];
  /** Set on a leader that other voters elected. */
  readonly succession?: Succession;
}

export interface RaftMetrics {
  /** Log entries that each other member lacks; empty unless this one leads. */
  readonly followers: readonly { readonly memberId: number; readonly lagEntries: number }[];
  /** Durations of synced log writes. */
  readonly logWrites: DurationCounts;
  /** Durations of snapshots, from their start until they are on disk. */
  readonly snapshots: DurationCounts;
}

/** A member's options. An empty storage also requires `bootstrap` or `join`. */
export interface RaftNodeOptions {
  /** Opened by the caller; closed by `stop`, and when opening the node fails. */
  readonly storage: RaftStorage;
  readonly memberId: number;
  /** On an empty storage: start a new cluster with this member as its only voter. */
  readonly bootstrap?: RaftMember;
  /** On an empty storage: wait for a leader that has added this member. */
  readonly join?: boolean;
  /**
   * On a non-empty storage: permanently become the only member, to recover from a lost majority. Entries that only the
   * others had are lost, and none of them can return. No effect on a single-member cluster.
   */
  readonly forceNewCluster?: boolean;
  /** Milliseconds per tick. Default 100. */
  readonly tickMs?: number;
  /** The minimum election timeout in ticks; each actual one is 1 to 2 times this. Default 10. */
  readonly electionTicks?: number;
  /** Applied entries that trigger a snapshot. Default 10,000. */
  readonly snapshotEntries?: number;
  /** Payload bytes applied, plus bytes deleted from the state, that trigger a snapshot. Default 64 MiB; fewer for a small state. */
  readonly snapshotBytes?: number;
  /**
   * Minimum milliseconds between snapshots triggered by `snapshotEntries`. At thousands of changes per second,
   * rewriting the state that often would cost more than replaying the log. Default 5,000.
   */
  readonly snapshotIntervalMs?: number;
  /** Entries kept before a snapshot, so that a slow follower does not need the snapshot. Default 5,000. */
  readonly snapshotKeepEntries?: number;
  /** Maximum payload bytes of the entries kept before a snapshot, which also stay in memory. Default 32 MiB; fewer for a small state. */
  readonly snapshotKeepBytes?: number;
  /** Maximum bytes of one proposal. Default 1.5 MiB. */
  readonly maxEntryBytes?: number;
  /** Unapplied payload bytes beyond which proposals are refused as `busy`. Default 64 MiB. */
  readonly maxUncommittedBytes?: number;
  /** Bytes of entries per message to a peer; a larger entry is sent alone. Default 1 MiB. */
  readonly maxMessageBytes?: number;
  /** Append messages in flight to one peer. Default 256. */
  readonly maxInflightMessages?: number;
  /** Entries that a learner may lag by when it is promoted. Default 1,000. */
  readonly promotionLagEntries?: number;
}

/** What the driver uses of the outside world; the simulator replaces all of it. */
export interface RaftEnvironment {
  readonly transport: RaftTransport;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** Runs a function after the pending events. Defaults to `setImmediate`. */
  readonly defer?: (run: () => void) => void;
}

/** The node's state machine and callbacks. */
export interface RaftNodeEvents {
  readonly stateMachine: StateMachine;
  /** Called when the role, term, leader or membership changed (not on every commit). */
  onStatus(status: RaftStatus): void;
  /** Called once if the storage or an assertion fails. The node acknowledges nothing afterwards. */
  onFatal(error: Error): void;
  /** Runs a function after the pending events. Defaults to `setImmediate`. */
  readonly defer?: (run: () => void) => void;
}

/** The dependencies of a node and a driver that share a thread. */
export interface RaftNodeDependencies extends RaftEnvironment, RaftNodeEvents {}
