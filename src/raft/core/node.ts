/**
 * The consensus core's interface to its driver: ticks, requests and messages go in, and {@link Ready} batches of work
 * come out. The core performs no I/O and reads no clock. ADR 41 lists what this design takes from etcd.
 *
 * "Raft §n" in this directory cites the extended Raft paper, and "thesis §n" Diego Ongaro's dissertation.
 *
 * With synchronous storage, the driver completes each batch and calls `advance`. With asynchronous storage, a batch
 * includes `storage-append` and `storage-apply` messages; the driver runs each kind in order and delivers their
 * `responses` on completion, so several batches can be in progress.
 */
import { assert } from '../../base/assert.ts';
import type { Random } from '../../base/random.ts';
import { checkConfig, type CoreConfig } from './config.ts';
import { encodeConfigChange } from './config-codec.ts';
import { dispatch } from './dispatch.ts';
import { startElection, tickElectionTimer } from './election.ts';
import { cancelTransfer, changeConflict, onMembershipChanged, tickLeader } from './leader.ts';
import { RaftLog } from './log.ts';
import { Member } from './member.ts';
import { applyChange, type ConfigChange, isMember, loadConfig } from './membership.ts';
import type { LogReader } from './stable-log.ts';
import { trace, traceSwitch } from './trace.ts';
import {
  APPEND_THREAD,
  APPLY_THREAD,
  type ConfigState,
  type Entry,
  type HardState,
  type Message,
  message,
  type MessageFields,
  NOBODY,
  type Note,
  type Outcome,
  type ReadState,
  type Snapshot,
  type SoftState,
  type WireMessageType,
} from './types.ts';

/** A batch of work for the driver. Null fields are unchanged since the previous batch. */
export interface Ready {
  readonly softState: SoftState | null;
  readonly hardState: HardState | null;
  readonly readStates: readonly ReadState[];
  readonly entries: readonly Entry[];
  readonly snapshot: Snapshot | null;
  readonly committedEntries: readonly Entry[];
  readonly messages: readonly Message[];
  /** Whether the write needs an fsync. A commit index alone does not, since it can be relearned (thesis §3.8). */
  readonly mustSync: boolean;
}

/** The stored state that a member starts from. */
export interface InitialState {
  readonly hardState: HardState;
  readonly config: ConfigState;
}

/** `local-message`: a peer sent a storage message. `unknown-peer`: a response came from outside the configuration. */
export type ReceiveOutcome = Outcome | 'local-message' | 'unknown-peer';

/** One member's Raft state machine. All methods are synchronous, and none is reentrant. */
export class RaftCore {
  /** For reading only, except in tests. */
  readonly state: Member;
  #reportedSoft: SoftState;
  #reportedHard: HardState;
  /** With synchronous storage: the completions that `advance` delivers. */
  #completions: Message[] = [];

  constructor(config: CoreConfig, stable: LogReader, initial: InitialState, random: Random) {
    checkConfig(config);
    const log = new RaftLog(stable, config);
    log.commit(initial.hardState.commit);
    if (config.applied > 0) log.markApplied(config.applied, 0);
    this.state = new Member(config, log, initial.hardState, loadConfig(initial.config), random);
    trace(this.state, 'InitState');
    this.state.follow(NOBODY);
    this.#reportedSoft = this.softState();
    this.#reportedHard = this.hardState();
  }

  softState(): SoftState {
    return { leader: this.state.leader, role: this.state.role };
  }

  hardState(): HardState {
    return { term: this.state.term, vote: this.state.vote, commit: this.state.log.committed };
  }

  /** The latest applied configuration. */
  config(): ConfigState {
    return this.state.membership;
  }

  /** Returns the events to log since the last call. */
  takeNotes(): readonly Note[] {
    return this.state.notes.splice(0);
  }

  tick(): void {
    const { state } = this;
    if (state.roleState.kind === 'leader') tickLeader(state, state.roleState);
    else tickElectionTimer(state);
  }

