/**
 * The interface to Raft for the rest of swarmd. It runs the state machine and tracks the callers waiting on the driver.
 *
 * Invariants:
 * - Entries are applied once, in the driver's order.
 * - Every caller gets exactly one result.
 * - A read resolves only after its read index is applied.
 */
import { assert, assertNever } from '../base/assert.ts';
import { SwarmdError } from '../base/errors.ts';
import { AbortListeners } from './abort-listeners.ts';
import { RaftDriver } from './driver.ts';
import type {
  CommittedEntry,
  DriverStatus,
  FromDriver,
  MembershipCall,
  RefusedFrames,
  ToDriver,
} from './transport/thread-messages.ts';
import { logFailed } from './proposals.ts';
import { noLeader } from './reads.ts';
import type {
  ProposeOutcome,
  RaftMetrics,
  RaftMember,
  RaftNodeDependencies,
  RaftNodeEvents,
  RaftNodeOptions,
  RaftStatus,
} from './types.ts';

interface Proposal {
  readonly id: number;
  readonly signal: AbortSignal;
  readonly resolve: (outcome: ProposeOutcome) => void;
}

interface Read {
  readonly id: number;
  readonly signal: AbortSignal;
  readonly resolve: (index: number) => void;
  readonly reject: (error: Error) => void;
}

const NOTHING = new Uint8Array(0);
const GAVE_UP = 'the caller gave up';

