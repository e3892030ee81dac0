/**
 * A manager: one replica of the state, the API, and, while it leads, the control loop and the dispatcher.
 *
 * Data owned: the consensus node and the store of this replica.
 * Invariants: every change goes through the log; a manager that does not lead forwards to the one that does, once
 * (a forwarded call is never forwarded again), but reads its own replica for what that can answer.
 */
import { join } from 'node:path';
import { type Clock, sleep } from '../base/clock.ts';
import { errorMessage, SwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import { ok, refuse, type Result } from '../base/result.ts';
import type { SnapshotInPieces } from '../model/api.ts';
import { newId, type NodeId } from '../model/ids.ts';
import type { RaftNode } from '../raft/node.ts';
import { openOnDisk } from '../raft/open-on-disk.ts';
import type { RaftMember, RaftNodeDependencies, RaftNodeOptions, RaftStatus } from '../raft/types.ts';
import type { ConnectionPool } from '../rpc/connection-pool.ts';
import { isListening } from '../rpc/port-probe.ts';
import type { PeerIdentity, RpcConnection, RpcHandlers, KeepaliveConnection } from '../rpc/types.ts';
import {
  ANNOUNCE_FORWARDED_METHOD,
  type AnnouncementContext,
  Announcer,
  takeAnnouncement,
} from './membership/address-announcer.ts';
import { PendingRemovals } from './membership/pending-removals.ts';
import { isLeaderMethod, isRead, runMethod, withKey } from './api/methods.ts';
import type { NodeApiContext } from './api/nodes.ts';
import type { ListenProbe } from './dispatcher/manager-probes.ts';
import type { DispatcherServer } from './dispatcher/server.ts';
import { BlockedNodes, leaderRefusal, noLeaderError, REMOVED_NODE } from './membership/errors.ts';
import { LeaderForwarder } from './leader-forwarder.ts';
import { ManagerMetrics } from './metrics.ts';
import { KeyedLock } from './keyed-lock.ts';
import { Leadership } from './leadership.ts';
import { levelChecked, logProposer } from './proposer.ts';
import type { Action, Proposer } from './state/actions.ts';
import { RAFT_METHOD, nodeRpcHandlers } from './rpc-handlers.ts';
import { SessionRelay } from './session-relay.ts';
import { StoreStateMachine, takeCheckpoint } from './state-machine.ts';
import { TaskAccess } from './task-access.ts';

export interface ManagerOptions {
  readonly dataDir: string;
  readonly self: RaftMember;
  /** Init: the first objects of a new cluster. Join: an empty member that waits to be added. */
  readonly start:
    | { readonly kind: 'init'; readonly actions: readonly Action[] }
    | { readonly kind: 'join' }
    | { readonly kind: 'resume' }
    /** As the only manager from now on: the others are lost. */
    | { readonly kind: 'force-new-cluster' };
}

/** Opens this manager's member of the consensus group; owns what it is stored on. */
export type OpenRaft = (
  options: Omit<RaftNodeOptions, 'storage'>,
  dependencies: RaftNodeDependencies,
) => Promise<RaftNode>;

export interface ManagerDependencies {
  readonly pool: Pick<ConnectionPool, 'get' | 'notify'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** The log cannot be written any more: the daemon must end. */
  onFatal(error: Error): void;
  /** In this thread, on LevelDB in the data folder, unless another way is given. */
  readonly openRaft?: OpenRaft;
  /** Told which nodes were removed from the cluster, now and whenever that changes. */
  readonly onBlocked?: (nodeIds: readonly string[]) => void;
  /** Heartbeats of nodes that the leader wants a second, at most. */
  readonly beatsASecond?: number;
  /** By TCP, unless the simulator gives its own. */
  readonly isListening?: ListenProbe;
}

/** Time for the only voter of a new cluster to elect itself and take the first entry, milliseconds. */
const BOOTSTRAP_MS = 30_000;
/** Wait before leadership that could not be taken up is tried again, milliseconds. */
const LEAD_RETRY_MS = 100;

export class Manager {
  readonly stateMachine: StoreStateMachine;
  /** Output of tasks and channels to them. */
  readonly tasks: TaskAccess;
  readonly metrics: ManagerMetrics;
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
  readonly #leaving = new PendingRemovals();
  readonly #writes = new KeyedLock();
  /** Wall clock of the leader minus the monotonic clock here, when its last entry came. */
  #leaderClockMs: number | null = null;

  private constructor(options: ManagerOptions, dependencies: ManagerDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.stateMachine = new StoreStateMachine(dependencies.log);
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
    this.metrics = new ManagerMetrics({
      clock: dependencies.clock,
      stateMachine: this.stateMachine,
      status: () => this.#raft.status(),
      measure: (signal) => this.#raft.measure(signal),
      leadership: () => this.#leadership,
    });
  }

  /** Opens the log and takes part in consensus. Throws LOCKED, CORRUPT or RESOURCE_EXHAUSTED about the folder. */
  static async open(options: ManagerOptions, dependencies: ManagerDependencies): Promise<Manager> {
    const manager = new Manager(options, dependencies);
    await manager.#open();
    return manager;
  }

  async #open(): Promise<void> {
    const { clock } = this.#dependencies;
    const { start } = this.#options;
    this.#raft = await this.#openRaft();
    const proposer = logProposer(this.#raft, clock, (kind, tookMs) => this.metrics.proposed(kind, tookMs));
    this.#proposer = levelChecked(proposer, this.stateMachine);
    try {
      if (start.kind === 'init') await this.#bootstrap(start.actions);
    } catch (error) {
      await this.#raft.stop();
      throw error;
    }
    this.#opened = true;
    const { onBlocked } = this.#dependencies;
    if (onBlocked !== undefined) this.stateMachine.subscribe(this.#blocked.teller(onBlocked));
    this.stateMachine.subscribe(() => {
      const { lastEntryAt } = this.stateMachine;
      if (lastEntryAt !== null) this.#leaderClockMs = lastEntryAt - clock.monotonicMs();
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
      here: (signal) => takeAnnouncement(this.#announcement(), self, signal),
      connect: (member, signal) => pool.get(member.address, member.nodeId, signal),
    });
  }

  #announcement(): AnnouncementContext {
    return {
      ...this.#apiContext(),
      reach: () => this.#raft.reach(),
      noteAddress: (id, address) => this.#raft.noteAddress(id, address),
      tellLeader: async (announcement, signal) => {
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
          this.metrics.groupChanged(status);
          this.#onStatus();
        },
        onFatal,
      },
    );
  }

  async #bootstrap(actions: readonly Action[]): Promise<void> {
    const signal = AbortSignal.timeout(BOOTSTRAP_MS);
    // The only voter elects itself at once.
    while (this.#raft.status().role !== 'leader') {
      if (signal.aborted)
        throw new SwarmdError('TIMEOUT', 'the new cluster elected no leader; look at the log, and try again');
      await this.#calls.changed(signal);
    }
    const result = await this.#proposer.propose(actions, signal);
    if (result.kind !== 'applied') {
      throw new SwarmdError('INTERNAL', `the new cluster's first entry was not taken (${result.kind})`);
    }
  }

  status(): RaftStatus {
    return this.#raft.status();
  }

  /** Frames of other managers that were dropped. */
  refusedFrames(): number {
    const { malformed, expelled, misaddressed, uninvited } = this.#raft.refusedFrames();
    return malformed + expelled + misaddressed + uninvited;
  }

  /** Serves one API call: here when leading or when it only reads, else by the leader. */
  async call(method: string, params: unknown, signal: AbortSignal): Promise<unknown> {
    if (!isLeaderMethod(method)) throw new SwarmdError('NOT_FOUND', `there is no API method ${method}`);
    // With a key of its own a change can be made again when its leader is lost.
    const keyed = withKey(method, params, () => newId(this.#dependencies.random));
    const here = (): Promise<unknown> => this.#callHere(method, keyed, signal);
    const there = (connection: RpcConnection): Promise<unknown> =>
      connection.call('api.call', { method, params: keyed }, { signal }).catch((error: unknown) => {
        throw leaderRefusal(error, method, keyed);
      });
    return await this.#calls.atLeader(signal, { here, there: isRead(method) ? here : there });
  }

  /** What this manager serves to other nodes. */
  handlers(): RpcHandlers {
    return nodeRpcHandlers({
      blocked: this.#blocked,
      calls: this.#calls,
      relay: this.#relay,
      tasks: this.tasks,
      raft: this.#raft,
      api: () => this.#apiContext(),
      announcement: () => this.#announcement(),
      call: (method, params, signal) => this.call(method, params, signal),
      callHere: (method, params, signal) => this.#callHere(method, params, signal),
      dispatcher: () => this.#dispatcher(),
    });
  }

  /** The state, at least as new as every change acknowledged before this call. */
  async checkpoint(signal: AbortSignal): Promise<SnapshotInPieces> {
    await this.#raft.readIndex(signal);
    return takeCheckpoint(this.stateMachine, this.#raft.status());
  }

  /** Waits, for a leader too, until the state is as new as every change acknowledged before. False: it stops first. */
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

  /** Takes this manager out of the consensus group, handing over leadership first. */
  async leaveGroup(signal: AbortSignal): Promise<void> {
    const { self } = this.#options;
    if (this.#raft.status().leaderId === self.id) await this.#raft.transferLeadership(null, signal);
    await this.call('node.remove', { ref: self.nodeId, force: true }, signal);
  }

  /** Whether a peer may connect: not when its node was removed. */
  admit(peer: PeerIdentity): Result<PeerIdentity> {
    return this.#blocked.has(peer.nodeId) ? refuse(REMOVED_NODE) : ok(peer);
  }

  /** Hands over leadership if it can, ends everything and closes the log. Safe to call twice. */
  stop(): Promise<void> {
    this.#stopping ??= this.#end();
    return this.#stopping;
  }

  async #end(): Promise<void> {
    this.#stop.abort(new SwarmdError('CANCELLED', 'the manager is stopping'));
    this.#calls.stop();
    this.tasks.links.stop();
    const status = this.#raft.status();
    if (status.role === 'leader' && status.members.filter((member) => member.voter).length > 1) {
      await this.#raft.transferLeadership(null, AbortSignal.timeout(2_000)).catch((error: unknown) => {
        this.#dependencies.log.warn('leadership was not handed over', { error: errorMessage(error) });
      });
    }
    await this.#announcer?.stop();
    await this.#changing;
    await this.#leadership?.stop();
    this.#leadership = null;
    await this.#raft.stop();
  }

  #onStatus(): void {
    this.#calls.notify();
    // Until the first entry of a new cluster is there, there is nothing to lead.
    if (!this.#opened || this.#stop.signal.aborted) return;
    this.#changing = this.#changing
      .then(() => this.#takeUp())
      .catch((error: unknown) => {
        this.#dependencies.log.error('leadership could not be taken up', { error: errorMessage(error) });
      });
  }

  /** Makes what only the leader runs agree with who leads now. Runs once more after every change of that. */
  async #takeUp(): Promise<void> {
    const { term } = this.#raft.status();
    if (this.#leadership !== null && !this.#leads(this.#leadership.term)) {
      const ended = this.#leadership;
      this.#leadership = null;
      await ended.stop();
    }
    this.#leadership?.groupChanged();
    if (this.#leadership !== null || !this.#leads(term) || !(await this.#catchUp(term))) return;
    this.#leadership = new Leadership(term, {
      isListening: (address, signal) => isListening(address, this.#dependencies.clock, signal),
      ...this.#dependencies,
      stateMachine: this.stateMachine,
      proposer: this.#proposer,
      group: this.#raft,
      ownNode: this.#options.self.nodeId as NodeId,
      isLeaving: (raftId) => this.#leaving.has(raftId),
      lastClockOffsetMs: this.#leaderClockMs,
    });
    this.#calls.notify();
  }

  #leads(term: number): boolean {
    const status = this.#raft.status();
    return status.role === 'leader' && status.term === term && !this.#stop.signal.aborted;
  }

  /** Everything committed before this term is applied once a read of this term is answered. False: the term is over. */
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

  #apiContext(): NodeApiContext {
    const { clock, random } = this.#dependencies;
    return {
      view: this.stateMachine.store,
      proposer: this.#proposer,
      random,
      nowMs: () => clock.nowMs(),
      raftStatus: () => this.#raft.status(),
      removeMember: (raftId, signal) => this.#raft.removeMember(raftId, signal),
      handOver: (signal) => this.#raft.transferLeadership(null, signal),
      leaving: this.#leaving,
      inTurn: (claims, run) => this.#writes.run(claims, run),
      connectionOf: (nodeId) => this.#leadership?.dispatcher.connectionOf(nodeId) ?? null,
      autoscaling: () => this.#leadership?.autoscaler.views() ?? new Map(),
    };
  }

  async #callHere(method: string, params: unknown, signal: AbortSignal): Promise<unknown> {
    if (!isLeaderMethod(method)) throw new SwarmdError('NOT_FOUND', `there is no API method ${method}`);
    // What is read below is at least as new as anything acknowledged before this call.
    await this.#raft.readIndex(signal);
    return await runMethod(this.#apiContext(), method, params, signal);
  }

  /** Takes a watch of a worker; false: it is not one that this manager asked for. */
  watch(token: string, watch: KeepaliveConnection): boolean {
    return this.#leadership?.dispatcher.watch(token, watch) ?? false;
  }

  /** The dispatcher of this term; a worker that asks another manager is told where the leader is. */
  #dispatcher(): DispatcherServer {
    const leadership = this.#leadership;
    if (leadership !== null) return leadership.dispatcher;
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
