/** The options of the consensus core. */
import { assert } from '../../base/assert.ts';
import type { Tracer } from './trace.ts';
import { NOBODY } from './types.ts';

export interface CoreConfig {
  /** This member's id: positive, and never reused by another member. */
  readonly id: number;
  /** The minimum election timeout in ticks. Each actual timeout is random, between 1 and 2 times this. */
  readonly electionTicks: number;
  /** Ticks between heartbeats; less than `electionTicks`. */
  readonly heartbeatTicks: number;
  /** The index that the state machine starts from: 0 or the snapshot's index. */
  readonly applied: number;
  /** Poll the voters before raising the term, so that a partitioned member cannot disrupt the cluster on its return. */
  readonly preVote: boolean;
  /**
   * A leader without a quorum for one election timeout steps down, and members with a live leader ignore vote requests.
   */
  readonly checkQuorum: boolean;
  /** A leader that removes or demotes itself becomes a follower at once. */
  readonly stepDownOnRemoval: boolean;
  /**
   * Vote requests and rejections carry the commit point, since the recipient may not know that a change is committed.
   */
  readonly shareCommitInElections: boolean;
  /** Heartbeats to up-to-date followers request no response, except about once per election timeout. */
  readonly quietHeartbeats: boolean;
  /** `safe` confirms each batch of reads with a quorum; `lease` relies on clocks and requires `checkQuorum`. */
  readonly readOnly: 'safe' | 'lease';
  /** Pipeline writes and applies as storage messages. If false, the driver calls `advance` after each batch. */
  readonly asyncStorage: boolean;
  /** A follower drops proposals instead of forwarding them to the leader. */
  readonly disableProposalForwarding: boolean;
  /** For tests only: accept any configuration change at any time. */
  readonly disableConfigValidation: boolean;
  /** Bytes of entries per append message. A larger entry is sent alone. */
  readonly maxMessageBytes: number;
  /** Append messages in flight to one follower. */
  readonly maxInflightMessages: number;
  /** Payload bytes in flight to one follower; 0 for no limit. */
  readonly maxInflightBytes: number;
  /** Payload bytes that a leader may have appended but not applied before it drops proposals. */
  readonly maxUncommittedBytes: number;
  /** Bytes of committed entries handed to the applier and not yet applied. */
  readonly maxApplyingBytes: number;
  /** Receives every state transition, for checking against the TLA+ specification; null disables tracing. */
  readonly tracer: Tracer | null;
}

/** Defaults for every option except the id. */
export const coreDefaults: Omit<CoreConfig, 'id'> = {
  electionTicks: 10,
  heartbeatTicks: 1,
  applied: 0,
  preVote: true,
  checkQuorum: true,
  stepDownOnRemoval: true,
  shareCommitInElections: true,
  quietHeartbeats: true,
  readOnly: 'safe',
  asyncStorage: true,
  disableProposalForwarding: true,
  disableConfigValidation: false,
  maxMessageBytes: 1024 * 1024,
  maxInflightMessages: 256,
  maxInflightBytes: 8 * 1024 * 1024,
  maxUncommittedBytes: 64 * 1024 * 1024,
  maxApplyingBytes: 16 * 1024 * 1024,
  tracer: null,
};

/** Asserts that the options are consistent. */
export function checkConfig(config: CoreConfig): void {
  assert(config.id > NOBODY, 'the member id is positive');
  assert(config.heartbeatTicks > 0, 'heartbeatTicks is positive');
  assert(config.electionTicks > config.heartbeatTicks, 'electionTicks is greater than heartbeatTicks');
  assert(config.maxInflightMessages > 0, 'maxInflightMessages is positive');
  assert(
    config.maxInflightBytes === 0 || config.maxInflightBytes >= config.maxMessageBytes,
    'one message fits in flight',
  );
  assert(config.maxApplyingBytes > 0, 'maxApplyingBytes is positive');
  assert(config.readOnly !== 'lease' || config.checkQuorum, 'lease reads need checkQuorum');
}