/** One member of the Raft cluster. */
export class RaftNode {
  readonly #events: RaftNodeEvents;
  readonly #post: (message: ToDriver) => void;
  readonly #defer: (run: () => void) => void;
  readonly #proposals = new Map<number, Proposal>();
  readonly #reads = new Map<number, Read>();
  readonly #calls = new Map<number, (error: Error | null) => void>();
  readonly #measures = new Map<number, (metrics: RaftMetrics | null) => void>();
  readonly #proposalAborts = new AbortListeners<Proposal>((proposal) => {
    this.#settle(proposal.id, { kind: 'unknown', reason: GAVE_UP });
  });
  readonly #readAborts = new AbortListeners<Read>((read, reason) => {
    this.#reads.delete(read.id);
    read.reject(reason as Error);
  });
  /** Confirmed reads whose index is not applied yet. */
  #unapplied: { readonly index: number; readonly ids: readonly number[] }[] = [];
  #lastId = 0;
  #applied = 0;
  /** The remaining pieces of the snapshot in progress. */
  #snapshot: Iterator<Uint8Array> | null = null;
  /** The state machine's `removedBytes` at the start of the last snapshot or at the last restore. */
  #removedBefore = 0;
  #commitIndex = 0;
  #status: DriverStatus | null = null;
  #phase: 'running' | 'stopping' | 'ended' = 'running';
  #stopped: Promise<void> | null = null;
  #onStopped: () => void = () => {};

  /** `post` sends a message to the driver. */
  constructor(events: RaftNodeEvents, post: (message: ToDriver) => void) {
    this.#events = events;
    this.#post = post;
    this.#defer = events.defer ?? ((run) => void setImmediate(run));
  }

  /**
   * Opens a member with its driver in this thread. Rejects with CORRUPT (damaged log), FAILED_PRECONDITION
   * (another member's storage, or an empty one with neither `bootstrap` nor `join`), or a storage error.
   */
  static async open(options: RaftNodeOptions, deps: RaftNodeDependencies): Promise<RaftNode> {
    let driver: RaftDriver | null = null;
    const early: ToDriver[] = [];
    const post = (message: ToDriver): void => {
      if (driver === null) early.push(message);
      else driver.take(message);
    };
    const node = new RaftNode(deps, post);
    driver = await RaftDriver.open(options, { ...deps, emit: (message) => node.take(message) });
    for (const message of early) driver.take(message);
    return node;
  }

  /** Handles a message from the driver. Exceptions of the state machine propagate. */
  take(message: FromDriver): void {
    switch (message.kind) {
      case 'status':
        return this.#onStatus(message.status);
      case 'apply':
        return this.#apply(message.entries, message.commitIndex);
      case 'restore':
        this.#snapshot = null;
        this.#events.stateMachine.restore(message.state, message.index);
        this.#removedBefore = this.#removedBytes();
        this.#commitIndex = Math.max(this.#commitIndex, message.index);
        return this.#noteApplied(message.index);
      case 'take-snapshot': {
        const { stateMachine } = this.#events;
        assert(message.index === this.#applied, 'a snapshot is taken where the driver asked for it');
        this.#removedBefore = this.#removedBytes();
        const pieces = stateMachine.snapshot()[Symbol.iterator]();
        this.#snapshot = pieces;
        const send = (): void => this.#sendSnapshot(message.index, pieces);
        return stateMachine.flush === undefined ? send() : void stateMachine.flush().then(send);
      }
      case 'not-committed':
        for (const id of message.ids) this.#settle(id, message.outcome);
        return;
      case 'read':
        this.#unapplied.push(message);
        return this.#resolveReads();
      case 'read-failed':
        for (const id of message.ids) this.#failRead(id, message.error);
        return;
      case 'called':
        return this.#calls.get(message.id)?.(message.error);
      case 'measured':
        return this.#measures.get(message.id)?.(message.metrics);
      case 'fatal':
        return this.#onFatal(message.error);
      case 'stopped':
        return this.#terminate(new SwarmdError('CANCELLED', 'the node is stopping'), 'the node is stopping');
      default:
        return assertNever(message);
    }
  }

  /** Proposes one entry. Never rejects: a refusal and an unknown result are both outcomes. */
  propose(data: Uint8Array, signal: AbortSignal): Promise<ProposeOutcome> {
    if (this.#phase !== 'running')
      return Promise.resolve({ kind: 'refused', reason: 'stopping', leaderId: null });
    if (signal.aborted) return Promise.resolve({ kind: 'unknown', reason: GAVE_UP });
    return new Promise((resolve) => {
      const id = ++this.#lastId;
      const proposal: Proposal = { id, signal, resolve };
      this.#proposals.set(id, proposal);
      this.#proposalAborts.add(signal, proposal);
      this.#post({ kind: 'propose', id, data });
    });
  }

  /**
   * Resolves with a read index once everything up to it is applied here: a read of the state machine then sees
   * every write acknowledged before this call. Rejects with NO_LEADER, or the signal's reason.
   */
  readIndex(signal: AbortSignal): Promise<number> {
    if (this.#phase !== 'running' || this.#status?.leaderId === null) return Promise.reject(noLeader('read'));
    if (signal.aborted) return Promise.reject(signal.reason as Error);
    return new Promise((resolve, reject) => {
      const id = ++this.#lastId;
      const read: Read = { id, signal, resolve, reject };
      this.#reads.set(id, read);
      this.#readAborts.add(signal, read);
      this.#post({ kind: 'read', id });
    });
  }

  /** Handles a frame from a peer. A malformed or misaddressed one is counted and dropped. */
  receive(frame: Uint8Array): void {
    if (this.#phase === 'running') this.#post({ kind: 'frame', frame });
  }

  /** Counts a frame that was dropped unread because its sender is not a manager of this cluster. */
  refuseFrame(): void {
    if (this.#phase === 'running') this.#post({ kind: 'uninvited' });
  }

  /** Records a member's new address before a leader has written it to the log. */
  noteAddress(memberId: number, address: string): void {
    if (this.#phase === 'running') this.#post({ kind: 'moved', memberId, address });
  }

  /** The members with their most recent addresses, from the log or {@link noteAddress}. */
  reach(): readonly RaftMember[] {
    return this.#driverStatus().reach;
  }

  /** Counts of dropped frames. */
  refusedFrames(): RefusedFrames {
    return this.#driverStatus().refusedFrames;
  }

  /** Adds a member as a learner and, if it is to vote, promotes it once it has caught up. Leader only. */
  addMember(member: RaftMember, signal: AbortSignal): Promise<void> {
    return this.#call({ kind: 'add', member }, signal);
  }

  /** Removes a member, and resolves once the change is applied. Leader only. */
  removeMember(memberId: number, signal: AbortSignal): Promise<void> {
    return this.#call({ kind: 'remove', memberId }, signal);
  }

  /** Transfers leadership to `to`, or if null to the most up-to-date voter. Leader only. */
  transferLeadership(to: number | null, signal: AbortSignal): Promise<void> {
    return this.#call({ kind: 'transfer', to }, signal);
  }

  status(): RaftStatus {
    const { role, term, leaderId, memberId, commitIndex, members, expelled, succession } =
      this.#driverStatus();
    return {
      role,
      term,
      leaderId,
      memberId,
      commitIndex: Math.max(commitIndex, this.#commitIndex),
      appliedIndex: this.#applied,
      members,
      expelled,
      ...(succession && { succession }),
    };
  }

  /** The driver's metrics; null if the node is stopping or the signal aborts first. */
  measure(signal: AbortSignal): Promise<RaftMetrics | null> {
    if (this.#phase !== 'running' || signal.aborted) return Promise.resolve(null);
    return new Promise((resolve) => {
      const id = ++this.#lastId;
      const settle = (metrics: RaftMetrics | null): void => {
        this.#measures.delete(id);
        signal.removeEventListener('abort', onAbort);
        resolve(metrics);
      };
      const onAbort = (): void => settle(null);
      signal.addEventListener('abort', onAbort, { once: true });
      this.#measures.set(id, settle);
      this.#post({ kind: 'measure', id });
    });
  }

  /** Reports a fatal error of the state machine, which stops the driver and this node. */
  fail(error: Error): void {
    this.#post({ kind: 'failed', error });
  }

  /** Stops the driver, which closes the storage. Proposals in flight get the outcome `unknown`. Idempotent. */
  stop(): Promise<void> {
    this.#stopped ??= new Promise((resolve) => {
      this.#onStopped = resolve;
      if (this.#phase === 'running') this.#phase = 'stopping';
      this.#post({ kind: 'stop' });
    });
    return this.#stopped;
  }

  #driverStatus(): DriverStatus {
    assert(this.#status !== null, 'a node is used once it is open');
    return this.#status;
  }

  #onStatus(status: DriverStatus): void {
    const isFirst = this.#status === null;
    this.#status = status;
    if (!isFirst && this.#phase !== 'ended') this.#events.onStatus(this.status());
  }

  #apply(entries: readonly CommittedEntry[], commitIndex: number): void {
    const { stateMachine } = this.#events;
    this.#commitIndex = Math.max(this.#commitIndex, commitIndex);
    for (const { index, data, proposal } of entries) {
      const result = data.length > 0 ? stateMachine.apply(index, data) : undefined;
      this.#applied = index;
      if (proposal !== 0) this.#settle(proposal, { kind: 'committed', index, result });
    }
    this.#noteApplied(this.#applied);
  }

  #removedBytes(): number {
    return this.#events.stateMachine.removedBytes ?? 0;
  }

  /** Sends one piece of a snapshot per event loop iteration, until it is complete or superseded. */
  #sendSnapshot(index: number, pieces: Iterator<Uint8Array>): void {
    if (this.#snapshot !== pieces || this.#phase !== 'running') return;
    const { value: state = NOTHING, done: isLast = false } = pieces.next() as IteratorResult<
      Uint8Array,
      undefined
    >;
    this.#post({ kind: 'snapshot', index, state, isLast });
    if (isLast) this.#snapshot = null;
    else this.#defer(() => this.#sendSnapshot(index, pieces));
  }

  #noteApplied(index: number): void {
    this.#applied = index;
    this.#post({ kind: 'applied', index, removedBytes: this.#removedBytes() - this.#removedBefore });
    this.#resolveReads();
  }

  #resolveReads(): void {
    if (this.#unapplied.length === 0) return;
    const ready = this.#unapplied.filter(({ index }) => index <= this.#applied);
    this.#unapplied = this.#unapplied.filter(({ index }) => index > this.#applied);
    for (const { index, ids } of ready) {
      for (const id of ids) this.#takeRead(id)?.resolve(index);
    }
  }

  #failRead(id: number, error: Error): void {
    this.#takeRead(id)?.reject(error);
  }

  #takeRead(id: number): Read | null {
    const read = this.#reads.get(id);
    if (read === undefined) return null;
    this.#reads.delete(id);
    this.#readAborts.remove(read.signal, read);
    return read;
  }

  #settle(id: number, outcome: ProposeOutcome): void {
    const proposal = this.#proposals.get(id);
    if (proposal === undefined) return;
    this.#proposals.delete(id);
    this.#proposalAborts.remove(proposal.signal, proposal);
    proposal.resolve(outcome);
  }

  #call(call: MembershipCall, signal: AbortSignal): Promise<void> {
    if (this.#phase !== 'running')
      return Promise.reject(new SwarmdError('CANCELLED', 'the node is stopping'));
    if (signal.aborted) return Promise.reject(signal.reason as Error);
    return new Promise((resolve, reject) => {
      const id = ++this.#lastId;
      const onAbort = (): void => {
        this.#post({ kind: 'cancel', id });
        this.#calls.get(id)?.(signal.reason as Error);
      };
      signal.addEventListener('abort', onAbort, { once: true });
      this.#calls.set(id, (error) => {
        this.#calls.delete(id);
        signal.removeEventListener('abort', onAbort);
        if (error === null) resolve();
        else reject(error);
      });
      this.#post({ kind: 'call', id, call });
    });
  }

  #onFatal(error: Error): void {
    if (this.#phase === 'ended') return;
    this.#terminate(error, logFailed(error));
    this.#events.onFatal(error);
  }

  /** Fails every waiting caller. */
  #terminate(error: Error, reason: string): void {
    this.#phase = 'ended';
    for (const id of [...this.#proposals.keys()]) this.#settle(id, { kind: 'unknown', reason });
    for (const id of [...this.#reads.keys()]) this.#failRead(id, noLeader('read'));
    for (const done of [...this.#calls.values()]) done(error);
    for (const done of [...this.#measures.values()]) done(null);
    this.#onStopped();
  }
}
