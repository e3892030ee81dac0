/**
 * The Raft event loop, which connects the consensus core to the clock, the disk and the network.
 *
 * Each event (a proposal, a message, a tick, a completed write) updates the core at once and schedules an iteration. An
 * iteration takes one `Ready` batch and distributes its work, so events that arrive together are written and sent
 * together, and the leader writes in parallel with sending. The state machine and its users, in this thread or another,
 * are reached only through `transport/thread-messages.ts`.
 *
 * Invariants:
 * - Only this thread touches the core.
 * - Entries are sent to the state machine once, in order.
 * - Nothing is acknowledged after a disk failure or a failed assertion.
 */
import { assert, assertNever } from '../base/assert.ts';
import type { Timer } from '../base/clock.ts';
import { errorMessage, type SwarmdError, toSwarmdError } from '../base/errors.ts';
import { Applier } from './applier.ts';
import { decodeFrame, receiverOf, senderOf, type SnapshotChunk } from './transport/codec.ts';
import { soleVoter } from './core/membership.ts';
import { RaftCore, type Ready } from './core/node.ts';
import { APPEND_THREAD, APPLY_THREAD, type Message, NOBODY } from './core/types.ts';
import { LogWriter } from './storage/log-writer.ts';
import { MessageSender, transmit } from './transport/message-sender.ts';
import type { MemberTable } from './members.ts';
import type {
  DriverStatus,
  FromDriver,
  NotCommitted,
  RefusedFrames,
  ToDriver,
} from './transport/thread-messages.ts';
import { driverStatus, isNews } from './driver-status.ts';
import { MembershipCalls, stopping } from './membership-calls.ts';
import { logNotes } from './core-log.ts';
import { coreConfig, type ResolvedOptions, resolveOptions } from './options.ts';
import { logFailed, Proposals } from './proposals.ts';
import { noLeader, Reads } from './reads.ts';
import { transferWhenRemoved } from './reconfiguration.ts';
import { FastFailover } from './fast-failover.ts';
import { SnapshotReceiver, SnapshotSender } from './snapshot/transfer.ts';
import { prepareStorage, type Started } from './startup.ts';
import type { RaftStorage } from './storage/interface.ts';
import type { RaftEnvironment, RaftNodeOptions } from './types.ts';
import { DiskPatience } from './core/disk-patience.ts';
import { VoteGuard } from './core/vote-guard.ts';

export interface RaftDriverDependencies extends RaftEnvironment {
  /** Sends a message to the node. */
  emit(message: FromDriver): void;
}