  /** Starts an election without waiting for the timeout. */
  campaign(): void {
    startElection(this.state);
  }

  /** Proposes payloads as consecutive entries, all or none. */
  propose(payloads: readonly Uint8Array[]): Outcome {
    return this.#request('propose', {
      entries: payloads.map((data) => ({ term: 0, index: 0, kind: 'normal', data })),
    });
  }

  /** Proposes a configuration change. Check {@link configChangeRefusal} first: a conflicting change becomes a no-op. */
  proposeConfigChange(change: ConfigChange): Outcome {
    const data = encodeConfigChange(change);
    return this.#request('propose', { entries: [{ term: 0, index: 0, kind: 'config', data }] });
  }

  /**
   * Why `change` should not be proposed now, or null. A leader must first commit an entry of its term, or its change
   * could compete with an uncommitted one of an earlier leader (Ongaro's 2015 correction to thesis §4.1).
   */
  configChangeRefusal(change: ConfigChange): string | null {
    if (!this.state.hasCommittedInTerm) return 'nothing of this term is committed yet';
    return changeConflict(this.state, change);
  }

  /** Puts a committed change into effect and returns the configuration. Call it for every `config` entry, in order. */
  applyConfigChange(change: ConfigChange): ConfigState {
    const { state } = this;
    const result = applyChange(state.membership, change);
    if (!result.ok) {
      // Validation is deterministic, so every member skips the same change.
      state.notes.push({ kind: 'config-refused', reason: result.reason });
      return state.membership;
    }
    traceSwitch(state, result.value.voters);
    state.membership = result.value;
    state.notes.push({ kind: 'config-switched', config: result.value });
    if (state.roleState.kind === 'leader') onMembershipChanged(state, state.roleState, change);
    // A candidate that has lost its seat must not win with the votes still in flight.
    else if (state.role !== 'follower' && !state.isElectable) state.follow(NOBODY);
    return result.value;
  }

  /** Handles a message from a peer, or a response from storage. */
  receive(received: Message): ReceiveOutcome {
    const { type, from } = received;
    if (from !== APPEND_THREAD && from !== APPLY_THREAD) {
      if (type.startsWith('storage-')) return 'local-message';
      // Requests from non-members are served: the sender may have a newer configuration (thesis §4.1).
      if (!isMember(this.state.membership, from) && type.endsWith('-response')) return 'unknown-peer';
    }
    return dispatch(this.state, received);
  }

  /** Requests a read index, which arrives in `readStates`. `context` must never be reused. */
  readIndex(context: number): void {
    this.#request('read-index', { context });
  }

  transferLeadership(to: number): void {
    this.#request('transfer-leader', { from: to });
  }

  /** Ends the leader's lease on this follower, so that it can vote at once. The term is unchanged. */
  forgetLeader(): void {
    this.#request('forget-leader', {});
  }

  /** Gives up leadership for a reason that only the driver can see, such as a stalled disk. */
  stepDown(): void {
    const { state } = this;
    if (state.roleState.kind !== 'leader') return;
    cancelTransfer(state, state.roleState);
    state.follow(NOBODY);
  }

  /** Reports that messages to `id` were probably lost. */
  reportUnreachable(id: number): void {
    this.state.replicas.get(id)?.onStreamBroken();
  }

  /** Reports the end of a snapshot transfer to `id`. */
  reportSnapshot(id: number, outcome: 'sent' | 'failed'): void {
    this.state.replicas.get(id)?.onSnapshotEnded(outcome === 'sent');
  }

  /** Whether {@link ready} would return any work. */
  hasReady(): boolean {
    const { outbox, heldOutbox, readStates, log } = this.state;
    if (outbox.length > 0 || heldOutbox.length > 0 || readStates.length > 0) return true;
    return this.#softChanged() || this.#hardChanged() || log.hasWrites() || log.hasEntriesToApply();
  }

  /** Returns the work that has accumulated since the last call. */
  ready(): Ready {
    assert(this.#completions.length === 0, 'advance is called after each ready set');
    const { state } = this;
    const { log, outbox: messages, heldOutbox: held } = state;
    const entries = log.takeEntriesToWrite();
    const ready: Ready = {
      softState: this.#softChanged() ? this.softState() : null,
      hardState: this.#hardChanged() ? this.hardState() : null,
      readStates: state.readStates,
      entries,
      snapshot: log.takeSnapshotToWrite(),
      committedEntries: log.takeEntriesToApply(),
      messages,
      mustSync: entries.length > 0 || this.#termOrVoteChanged(),
    };
    this.#reportedSoft = ready.softState ?? this.#reportedSoft;
    this.#reportedHard = ready.hardState ?? this.#reportedHard;
    state.outbox = [];
    state.heldOutbox = [];
    state.readStates = [];
    if (state.config.asyncStorage) {
      addStorageRequests(state, ready, held, messages);
    } else {
      // A synchronous driver writes before it sends, so held messages for peers can go with the batch.
      for (const each of held) (each.to === state.id ? this.#completions : messages).push(each);
      addWriteCompletion(state, ready, this.#completions);
      if (ready.committedEntries.length > 0) this.#completions.push(applyCompletion(state, ready));
    }
    trace(state, 'Ready');
    return ready;
  }

  /** With synchronous storage: reports that the last batch was written, sent and applied. */
  advance(): void {
    assert(!this.state.config.asyncStorage, 'asynchronous storage answers by messages');
    for (const completion of this.#completions.splice(0)) dispatch(this.state, completion);
  }

  /** Handles a local request like one from a peer, so that a follower can forward it. */
  #request(type: WireMessageType, fields: MessageFields): Outcome {
    const { id } = this.state;
    return dispatch(this.state, message(type, id, fields, { id, term: 0 }));
  }

  #softChanged(): boolean {
    return this.state.leader !== this.#reportedSoft.leader || this.state.role !== this.#reportedSoft.role;
  }

  #hardChanged(): boolean {
    return this.#termOrVoteChanged() || this.state.log.committed !== this.#reportedHard.commit;
  }

  #termOrVoteChanged(): boolean {
    return this.state.term !== this.#reportedHard.term || this.state.vote !== this.#reportedHard.vote;
  }
}

