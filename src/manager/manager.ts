/**
 * A manager: a Raft node with its replica of the state, the API and, while it leads, the control loop and the
 * dispatcher.
 * Invariants: every change goes through the log. A follower serves reads from its own replica and forwards other calls
 * to the leader; a forwarded call is never forwarded again.
 */
import { join } from 'node:path';
import { sleep } from '../base/clock.ts';
import { errorMessage, SwarmdError } from '../base/errors.ts';
import { ok, refuse, type Result } from '../base/result.ts';
import { type Caller, clusterCaller, OWN_CALLER } from '../model/access/caller.ts';
import type { SnapshotInPieces } from '../model/api.ts';
import { methodContracts } from '../model/api/contracts.ts';
import { newId, type NodeId } from '../model/ids.ts';
import { unknownMethodError } from '../model/unsupported.ts';
import type { RaftNode } from '../raft/node.ts';
import { openOnDisk } from '../raft/open-on-disk.ts';
import type { RaftMember, RaftStatus } from '../raft/types.ts';
import { socketsMax } from '../rpc/limits.ts';
import { isListening } from '../rpc/port-probe.ts';
import type { PeerIdentity, RpcConnection, RpcHandlers, KeepaliveConnection } from '../rpc/types.ts';
import {
  ANNOUNCE_FORWARDED_METHOD,
  type AnnouncementContext,
  Announcer,
  handleAnnouncement,
} from './cluster/membership/address-announcer.ts';
import { IdentityVerifier } from './access/identity-verifier.ts';
import { bootstrap } from './cluster/membership/bootstrap.ts';
import { PendingRemovals } from './calls/pending-removals.ts';
import { isLeaderMethod, runMethod, withKey } from './api/methods.ts';
import type { DispatcherServer } from './cluster/dispatcher/server.ts';
import { FrameworkStreams } from './controllers/frameworks/streams.ts';
import { openHistory } from './records/history/assembly.ts';
import type { History } from './records/history/history.ts';
import { translateLeaderError, noLeaderError } from './calls/forwarding/errors.ts';
import { callLarge } from './calls/forwarding/large-calls.ts';
import { LeaderForwarder } from './calls/forwarding/leader-forwarder.ts';
import { ManagerMetrics } from './api/metrics.ts';
import type { ManagerDependencies, ManagerOptions } from './options.ts';
import { KeyedLock } from './calls/keyed-lock.ts';
import { Leadership } from './leadership.ts';
import { levelChecked, logProposer } from './state/proposer.ts';
import type { Proposer } from './state/actions.ts';
import { clusterLevel, clusterSupports } from './state/feature-levels.ts';
import { PUSHED_METHOD, RAFT_METHOD, nodeRpcHandlers } from './rpc-handlers.ts';
import { openSamples, type Samples } from './records/samples/samples.ts';
import { SessionRelay } from './cluster/dispatcher/session-relay.ts';
import { type LogClock, withReading } from './state/log-clock.ts';
import { StoreStateMachine, takeCheckpoint } from './state/state-machine.ts';
import { Watches } from './records/summary/watches.ts';
import { TaskAccess } from './api/streams/task-access.ts';
import { deliverEntries } from './records/audit/delivery.ts';
import type { DeliveredEntry } from '../model/audit/record.ts';
import { followAlerts } from './controllers/webhooks/follow-alerts.ts';
import type { AlertBacklog } from './controllers/webhooks/core/backlog.ts';
import { BlockedNodes, REMOVED_NODE } from './access/peers.ts';
import type { MethodContext } from './api/context.ts';

/** Delay before retrying a failed ReadIndex request. */
const LEAD_RETRY_MS = 100;
/** Managers that do not name the caller have no roles, so all their callers are admins. */
const FORWARDED_CALLER = clusterCaller('an older manager');

export class Manager {
  readonly stateMachine: StoreStateMachine;
  /** Task logs and channels. */
  readonly tasks: TaskAccess;
  readonly metrics: ManagerMetrics;
  history: History | undefined;
  samples: Samples | undefined;
  readonly identities: IdentityVerifier;
  readonly watches: Watches;
  readonly frameworks: FrameworkStreams;
  readonly #options: ManagerOptions;
  readonly #dependencies: ManagerDependencies;
  #raft!: RaftNode;
  #proposer!: Proposer;
  #leadership: Leadership | null = null;
  #announcer: Announcer | null = null;
  #changing: Promise<void> = Promise.resolve();
  #opened = false;
  #stopping: Promise<void> | null = null;
  readonly #stop = new AbortController();
  readonly #calls: LeaderForwarder;
  readonly #relay: SessionRelay;
  readonly #blocked: BlockedNodes;
  readonly #alerts: AlertBacklog;
  readonly #leaving = new PendingRemovals();
  readonly #writes = new KeyedLock();
  #logClock: LogClock | null = null;

