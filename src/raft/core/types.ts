/**
 * The data types of the consensus core. Values are immutable once shared.
 *
 * Member ids, terms and indexes start at 1; 0 means no member, or the position before the log.
 */

/** The id of no member: no known leader, or no vote cast. */
export const NOBODY = 0;
/** The address of the driver's log writer, in asynchronous-storage mode. */
export const APPEND_THREAD = -1;
/** The address of the driver's applier, in asynchronous-storage mode. */
export const APPLY_THREAD = -2;

/** A `normal` entry holds a state machine command, and a `config` entry an encoded configuration change. */
export type EntryKind = 'normal' | 'config';

/** One entry of the replicated log. */
export interface Entry {
  readonly term: number;
  readonly index: number;
  readonly kind: EntryKind;
  readonly data: Uint8Array;
}

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

/** The persistent state. Term and vote must be on disk before any response that depends on them is sent. */
export interface HardState {
  readonly term: number;
  /** The candidate that this member voted for in `term`, or {@link NOBODY}. */
  readonly vote: number;
  readonly commit: number;
}

/** A cluster configuration. Each list of ids is in ascending order. */
export interface ConfigState {
  readonly voters: readonly number[];
  /** The previous voters during a joint configuration; otherwise empty. */
  readonly votersOutgoing: readonly number[];
  readonly learners: readonly number[];
  /** Voters that become learners when the joint configuration is left. */
  readonly learnersNext: readonly number[];
  /** Whether the leader leaves the joint configuration by itself. */
  readonly autoLeave: boolean;
}

/** The configuration of a member that has not joined yet. */
export const EMPTY_CONFIG: ConfigState = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

/** Metadata of a snapshot of the state after entry `index`. */
export interface Snapshot {
  readonly index: number;
  readonly term: number;
  readonly config: ConfigState;
  /** Opaque to the core; the driver stores member addresses here. */
  readonly data: Uint8Array;
}

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

/** How a leader came into office. */
export interface Succession {
  /** The last leader that it knew, or {@link NOBODY}. */
  readonly formerId: number;
  /** Whether that leader had been silent for an election timeout. */
  readonly wasSilent: boolean;
  /** Whether that leader asked for the election. */
  readonly isHandover: boolean;
}

/** The volatile state that a driver may publish. */
export interface SoftState {
  readonly leader: number;
  readonly role: Role;
}

/** Messages between the core and its driver's storage; never on the wire. */
export type LocalMessageType =
  'storage-append' | 'storage-append-response' | 'storage-apply' | 'storage-apply-response';

/** Whether a proposal was accepted. A dropped one is not in the log and is safe to retry. */
export type Outcome = 'ok' | 'dropped';

/** An event for the driver to log; the core itself never logs. */
export type Note =
  | { readonly kind: 'became'; readonly role: Role; readonly term: number; readonly leader: number }
  | { readonly kind: 'quorum-lost'; readonly term: number }
  | { readonly kind: 'entries-lost'; readonly index: number }
  | { readonly kind: 'config-switched'; readonly config: ConfigState }
  | { readonly kind: 'config-refused'; readonly reason: string }
  | { readonly kind: 'snapshot-restored'; readonly index: number; readonly term: number }
  | { readonly kind: 'snapshot-ignored'; readonly index: number; readonly reason: string }
  | { readonly kind: 'transfer-aborted'; readonly to: number };

/** Messages between members. */
export type WireMessageType =
  | 'propose'
  | 'append'
  | 'append-response'
  | 'vote'
  | 'vote-response'
  | 'pre-vote'
  | 'pre-vote-response'
  | 'snapshot'
  | 'heartbeat'
  | 'heartbeat-response'
  | 'timeout-now'
  | 'transfer-leader'
  | 'forget-leader'
  | 'read-index'
  | 'read-index-response';

export type MessageType = LocalMessageType | WireMessageType;

/**
 * All message types share one flat shape, which keeps the hot path monomorphic and the codec simple. Unused fields are
 * zero or empty.
 */
export interface Message {
  readonly type: MessageType;
  readonly to: number;
  readonly from: number;
  /** The sender's term; 0 for proposals, read requests and other local requests. */
  readonly term: number;
  /** Term of the entry at `index`; in a rejection, term of the entry at `rejectHint`. */
  readonly logTerm: number;
  readonly index: number;
  readonly commit: number;
  readonly vote: number;
  /** Marks a rejection. On a heartbeat: the leader needs no response. */
  readonly reject: boolean;
  /**
   * In an append rejection: the highest index at which the logs may match. In a vote request or a heartbeat:
   * the term at `commit`, or 0 if the sender does not tell.
   */
  readonly rejectHint: number;
  /** Identifies a batch of reads or a heartbeat round. In a vote request: {@link FORCED_CAMPAIGN} or 0. */
  readonly context: number;
  readonly entries: readonly Entry[];
  readonly snapshot: Snapshot | null;
  /** In a storage request: the messages to deliver on completion. */
  readonly responses: readonly Message[];
}

/** The `context` of a vote request that results from a leadership transfer, and so overrides the leader's lease. */
export const FORCED_CAMPAIGN = 1;

export const NO_ENTRIES: readonly Entry[] = [];
const NO_MESSAGES: readonly Message[] = [];
const NO_SENDER = { id: NOBODY, term: 0 };

export type MessageFields = Partial<Omit<Message, 'type' | 'to'>>;

/** Creates a message. `from` and `term` default to the sender's, and every other field to zero or empty. */
export function message(
  type: MessageType,
  to: number,
  fields: MessageFields = {},
  sender: { readonly id: number; readonly term: number } = NO_SENDER,
): Message {
  return {
    type,
    to,
    from: fields.from ?? sender.id,
    term: fields.term ?? sender.term,
    logTerm: fields.logTerm ?? 0,
    index: fields.index ?? 0,
    commit: fields.commit ?? 0,
    vote: fields.vote ?? NOBODY,
    reject: fields.reject ?? false,
    rejectHint: fields.rejectHint ?? 0,
    context: fields.context ?? 0,
    entries: fields.entries ?? NO_ENTRIES,
    snapshot: fields.snapshot ?? null,
    responses: fields.responses ?? NO_MESSAGES,
  };
}

/** The response to a read request: everything up to `index` must be applied before the read. */
export interface ReadState {
  readonly index: number;
  readonly context: number;
}

/** The size that counts against `maxUncommittedBytes` and `maxInflightBytes`. */
export function payloadBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  return bytes;
}

/** Approximate overhead of an entry in memory and on the wire, in bytes. */
export const ENTRY_OVERHEAD_BYTES = 24;

/** Payload plus overhead: the size that counts against `maxMessageBytes` and `maxApplyingBytes`. */
export function entriesBytes(entries: readonly Entry[]): number {
  return payloadBytes(entries) + entries.length * ENTRY_OVERHEAD_BYTES;
}

/** The longest prefix of `entries` within `maxBytes`, but at least one entry. */
export function limitEntries(entries: readonly Entry[], maxBytes: number): readonly Entry[] {
  let bytes = 0;
  for (let i = 0; i < entries.length; i++) {
    bytes += (entries[i] as Entry).data.length + ENTRY_OVERHEAD_BYTES;
    if (bytes > maxBytes && i > 0) return entries.slice(0, i);
  }
  return entries;
}
