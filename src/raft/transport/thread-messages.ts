/**
 * The messages between the two halves of a member: the driver (consensus, log, peers) and the node (the state machine
 * and its users).
 *
 * They hold only plain data, byte arrays and errors, so the halves can run in different threads. Each direction is
 * FIFO, so a response that follows an entry is handled after that entry is applied.
 */
import type { ProposeOutcome, RaftMember, RaftMetrics, RaftStatus } from '../types.ts';

/** A membership change or a leadership transfer; the response is `called`. */
export type MembershipCall =
  | { readonly kind: 'add'; readonly member: RaftMember }
  | { readonly kind: 'remove'; readonly memberId: number }
  | { readonly kind: 'transfer'; readonly to: number | null };

/** From the node to the driver. The node assigns the ids and never reuses one. */
export type ToDriver =
  | { readonly kind: 'propose'; readonly id: number; readonly data: Uint8Array }
  | { readonly kind: 'read'; readonly id: number }
  | { readonly kind: 'call'; readonly id: number; readonly call: MembershipCall }
  /** Aborts a `call`. */
  | { readonly kind: 'cancel'; readonly id: number }
  /** From a peer. */
  | { readonly kind: 'frame'; readonly frame: Uint8Array }
  /** A frame was dropped unread because its sender is not a manager of this cluster. */
  | { readonly kind: 'uninvited' }
  /** A member has a new address. */
  | { readonly kind: 'moved'; readonly memberId: number; readonly address: string }
  /** A member's process has exited, according to its host. */
  | { readonly kind: 'ended'; readonly memberId: number }
  /** Everything up to `index` is applied; `removedBytes` were deleted from the state since the last snapshot began. */
  | { readonly kind: 'applied'; readonly index: number; readonly removedBytes: number }
  /** The next piece of the response to `take-snapshot`. The last piece may be empty. */
  | {
      readonly kind: 'snapshot';
      readonly index: number;
      readonly state: Uint8Array;
      readonly isLast: boolean;
    }
  /** Requests metrics; the response is `measured`. */
  | { readonly kind: 'measure'; readonly id: number }
  /** The state machine failed. */
  | { readonly kind: 'failed'; readonly error: Error }
  | { readonly kind: 'stop' };

/** A committed entry. `data` is empty for no-ops and configuration changes, which the state machine skips. */
export interface CommittedEntry {
  readonly index: number;
  readonly data: Uint8Array;
  /** The id of the local proposal that produced this entry, or 0. */
  readonly proposal: number;
}

/** Counts of dropped frames, by reason. */
export interface RefusedFrames {
  /** Could not be decoded. */
  readonly malformed: number;
  /** From a force-removed member. */
  readonly expelled: number;
  /** Addressed to another member, such as the previous one at this address. */
  readonly misaddressed: number;
  /** From a sender that is not, or is no longer, a manager of this cluster. */
  readonly uninvited: number;
}

/** The driver's view of the cluster. */
export interface DriverStatus extends Omit<RaftStatus, 'appliedIndex'> {
  /** The members with their most recent addresses, from the log or a `moved` message. */
  readonly reach: readonly RaftMember[];
  readonly refusedFrames: RefusedFrames;
}

/** The outcome of a proposal that is not known to have committed. */
export type NotCommitted = Exclude<ProposeOutcome, { readonly kind: 'committed' }>;

/** From the driver to the node. */
export type FromDriver =
  | { readonly kind: 'status'; readonly status: DriverStatus }
  | { readonly kind: 'apply'; readonly entries: readonly CommittedEntry[]; readonly commitIndex: number }
  /** Replaces the whole state. */
  | { readonly kind: 'restore'; readonly index: number; readonly state: Uint8Array }
  /** Requests a snapshot of the state at this point in the stream; `index` is the last entry sent before it. */
  | { readonly kind: 'take-snapshot'; readonly index: number }
  | { readonly kind: 'not-committed'; readonly ids: readonly number[]; readonly outcome: NotCommitted }
  /** These reads may proceed once `index` is applied. */
  | { readonly kind: 'read'; readonly ids: readonly number[]; readonly index: number }
  | { readonly kind: 'read-failed'; readonly ids: readonly number[]; readonly error: Error }
  | { readonly kind: 'called'; readonly id: number; readonly error: Error | null }
  | { readonly kind: 'measured'; readonly id: number; readonly metrics: RaftMetrics }
  /** The storage or an assertion failed, and the driver has stopped working. */
  | { readonly kind: 'fatal'; readonly error: Error }
  | { readonly kind: 'stopped' };