/** Adds the requests for the log writer and the applier to `messages`. The write releases the `held` messages. */
function addStorageRequests(member: Member, ready: Ready, held: Message[], messages: Message[]): void {
  const { hardState, entries, snapshot, committedEntries } = ready;
  const from = member.id;
  if (hardState !== null || entries.length > 0 || snapshot !== null || held.length > 0) {
    addWriteCompletion(member, ready, held);
    const { term, vote, commit } = hardState ?? UNCHANGED;
    messages.push(
      message('storage-append', APPEND_THREAD, {
        from,
        term,
        vote,
        commit,
        entries,
        snapshot,
        responses: held,
      }),
    );
  }
  if (committedEntries.length > 0) {
    const responses = [applyCompletion(member, ready)];
    messages.push(message('storage-apply', APPLY_THREAD, { from, entries: committedEntries, responses }));
  }
}

/** How a `storage-append` message says that there is no hard state to write. */
const UNCHANGED: HardState = { term: 0, vote: NOBODY, commit: 0 };

/** The completion covers the whole tail, not only this batch: a change of term voids the completions in flight. */
function addWriteCompletion({ id, term, log }: Member, { snapshot }: Ready, responses: Message[]): void {
  if (log.isDurable && snapshot === null) return;
  const index = log.isDurable ? 0 : log.lastIndex();
  const logTerm = log.isDurable ? 0 : log.lastTerm();
  responses.push(
    message('storage-append-response', id, { from: APPEND_THREAD, term, index, logTerm, snapshot }),
  );
}

function applyCompletion({ id }: Member, ready: Ready): Message {
  return message('storage-apply-response', id, { from: APPLY_THREAD, entries: ready.committedEntries });
}