  private constructor(options: ManagerOptions, dependencies: ManagerDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.stateMachine = new StoreStateMachine(dependencies.log);
    this.#alerts = followAlerts(this.stateMachine, dependencies.clock);
    this.#blocked = new BlockedNodes(this.stateMachine.store);
    this.#calls = new LeaderForwarder({
      clock: dependencies.clock,
      leader: () => this.#leader(),
      noLeader: () => noLeaderError(this.#raft.status()),
      connect: (member, signal) => dependencies.pool.get(member.address, member.nodeId, signal),
    });
    this.#relay = new SessionRelay({
      calls: this.#calls,
      leader: () => this.#leader(),
      connect: (member, signal) => dependencies.pool.get(member.address, member.nodeId, signal),
    });
    this.tasks = new TaskAccess({
      clock: dependencies.clock,
      stateMachine: this.stateMachine,
      calls: this.#calls,
      address: options.self.address,
      leadership: () => this.#leadership,
      noLeader: () => noLeaderError(this.#raft.status()),
    });
    this.identities = new IdentityVerifier({
      clock: dependencies.clock,
      stateMachine: this.stateMachine,
      rechecks: isLeaderMethod,
      catchUp: (signal) => {
        const read = (): Promise<number> => this.#raft.readIndex(signal);
        return this.#calls.atLeader(signal, { local: read, remote: read });
      },
    });
    this.watches = new Watches({
      clock: dependencies.clock,
      stateMachine: this.stateMachine,
      status: () => this.#raft.status(),
      catchUp: (signal) => this.#raft.readIndex(signal),
      measure: (signal) => this.call('service.autoscaling', {}, signal),
    });
    this.frameworks = new FrameworkStreams({
      calls: this.#calls,
      ownNode: options.self.nodeId,
      leader: () => this.#leader(),
      contextOf: (caller, signal) => this.#currentContext(caller, signal),
    });
    this.metrics = new ManagerMetrics({
      clock: dependencies.clock,
      stateMachine: this.stateMachine,
      status: () => this.#raft.status(),
      measure: (signal) => this.#raft.measure(signal),
      leadership: () => this.#leadership,
    });
  }

  /** Opens the log and starts Raft. Throws LOCKED, CORRUPT or RESOURCE_EXHAUSTED about the data directory. */
  static async open(options: ManagerOptions, dependencies: ManagerDependencies): Promise<Manager> {
    const manager = new Manager(options, dependencies);
    const members = () => manager.#raft.status().members;
    manager.history = await openHistory(options, dependencies, manager.stateMachine, members);
    manager.samples = openSamples(options, dependencies, manager.stateMachine, members);
    await manager.#open().catch(async (error: unknown) => {
      await Promise.all([manager.history?.stop(), manager.samples?.stop()]);
      throw error;
    });
    void manager.history?.startWhen(manager.untilCurrent());
    return manager;
  }

  async #open(): Promise<void> {
    const { clock } = this.#dependencies;
    const { start } = this.#options;
    this.#raft = await this.#openRaft();
    const proposer = logProposer(
      this.#raft,
      clock,
      (kind, tookMs) => this.metrics.proposed(kind, tookMs),
      () => clusterLevel(this.stateMachine.store),
    );
    this.#proposer = levelChecked(proposer, this.stateMachine);
    try {
      const changed = (signal: AbortSignal) => this.#calls.changed(signal);
      if (start.kind === 'init')
        await bootstrap(start.actions, { proposer: this.#proposer, status: () => this.status(), changed });
    } catch (error) {
      await this.#raft.stop();
      throw error;
    }
    this.#opened = true;
    const { onBlocked } = this.#dependencies;
    if (onBlocked !== undefined) this.stateMachine.subscribe(this.#blocked.notifier(onBlocked));
    this.stateMachine.subscribe((changes) => {
      // A snapshot does not show how the clock ran during its entries.
      const at = changes && this.stateMachine.lastEntryAt;
      this.#logClock = at === null ? null : withReading(this.#logClock, at, clock.monotonicMs());
    });
    this.#announcer = this.#startAnnouncer();
    this.#onStatus();
  }

  #startAnnouncer(): Announcer {
    const { clock, log, pool } = this.#dependencies;
    const { self } = this.#options;
    return new Announcer({
      clock,
      log,
      self,
      view: this.stateMachine.store,
      members: () => this.#raft.reach(),
      listed: () => this.#raft.status().members,
      hasLeader: () => this.#raft.status().leaderId !== null,
      note: (id, address) => this.#raft.noteAddress(id, address),
      here: (signal) => handleAnnouncement(this.#announcement(), self, signal),
      connect: (member, signal) => pool.get(member.address, member.nodeId, signal),
    });
  }

  /** Uses an address at which another manager was found, until the log has one. */
  noteAddress(nodeId: string, address: string): void {
    const member = this.#raft.reach().find((one) => one.nodeId === nodeId);
    if (member !== undefined && member.address !== address) this.#raft.noteAddress(member.id, address);
  }

  #announcement(): AnnouncementContext {
    return {
      ...this.#apiContext(),
      reach: () => this.#raft.reach(),
      noteAddress: (id, address) => this.#raft.noteAddress(id, address),
      forwardToLeader: async (announcement, signal) => {
        const leaderId = this.#raft.status().leaderId;
        const leader = this.#raft.reach().find((member) => member.id === leaderId);
        if (leader === undefined || announcement.nodeId === leader.nodeId) return;
        const connection = await this.#dependencies.pool.get(leader.address, leader.nodeId, signal);
        await connection.call(ANNOUNCE_FORWARDED_METHOD, announcement, { signal });
      },
    };
  }

  async #openRaft(): Promise<RaftNode> {
    const { clock, random, log, pool, onFatal } = this.#dependencies;
    const { self, start, dataDir } = this.#options;
    const open =
      this.#dependencies.openRaft ?? ((options, ports) => openOnDisk(join(dataDir, 'raft'), options, ports));
    return await open(
      {
        memberId: self.id,
        ...(start.kind === 'init' ? { bootstrap: self } : {}),
        join: start.kind === 'join',
        forceNewCluster: start.kind === 'force-new-cluster',
      },
      {
        transport: {
          send: (to, messages) => {
            for (const message of messages) pool.notify(to.address, RAFT_METHOD, message, to.nodeId);
          },
        },
        stateMachine: this.stateMachine,
        clock,
        random,
        log,
        onStatus: (status) => {
          this.metrics.statusChanged(status);
          this.#onStatus();
        },
        onFatal,
      },
    );
  }

  status(): RaftStatus {
    return this.#raft.status();
  }

  /** The number of Raft frames that were dropped. */
  refusedFrames(): number {
    const { malformed, expelled, misaddressed, uninvited } = this.#raft.refusedFrames();
    return malformed + expelled + misaddressed + uninvited;
  }

  /** Makes an API call of swarmd's own. */
  call(method: string, params: unknown, signal: AbortSignal): Promise<unknown> {
    return this.callAs(OWN_CALLER, method, params, signal);
  }

  /** Serves an API call: locally if this manager leads or the call is a read, otherwise on the leader. */
  async callAs(client: Caller, method: string, params: unknown, signal: AbortSignal): Promise<unknown> {
    if (!isLeaderMethod(method)) throw unknownMethodError(method);
    const caller = { ...client, through: this.#options.self.nodeId };
    // An idempotency key makes it safe to retry a change after a leader failure.
    const keyed = withKey(method, params, () => newId(this.#dependencies.random));
    const local = (): Promise<unknown> => this.#callLocal(caller, method, keyed, signal);
    const { servedBy, isLarge = false } = methodContracts[method];
    // Below that level the leader may be too old for large calls.
    const inPieces = isLarge && clusterSupports(this.stateMachine.store, 'stacks');
    const remote = (connection: RpcConnection): Promise<unknown> =>
      (inPieces
        ? callLarge(connection, { method, caller }, keyed, signal)
        : connection.call('api.call', { method, caller, params: keyed }, { signal })
      ).catch((error: unknown) => {
        throw translateLeaderError(error, method, keyed);
      });
    return await this.#calls.atLeader(signal, { local, remote: servedBy === 'manager' ? local : remote });
  }

  /** Begins a read of this replica that is no method. Like a method, it waits through an election. */
  async catchUpFor(caller: Caller, signal: AbortSignal): Promise<void> {
    const read = (): Promise<unknown> => this.#currentContext(caller, signal);
    await this.#calls.atLeader(signal, { local: read, remote: read });
  }

  /** Commits entries of this manager's daemon to the audit log. */
  deliverAudit(entries: readonly DeliveredEntry[], signal: AbortSignal): Promise<null> {
    const sender = { nodeId: this.#options.self.nodeId, role: 'manager' } as const;
    return deliverEntries({ calls: this.#calls, api: () => this.#apiContext() }, sender, entries, signal);
  }

  /** Makes the leader poll a stack's repository now. It does not wait for the poll. */
  pollSource(stack: string, signal: AbortSignal): Promise<unknown> {
    return this.#calls.atLeader<unknown>(signal, {
      local: async () => this.#pollSource(stack),
      remote: (connection) => connection.call(PUSHED_METHOD, stack, { signal }),
    });
  }

  /** If the term has just ended, nothing is lost: a new leader polls every source. */
  #pollSource(stack: string): null {
    this.#apiContext().following?.pollNow(stack);
    return null;
  }

  /** The RPC methods that this manager serves to other nodes. */
  handlers(): RpcHandlers {
    return nodeRpcHandlers({
      blocked: this.#blocked,
      calls: this.#calls,
      relay: this.#relay,
      tasks: this.tasks,
      frameworks: this.frameworks,
      history: this.history,
      samples: this.samples,
      raft: this.#raft,
      api: () => this.#apiContext(),
      announcement: () => this.#announcement(),
      call: (caller, method, params, signal) => this.callAs(caller, method, params, signal),
      callLocal: ({ method, caller = FORWARDED_CALLER }, params, signal) =>
        this.#callLocal(caller, method, params, signal),
      pollSource: (stack) => this.#pollSource(stack),
      nodeCount: () => this.stateMachine.store.count('node'),
      dispatcher: () => this.#dispatcher(),
      autoscaler: () => this.#leadership?.autoscaler,
    });
  }

  /** A checkpoint that includes every change acknowledged before this call. */
  async checkpoint(signal: AbortSignal): Promise<SnapshotInPieces> {
    await this.#raft.readIndex(signal);
    return takeCheckpoint(this.stateMachine, this.#raft.status());
  }

  /** Waits, through elections, until the replica has all acknowledged changes. False if it stops first. */
  async untilCurrent(): Promise<boolean> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      try {
        await this.#raft.readIndex(signal);
        return true;
      } catch {
        await sleep(this.#dependencies.clock, LEAD_RETRY_MS, signal).catch(() => {});
      }
    }
    return false;
  }

  /** Removes this manager from the Raft cluster, transferring leadership first. */
  async leaveRaft(signal: AbortSignal): Promise<void> {
    const { self } = this.#options;
    if (this.#raft.status().leaderId === self.id) await this.#raft.transferLeadership(null, signal);
    await this.call('node.remove', { ref: self.nodeId, force: true }, signal);
  }

  /** Rejects connections from nodes that were removed. */
  admit(peer: PeerIdentity): Result<PeerIdentity> {
    return this.#blocked.has(peer.nodeId) ? refuse(REMOVED_NODE) : ok(peer);
  }

  /** Transfers leadership if possible, stops everything and closes the log. Idempotent. */
  stop(): Promise<void> {
    this.#stopping ??= this.#shutDown();
    return this.#stopping;
  }

  async #shutDown(): Promise<void> {
    this.#stop.abort(new SwarmdError('CANCELLED', 'the manager is stopping'));
    this.frameworks.stop();
    this.identities.stop();
    this.watches.stop();
    this.#calls.stop();
    this.tasks.links.stop();
    const status = this.#raft.status();
    if (status.role === 'leader' && status.members.filter((member) => member.voter).length > 1) {
      await this.#raft.transferLeadership(null, AbortSignal.timeout(2_000)).catch((error: unknown) => {
        this.#dependencies.log.warn('failed to transfer leadership', { error: errorMessage(error) });
      });
    }
    await this.#announcer?.stop();
    await this.#changing;
    await this.#leadership?.stop();
    this.#leadership = null;
    await this.#raft.stop();
    await Promise.all([this.history?.stop(), this.samples?.stop()]);
  }

  #onStatus(): void {
    this.#calls.notify();
    // Leader duties start only after a new cluster's first entry is committed.
    if (!this.#opened || this.#stop.signal.aborted) return;
    this.#changing = this.#changing
      .then(() => this.#reconcileLeadership())
      .catch((error: unknown) => {
        this.#dependencies.log.error('failed to start leading', { error: errorMessage(error) });
      });
  }

  /** Starts or stops the leader's components to match the Raft role. Runs after every status change. */
  async #reconcileLeadership(): Promise<void> {
    const { term } = this.#raft.status();
    if (this.#leadership !== null && !this.#leads(this.#leadership.term)) {
      const ended = this.#leadership;
      this.#leadership = null;
      await ended.stop();
    }
    this.#leadership?.membershipChanged();
    if (this.#leadership !== null || !this.#leads(term) || !(await this.#catchUp(term))) return;
    this.#leadership = new Leadership(term, {
      isListening: (address, signal) => isListening(address, this.#dependencies.clock, signal),
      socketsMax: socketsMax(),
      ...this.#dependencies,
      stateMachine: this.stateMachine,
      proposer: this.#proposer,
      raft: this.#raft,
      ownNode: this.#options.self.nodeId as NodeId,
      isLeaving: (raftId) => this.#leaving.has(raftId),
      withLocks: (claims, run) => this.#writes.run(claims, run),
      callAs: (...call) => this.#callLocal(...call),
      readAs: (caller, method, params, signal) =>
        runMethod(this.#apiContext(caller), method as never, params, signal),
      alerts: this.#alerts,
      logClock: this.#logClock,
    });
    this.samples?.collect(this.#leadership.dispatcher, this.#leadership.ended);
    this.#calls.notify();
  }

  #leads(term: number): boolean {
    const status = this.#raft.status();
    return status.role === 'leader' && status.term === term && !this.#stop.signal.aborted;
  }

  /** Waits for a ReadIndex in this term, which implies that all earlier entries are applied. False if the term ends. */
  async #catchUp(term: number): Promise<boolean> {
    const { clock, log } = this.#dependencies;
    while (this.#leads(term)) {
      try {
        await this.#raft.readIndex(this.#stop.signal);
        return this.#leads(term);
      } catch (error) {
        log.info('leadership is not confirmed yet', { term, error: errorMessage(error) });
        await sleep(clock, LEAD_RETRY_MS, this.#stop.signal).catch(() => {});
      }
    }
    return false;
  }

  #apiContext(caller = OWN_CALLER): MethodContext {
    const { clock, random } = this.#dependencies;
    return {
      caller,
      view: this.stateMachine.store,
      proposer: this.#proposer,
      random,
      nowMs: () => clock.nowMs(),
      steadyMs: () => clock.steadyMs?.(),
      raftStatus: () => this.#raft.status(),
      removeMember: (raftId, signal) => this.#raft.removeMember(raftId, signal),
      transferLeadership: (signal) => this.#raft.transferLeadership(null, signal),
      leaving: this.#leaving,
      events: this.history,
      frameworks: this.#leadership?.frameworks,
      following: this.#leadership?.following,
      saver: this.#leadership?.saver,
      problems: this.#leadership?.problems,
      samples: this.samples,
      history: this.history,
      withLocks: (claims, run) => this.#writes.run(claims, run),
      withoutPlanning: (run) => this.#leadership?.stacks.withoutPlanning(run) ?? run(),
      connectionOf: (nodeId) => this.#leadership?.dispatcher.connectionOf(nodeId) ?? null,
      repositories: this.#dependencies.repositories,
      callAs: (...call) => this.#callLocal(...call),
      autoscaling: () => this.#leadership?.autoscaler.views() ?? new Map(),
      volumeProgress: (id) => this.#leadership?.volumes.progressOf(id) ?? null,
      leaderMeasurements: () => this.watches.measurements(),
    };
  }

  async #callLocal(caller: Caller, method: string, params: unknown, signal: AbortSignal): Promise<unknown> {
    if (!isLeaderMethod(method)) throw unknownMethodError(method);
    return await runMethod(await this.#currentContext(caller, signal), method, params, signal);
  }

  async #currentContext(caller: Caller, signal: AbortSignal): Promise<MethodContext> {
    // ReadIndex makes the call linearizable: it sees everything acknowledged before it.
    await this.#raft.readIndex(signal);
    this.identities.requireValid(caller);
    return this.#apiContext(caller);
  }

  /** Accepts a worker's keepalive connection. False if this manager did not offer the token. */
  acceptKeepalive(token: string, keepalive: KeepaliveConnection): boolean {
    return this.#leadership?.dispatcher.acceptKeepalive(token, keepalive) ?? false;
  }

  /** The dispatcher of this term. On a follower, throws an error with the leader's address. */
  #dispatcher(): DispatcherServer {
    if (this.#leadership !== null) return this.#leadership.dispatcher;
    const leader = this.#leader();
    throw new SwarmdError('FAILED_PRECONDITION', 'this manager is not the leader', {
      details: { leaderAddress: leader === null || leader === 'self' ? null : leader.address },
    });
  }

  #leader(): RaftMember | 'self' | null {
    const { leaderId, members } = this.#raft.status();
    if (leaderId === null) return null;
    if (leaderId === this.#options.self.id) return this.#leadership === null ? null : 'self';
    return members.find((member) => member.id === leaderId) ?? null;
  }
}