/** Runs one member's consensus: its log, its elections and its traffic with peers. */
export class RaftDriver {
  readonly #options: ResolvedOptions;
  readonly #deps: RaftDriverDependencies;
  readonly #storage: RaftStorage;
  readonly #core: RaftCore;
  readonly #votes: VoteGuard;
  readonly #patience: DiskPatience;
  readonly #members: MemberTable;
  readonly #writer: LogWriter;
  readonly #proposals: Proposals;
  readonly #reads: Reads;
  readonly #applier: Applier;
  readonly #messages: MessageSender;
  readonly #snapshotSender: SnapshotSender;
  readonly #snapshotReceiver: SnapshotReceiver;
  readonly #calls: MembershipCalls;
  readonly #failover: FastFailover;
  readonly #defer: (run: () => void) => void;
  #phase: 'running' | 'stopping' | 'stopped' | 'failed' = 'running';
  #iterationQueued = false;
  #tickTimer: Timer | null = null;
  #status: DriverStatus;
  /** A sole voter skips the election timeout: it campaigns as soon as it has applied its committed entries. */
  #campaignWhenCaughtUp = true;
  #refusedFrames: RefusedFrames = {
    malformed: 0,
    expelled: 0,
    misaddressed: 0,
    uninvited: 0,
  };

  /**
   * Opens a member on its storage and starts it. Rejects with CORRUPT (damaged log), FAILED_PRECONDITION
   * (another member's storage, or an empty one with neither `bootstrap` nor `join`), or a storage error.
   */
  static async open(options: RaftNodeOptions, deps: RaftDriverDependencies): Promise<RaftDriver> {
    let driver: RaftDriver;
    try {
      const started = await prepareStorage(options, (state, index) => {
        deps.emit({ kind: 'restore', index, state });
      });
      driver = new RaftDriver(resolveOptions(options), deps, started);
    } catch (error) {
      await options.storage.close();
      throw error;
    }
    deps.emit({ kind: 'status', status: driver.#status });
    driver.#armTick();
    driver.#wake();
    return driver;
  }

  private constructor(options: ResolvedOptions, deps: RaftDriverDependencies, started: Started) {
    const { stable, members, hardState, stateBytes = 0 } = started;
    const { storage, memberId } = options;
    const applied = stable.snapshot()?.index ?? 0;
    this.#options = options;
    this.#deps = deps;
    this.#storage = storage;
    this.#members = members;
    this.#defer = deps.defer ?? ((run) => void setImmediate(run));
    this.#reads = new Reads(deps.random);
    this.#proposals = new Proposals((ids, outcome) => this.#notCommitted(ids, outcome));
    const initial = { hardState, config: stable.snapshotConfig() };
    this.#core = new RaftCore(coreConfig(options, applied), stable, initial, deps.random);
    this.#votes = new VoteGuard(this.#core.state);
    this.#patience = new DiskPatience(this.#core.state);
    this.#writer = new LogWriter(
      { storage, stable, hardState, monotonicMs: () => deps.clock.monotonicMs() },
      {
        onDurable: (responses) => this.#guard(() => this.#deliver(responses)),
        onInstalled: (snapshot, state) => this.#guard(() => this.#applier.installed(snapshot, state)),
        onCommitDurable: () => this.#guard(() => this.#applier.drain()),
        onFailed: (error) => this.#fail(error),
      },
    );
    this.#applier = new Applier(
      options,
      {
        core: this.#core,
        stable,
        members,
        proposals: this.#proposals,
        log: deps.log,
        emit: (message) => deps.emit(message),
        monotonicMs: () => deps.clock.monotonicMs(),
        ensureCommit: (index) => this.#writer.ensureCommit(index),
        onFailed: (error) => this.#fail(error),
      },
      applied,
      stateBytes,
    );
    const sendTo = (to: number, frame: Uint8Array): void => transmit(deps.transport, members, to, [frame]);
    this.#snapshotSender = new SnapshotSender(storage, sendTo, (to, outcome) => {
      this.#guard(() => this.#core.reportSnapshot(to, outcome));
    });
    this.#snapshotReceiver = new SnapshotReceiver(memberId, sendTo);
    this.#messages = new MessageSender(
      this.#core.state,
      members,
      deps.transport,
      this.#snapshotSender,
      deps.clock,
    );
    this.#calls = new MembershipCalls(options.promotionLagEntries, {
      core: this.#core,
      members,
      proposals: this.#proposals,
      isRunning: () => this.#phase === 'running',
      wake: () => this.#wake(),
      guard: (run) => this.#guard(run),
      emit: (message) => deps.emit(message),
    });
    this.#failover = new FastFailover(this.#core, deps, () => this.#guard(() => this.#core.campaign()));
    this.#status = this.#computeStatus();
  }

  /** Handles a message from the node. */
  take(message: ToDriver): void {
    if (message.kind === 'stop') return void this.#stop();
    if (this.#phase !== 'running') return this.#refuse(message);
    this.#guard(() => this.#onMessage(message));
  }

  /** Fails a request that arrived after the driver stopped. */
  #refuse(message: ToDriver): void {
    switch (message.kind) {
      case 'propose':
        return this.#notCommitted([message.id], { kind: 'refused', reason: 'stopping', leaderId: null });
      case 'read':
        return this.#deps.emit({ kind: 'read-failed', ids: [message.id], error: noLeader('read') });
      case 'call':
        return this.#deps.emit({ kind: 'called', id: message.id, error: stopping() });
      default:
    }
  }

  #onMessage(message: Exclude<ToDriver, { kind: 'stop' }>): void {
    switch (message.kind) {
      case 'propose':
        return this.#propose(message.id, message.data);
      case 'read':
        if (this.#core.state.leader !== 0) return this.#reads.enqueue(message.id);
        return this.#deps.emit({ kind: 'read-failed', ids: [message.id], error: noLeader('read') });
      case 'call':
        return void this.#calls.run(message.id, message.call);
      case 'cancel':
        return this.#calls.cancel(message.id);
      case 'frame':
        return this.#onFrame(message.frame);
      case 'uninvited':
        return this.#countRefused('uninvited');
      case 'moved':
        this.#members.moved(message.memberId, message.address);
        return this.#publish();
      case 'ended':
        return this.#failover.onProcessExit(message.memberId);
      case 'applied':
        return this.#applier.applied(message.index, message.removedBytes);
      case 'snapshot':
        return this.#applier.onSnapshotPiece(message.index, message.state, message.isLast);
      case 'measure': {
        const metrics = { ...this.#applier.measure(), logWrites: this.#writer.durations.read() };
        return this.#deps.emit({ kind: 'measured', id: message.id, metrics });
      }
      case 'failed':
        throw message.error;
      default:
        return assertNever(message);
    }
  }

  #propose(id: number, data: Uint8Array): void {
    const { leaderId } = this.#status;
    if (data.length > this.#options.maxEntryBytes)
      return this.#notCommitted([id], { kind: 'refused', reason: 'too-large', leaderId });
    if (this.#core.state.role !== 'leader')
      return this.#notCommitted([id], { kind: 'refused', reason: 'not-leader', leaderId });
    this.#proposals.enqueue(id, data, leaderId);
  }

  #notCommitted(ids: readonly number[], outcome: NotCommitted): void {
    this.#deps.emit({ kind: 'not-committed', ids, outcome });
  }

  /** Counts and drops frames that are malformed, from a force-removed member, or addressed to another member. */
  #onFrame(data: Uint8Array): void {
    const frame = decodeFrame(data);
    if (frame === null) {
      return this.#countRefused('malformed');
    }
    if (this.#members.isExpelled(senderOf(frame))) {
      return this.#countRefused('expelled');
    }
    if (receiverOf(frame) !== this.#options.memberId) return this.#countRefused('misaddressed');
    if (frame.kind === 'snapshot-ack') this.#snapshotSender.onAck(frame.ack);
    else if (frame.kind === 'contacts') this.#members.learn(frame.list.contacts, frame.list.index);
    else if (frame.kind === 'snapshot-chunk') this.#onChunk(frame.chunk);
    else if (
      frame.message.type !== 'snapshot' &&
      this.#votes.admits(frame.message) &&
      this.#patience.admits(frame.message)
    )
      this.#core.receive(frame.message);
  }

  #countRefused(reason: keyof RefusedFrames): void {
    this.#refusedFrames = { ...this.#refusedFrames, [reason]: this.#refusedFrames[reason] + 1 };
    this.#publish();
  }

  /** Stops and closes the storage. Proposals in flight get the outcome `unknown`. */
  async #stop(): Promise<void> {
    if (this.#phase === 'stopping' || this.#phase === 'stopped') return;
    if (this.#phase === 'running') this.#phase = 'stopping';
    this.#tickTimer?.cancel();
    this.#failover.stop();
    this.#messages.flush();
    this.#snapshotSender.stopAll();
    this.#proposals.refuseQueued('stopping', null);
    this.#proposals.abandon('the node is stopping');
    this.#failReads(noLeader('read'));
    this.#calls.conditions.rejectAll(stopping());
    try {
      await this.#writer.idle();
      await this.#applier.idle();
      if (this.#phase === 'stopping') {
        this.#writer.flushCommit();
        await this.#writer.idle();
      }
      this.#phase = 'stopped';
      await this.#storage.close();
    } catch (error) {
      this.#deps.log.warn('the raft log was not closed', { error: errorMessage(error) });
    } finally {
      this.#deps.emit({ kind: 'stopped' });
    }
  }

  // The event loop.

  /** Runs an action that may change the core, then schedules an iteration. An exception fails the driver. */
  #guard(run: () => void): void {
    if (this.#phase !== 'running') return;
    try {
      run();
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.#wake();
  }

  #wake(): void {
    if (this.#iterationQueued || this.#phase !== 'running') return;
    this.#iterationQueued = true;
    this.#defer(() => {
      this.#iterationQueued = false;
      if (this.#phase !== 'running') return;
      try {
        this.#iterate();
      } catch (error) {
        this.#fail(error);
      }
    });
  }

  #iterate(): void {
    this.#submitProposals();
    if (this.#reads.queued > 0 && this.#core.state.leader !== 0) {
      const context = this.#reads.startBatch();
      if (context !== null) this.#core.readIndex(context);
    }
    if (this.#core.hasReady()) this.#handle(this.#core.ready());
    transferWhenRemoved(this.#calls.control);
    logNotes(this.#deps.log, this.#core.takeNotes());
    this.#publish();
    this.#calls.conditions.poll();
    this.#applier.snapshotIfDue();
    const { log, membership } = this.#core.state;
    if (this.#core.hasReady() || this.#proposals.queued > 0) {
      this.#wake();
    } else if (this.#campaignWhenCaughtUp && log.applied === log.committed) {
      this.#campaignWhenCaughtUp = false;
      if (soleVoter(membership) !== NOBODY) this.#guard(() => this.#core.campaign());
    }
  }

  #submitProposals(): void {
    if (this.#proposals.queued === 0) return;
    const { state } = this.#core;
    this.#proposals.submit(
      (payloads) => this.#core.propose(payloads) === 'ok',
      () => ({ term: state.term, lastIndex: state.log.lastIndex() }),
      () => ({
        // A leader that is transferring accepts no proposals, so the caller should try the next leader.
        reason: state.role === 'leader' && state.transferee === NOBODY ? 'busy' : 'not-leader',
        leaderId: state.leader === 0 ? null : state.leader,
      }),
    );
  }

  #handle(ready: Ready): void {
    const forPeers: Message[] = [];
    for (const each of ready.messages) {
      if (each.to === APPEND_THREAD) this.#writer.submit(each);
      else if (each.to === APPLY_THREAD) this.#applier.push(each);
      else forPeers.push(each);
    }
    // Serve local callers first, since sending to peers takes time.
    this.#applier.drain();
    for (const { context, index } of ready.readStates) {
      const ids = this.#reads.confirmed(context);
      if (ids.length > 0) this.#deps.emit({ kind: 'read', ids, index });
    }
    this.#messages.post(forPeers);
  }

  /** Delivers the messages that waited for a write, to the core and to peers. */
  #deliver(responses: readonly Message[]): void {
    const { memberId } = this.#options;
    for (const response of responses) {
      if (response.to === memberId) this.#core.receive(response);
    }
    this.#messages.post(responses.filter((response) => response.to !== memberId));
  }

  // Timers.

  #armTick(): void {
    if (this.#phase !== 'running') return;
    const { state } = this.#core;
    // A leader has no work between heartbeats, and waking for every tick would be a third of its idle CPU time.
    const ticks = state.role === 'leader' ? state.config.heartbeatTicks : 1;
    // Missed ticks are not made up, so after a pause the leader's messages can arrive before an election starts.
    this.#tickTimer = this.#deps.clock.setTimer(ticks * this.#options.tickMs, () => {
      // A leader deposed during the wait counts one tick, so that it does not time out before the other followers.
      const passed = state.role === 'leader' ? ticks : 1;
      this.#guard(() => this.#onTicks(passed));
      this.#armTick();
    });
  }

  #onTicks(passed: number): void {
    const { electionTicks, tickMs } = this.#options;
    this.#patience.observe(passed, this.#writer.busyMs() / tickMs);
    for (let tick = 0; tick < passed; tick++) {
      if (this.#patience.admitsTick()) this.#core.tick();
      this.#votes.tick();
      this.#snapshotSender.tick(electionTicks);
      this.#reads.tick(electionTicks);
    }
    if (this.#patience.shouldStepDown) {
      this.#deps.log.warn('stepping down: a write to the raft log takes longer than an election timeout');
      this.#core.stepDown();
    }
    this.#writer.flushCommit();
  }

  #onChunk(chunk: SnapshotChunk): void {
    const { message } = chunk;
    const { state } = this.#core;
    if (message.snapshot === null || message.term < state.term) return;
    const needed = message.snapshot.index > state.log.committed;
    const whole = this.#snapshotReceiver.onChunk(chunk, needed);
    if (whole === null) return;
    const { index } = message.snapshot;
    const isPending = (): boolean => state.log.pendingSnapshot?.index === index;
    const wasPending = isPending();
    if (!wasPending) this.#writer.keepState(index, whole);
    this.#core.receive(message);
    if (!wasPending && !isPending()) this.#writer.dropState(index);
  }

  // Status.

  #computeStatus(): DriverStatus {
    return driverStatus(this.#core.state, this.#options.memberId, this.#members, this.#refusedFrames);
  }

  #publish(): void {
    const previous = this.#status;
    const status = this.#computeStatus();
    if (!isNews(previous, status)) return;
    this.#status = status;
    if (previous.role === 'leader' && (status.role !== 'leader' || status.term !== previous.term)) {
      this.#proposals.abandon('leadership was lost while the change was in flight');
      this.#snapshotSender.stopAll();
    }
    if (status.leaderId === null) this.#failReads(noLeader('read'));
    this.#deps.emit({ kind: 'status', status });
  }

  #failReads(error: SwarmdError): void {
    const ids = this.#reads.takeUnconfirmed();
    if (ids.length > 0) this.#deps.emit({ kind: 'read-failed', ids, error });
  }

  #fail(error: unknown): void {
    if (this.#phase === 'failed' || this.#phase === 'stopped') return;
    assert(this.#phase === 'running' || this.#phase === 'stopping', 'a node fails while it lives');
    this.#phase = 'failed';
    this.#tickTimer?.cancel();
    this.#messages.discard();
    this.#snapshotSender.stopAll();
    this.#proposals.refuseQueued('stopping', null);
    this.#proposals.abandon(logFailed(error));
    this.#failReads(noLeader('read'));
    const fatal = error instanceof Error ? error : toSwarmdError(error);
    this.#calls.conditions.rejectAll(fatal);
    this.#deps.emit({ kind: 'fatal', error: fatal });
  }
}
