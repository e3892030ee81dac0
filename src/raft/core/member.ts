/**
 * The state of one Raft member (Raft figure 2), and its outgoing messages.
 *
 * Invariants:
 * - The term never decreases, and a member votes at most once per term.
 * - Data that belongs to a role lives in that role's record, so none of it survives a change of role.
 */
import { assert } from '../../base/assert.ts';
import { type Random, randomBelow } from '../../base/random.ts';
import type { CoreConfig } from './config.ts';
import type { RaftLog } from './log.ts';
import { isVoter } from './membership.ts';
import type { Replicas } from './replica.ts';
import { trace, traceMessage } from './trace.ts';
import {
  type ConfigState,
  type HardState,
  message,
  type Message,
  type MessageFields,
  NOBODY,
  type Note,
  type ReadState,
  type Role,
  type Succession,
  type WireMessageType,
} from './types.ts';

export interface Follower {
  readonly kind: 'follower';
  /** The leader of the current term, or {@link NOBODY} while unknown. */
  leader: number;
}

/** Polls the voters without changing its term or vote (thesis §9.6). */
export interface PreCandidate {
  readonly kind: 'pre-candidate';
  /** Each voter's first response. */
  readonly votes: Map<number, boolean>;
}

export interface Candidate {
  readonly kind: 'candidate';
  /** Each voter's first response. */
  readonly votes: Map<number, boolean>;
}

export interface Leader {
  readonly kind: 'leader';
  /** One record per member, including the leader, whose own copy counts only once it is durable. */
  replicas: Replicas;
  ticksSinceHeartbeat: number;
  /** Ticks into the current election timeout, at whose end the quorum is checked and a transfer expires. */
  ticksSinceCheck: number;
  /** The target of a leadership transfer in progress, or {@link NOBODY}. */
  transferee: number;
  /** No configuration change is accepted until this index is applied. */
  configBarrier: number;
  /** Payload bytes appended in this term and not yet applied. */
  backlogBytes: number;
  readonly reads: LeaderReads;
}

/** Read requests that the leader has not answered yet. */
export interface LeaderReads {
  /** Requests waiting for the first commit of this term. */
  readonly deferred: Message[];
  /** Requests waiting for a quorum to acknowledge their heartbeat round, oldest first, with their read index. */
  readonly unconfirmed: { readonly request: Message; readonly index: number; readonly round: number }[];
  lastRound: number;
  /** The latest round that each member has acknowledged. */
  readonly acknowledged: Map<number, number>;
}

export type RoleState = Follower | PreCandidate | Candidate | Leader;

const NO_REPLICAS: Replicas = new Map();

export class Member {
  readonly id: number;
  readonly config: CoreConfig;
  readonly log: RaftLog;
  readonly #random: Random;
  term: number;
  vote: number;
  /** The latest applied configuration. */
  membership: ConfigState;
  roleState: RoleState = { kind: 'follower', leader: NOBODY };
  /** Ticks since the election timer was last reset. It stands at zero on a leader. */
  idleTicks = 0;
  /** The election timeout, randomized so that split votes are rare (Raft §5.2). */
  electionDueTicks = 0;
  /** Whether the last heartbeat named an acknowledged entry that the log lacks. */
  hasLostEntries = false;
  /** The last leader that it followed, or itself. */
  lastLeader: number = NOBODY;
  /** Whether an election timeout has passed since it heard from that leader. */
  hasTimedOut = false;
  /** Of its last candidacy; null if it was the only voter. */
  succession: Succession | null = null;
  /** Messages that may leave at once. */
  outbox: Message[] = [];
  /** Messages held until all earlier changes to the log and the hard state are on disk. */
  heldOutbox: Message[] = [];
  readStates: ReadState[] = [];
  notes: Note[] = [];

  constructor(
    config: CoreConfig,
    log: RaftLog,
    hardState: HardState,
    membership: ConfigState,
    random: Random,
  ) {
    this.id = config.id;
    this.config = config;
    this.log = log;
    this.#random = random;
    this.term = hardState.term;
    this.vote = hardState.vote;
    this.membership = membership;
  }

  get role(): Role {
    return this.roleState.kind;
  }

  /** The leader of the current term, or {@link NOBODY} while unknown. */
  get leader(): number {
    if (this.roleState.kind === 'follower') return this.roleState.leader;
    return this.roleState.kind === 'leader' ? this.id : NOBODY;
  }

  /** The target of this leader's transfer in progress, or {@link NOBODY}. */
  get transferee(): number {
    return this.roleState.kind === 'leader' ? this.roleState.transferee : NOBODY;
  }

  /** Empty unless this member leads. */
  get replicas(): Replicas {
    return this.roleState.kind === 'leader' ? this.roleState.replicas : NO_REPLICAS;
  }

  get isLearner(): boolean {
    return this.membership.learners.includes(this.id);
  }

  /** Only a voter may lead, and not before it has installed the snapshot that its log starts from. */
  get isElectable(): boolean {
    return isVoter(this.membership, this.id) && this.log.pendingSnapshot === null;
  }

  /** Raft §8: a new leader knows the true commit index only after it commits an entry of its own term. */
  get hasCommittedInTerm(): boolean {
    return this.log.term(this.log.committed) === this.term;
  }

  /** Switches role. The election timer restarts, except for a pre-vote, which must leave no trace if it fails. */
  enter(roleState: RoleState): void {
    this.roleState = roleState;
    this.notes.push({ kind: 'became', role: roleState.kind, term: this.term, leader: this.leader });
    if (roleState.kind === 'pre-candidate') return;
    this.idleTicks = 0;
    this.electionDueTicks = this.config.electionTicks + randomBelow(this.#random, this.config.electionTicks);
    trace(this, ROLE_EVENTS[roleState.kind]);
  }

  /** Becomes a follower of `leader`. The vote is cleared only in a new term (Raft §5.2). */
  follow(leader: number, term: number = this.term): void {
    if (term > this.term) {
      this.term = term;
      this.vote = NOBODY;
    }
    this.enter({ kind: 'follower', leader });
  }

  /** Queues a message. `from` and `term` default to this member's. */
  send(type: WireMessageType, to: number, fields?: MessageFields): void {
    assert(to !== this.id, 'a member sends itself only what waits for durability');
    this.#queue(this.outbox, message(type, to, fields, this));
  }

  /** Queues a vote or an acknowledgement. Others rely on it, so it must first survive a crash (thesis §3.8). */
  sendWhenDurable(type: WireMessageType, to: number, fields?: MessageFields): void {
    this.#queue(this.heldOutbox, message(type, to, fields, this));
  }

  #queue(outbox: Message[], sent: Message): void {
    outbox.push(sent);
    traceMessage(this, 'Send', sent);
  }
}

const ROLE_EVENTS = {
  follower: 'BecomeFollower',
  candidate: 'BecomeCandidate',
  leader: 'BecomeLeader',
} as const;
