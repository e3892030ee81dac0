/**
 * The leader's side of worker sessions: drives the dispatcher core from RPCs, the clock and the change feed.
 * Invariants:
 * - Only the leader serves sessions. They all end with its term, and workers then find the new leader.
 * - A status report is acknowledged only after it is committed.
 * - Writes to a node's state follow the order of its sessions.
 * - A slow worker costs bounded memory.
 */
import { isDeepStrictEqual } from 'node:util';
import { onAbort } from '../../../base/abort.ts';
import type { Clock } from '../../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import { nodeSupports } from '../../../base/feature-level.ts';
import type { Logger } from '../../../base/log.ts';
import { randomBase36, type Random } from '../../../base/random.ts';
import { heartbeatMsOf, leaseFloorMs } from '../../../model/session/lease.ts';
import { idleTimeoutMs } from '../../../model/session/liveness.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { Cluster, ClusterNode, NodeState } from '../../../model/objects.ts';
import type { DownReason, NodeStatus } from '../../../model/status/node-status.ts';
import { RESTARTING_MESSAGE } from '../../../model/status/texts.ts';
import type { NeededNames } from '../../../model/session/needs.ts';
import type { HeartbeatResponse, SessionRequest, StatusResponse } from '../../../model/session/messages.ts';
import { backlogMsOf, unpingedMs } from '../../../model/session/reconnect.ts';
import { compareTaskStates } from '../../../model/task-state.ts';
import { isFenced } from '../../../model/workload/exclusivity.ts';
import type { RpcConnection, RpcContext, RpcStream, KeepaliveConnection } from '../../../rpc/types.ts';
import { rejectDuplicate } from '../membership/node-claims.ts';
import type { Change, Proposer } from '../../state/actions.ts';
import { clusterLevel } from '../../state/feature-levels.ts';
import type { Store } from '../../state/store.ts';
import {
  digestsNeeded,
  hostOf,
  notLeading,
  removed,
  roleOf,
  sessionOver,
  statusOf,
  statusResponse,
} from './responses.ts';
import { nextDescription } from './core/description.ts';
import { nextHeartbeat } from './core/heartbeat-period.ts';
import { neededAmong } from './core/needed-names.ts';
import { DispatcherCore } from './core/sessions.ts';
import { changedSettings } from './settings.ts';
import { StallTimer } from './stall-timer.ts';
import {
  type Directions,
  directionsOf,
  hasRoomForKeepalive,
  periodFor,
  scanIntervalMs,
} from './core/cluster-size.ts';
import { type ListenProbe, probeManagers, probeSuspects } from './manager-probes.ts';
import { NodeWrites } from './node-writes.ts';
import { Flusher } from './flusher.ts';
import { cleanStatus } from '../../access/hidden-values.ts';
import { StatusBatcher } from './status-batcher.ts';
import { Throttle } from './throttle.ts';
import { KeptOutputs } from './kept-outputs.ts';
import { KeepaliveResponder } from './keepalives.ts';
import { type OpenSession, SessionWriter } from './session-writer.ts';
import {
  needsQuorum,
  parseNeededNames,
  parseReports,
  parseSessionRequest,
  sessionIdOf,
  withdrawalOf,
  statusAtLevel,
} from './requests.ts';
import { requirePeer } from '../../access/peers.ts';
import { prepullingNode } from '../../state/prepulls.ts';
import { messagesLength } from '../../../model/status/termination-messages.ts';

/** Sessions that a large cluster's leader opens before it reads its sockets again. */
const OPENINGS_PER_ITERATION = 64;

export interface DispatcherDependencies {
  readonly store: Store;
  readonly proposer: Proposer;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** Overrides the default heartbeat budget. */
  readonly heartbeatsPerSecond?: number;
  /** How many sockets of nodes this manager can hold. If omitted, any number. */
  readonly socketsMax?: number;
  /** The node of this leader. */
  readonly ownNode?: NodeId;
  /** @see DispatcherCoreOptions */
  readonly silentLeader?: number | undefined;
  /** Probes other nodes' ports. If omitted, none is probed. */
  readonly isListening?: ListenProbe;
  /** Resolves once a quorum has confirmed this term's leader. If omitted, nobody can replace it. */
  readonly confirmLeadership?: (signal: AbortSignal) => Promise<void>;
  /** Whether this machine has just lost the address at which nodes reach it. */
  readonly isUnaddressed?: () => boolean;
}

/** Worker sessions of one term of leadership. */
export class DispatcherServer {
  readonly #dependencies: DispatcherDependencies;
  readonly #core: DispatcherCore;
  readonly #sessions = new Map<NodeId, OpenSession>();
  /** They outlast a session that the worker ends, as it does to send a new description. */
  readonly #connections = new Map<NodeId, RpcConnection>();
  readonly #abort = new AbortController();
  readonly #timer: StallTimer;
  readonly #flusher: Flusher;
  readonly #writer: SessionWriter;
  readonly #openings = new Throttle(OPENINGS_PER_ITERATION);
  readonly #keepalives: KeepaliveResponder;
  readonly #reports: StatusBatcher;
  readonly #outputs: KeptOutputs;
  #directions: Directions = { managers: [] };
  #keepaliveCount = 0;
  readonly #nodes: NodeWrites;

  constructor(dependencies: DispatcherDependencies) {
    this.#dependencies = dependencies;
    const { store, clock, heartbeatsPerSecond, ownNode } = dependencies;
    const [cluster] = store.all('cluster');
    const heartbeatMs = heartbeatMsOf(cluster);
    this.#reports = new StatusBatcher(dependencies.proposer, this.#abort.signal);
    this.#outputs = new KeptOutputs(store, clock);
    this.#nodes = new NodeWrites(store, dependencies.proposer);
    this.#writer = new SessionWriter({
      clock,
      log: dependencies.log,
      onDrained: ({ nodeId }) => {
        // Send the changes that accumulated while the worker was busy.
        if (this.#core.acceptsAgain(nodeId)) this.#flusher.soon();
      },
      onSlow: (session) => {
        if (this.#sessions.get(session.nodeId) !== session) return;
        this.#sessions.delete(session.nodeId);
        this.#connections.delete(session.nodeId);
      },
    });
    this.#keepalives = new KeepaliveResponder(clock, (nodeId, nowMs) =>
      this.#core.keepaliveReceived(nodeId, nowMs),
    );
    this.#core = new DispatcherCore(store, {
      heartbeatMs,
      nowMs: clock.monotonicMs(),
      heartbeatsPerSecond,
      ownNode,
      silentLeader: dependencies.silentLeader,
    });
    this.#flusher = new Flusher({
      view: store,
      clock,
      core: this.#core,
      writer: this.#writer,
      sessions: this.#sessions,
      signal: this.#abort.signal,
    });
    const compensate = (lateMs: number): void => this.#core.compensateForPause(lateMs, clock.monotonicMs());
    this.#timer = new StallTimer(clock, () => this.#expire(), compensate);
    this.#arm();
    const { isListening } = dependencies;
    if (isListening !== undefined)
      probeManagers(store, this.#core, { clock, isListening }, this.#abort.signal);
  }

  /** The open connection of a node, for logs and the like. */
  connectionOf(nodeId: NodeId): RpcConnection | null {
    return this.#connections.get(nodeId) ?? null;
  }

  #forgetOnClose(nodeId: NodeId, connection: RpcConnection): void {
    // The connection may outlive this term, and must not keep all of it.
    const connections = this.#connections;
    void connection.closed.then(() => connections.get(nodeId) === connection && connections.delete(nodeId));
  }

  /** Nodes with an open session. */
  get sessionCount(): number {
    return this.#sessions.size;
  }

  /** The change feed: call after each applied batch. */
  changed(changes: readonly Change[]): void {
    const { store } = this.#dependencies;
    this.#core.changed(store, changes);
    for (const change of changes) {
      if (change.table === 'cluster' && change.after !== null) {
        this.#core.setHeartbeat(heartbeatMsOf(change.after));
        // Nodes learn the new period from their next full heartbeat.
        this.#keepalives.clear();
      }
      if (change.table === 'task' && change.after !== null && isFenced(change.after.spec)) {
        // The next session's welcome shortens the lease before the node learns of the task.
        const session = this.#sessions.get(change.after.nodeId as NodeId);
        if (session?.hasSizedLease) this.#end(session.nodeId, null);
      }
      if (change.table !== 'node') continue;
      if (change.after === null) this.#end(change.before?.id, removed(change.id));
      else this.#sendRole(change.before, change.after);
    }
    if (changes.some((change) => change.table === 'node')) this.#sendPeers();
    for (const change of changes)
      if (change.table === 'cluster')
        this.#sendSettings(this.#sessions.values(), change.before, change.after);
    this.#flusher.soon();
  }

  #sendRole(before: ClusterNode | null, after: ClusterNode): void {
    const session = this.#sessions.get(after.id);
    if (session === undefined || (before !== null && isDeepStrictEqual(roleOf(before), roleOf(after))))
      return;
    this.#writer.send(session, roleOf(after));
  }

  #sendSettings(sessions: Iterable<OpenSession>, before: Cluster | null, after: Cluster | null): void {
    const messages = changedSettings(before, after);
    for (const session of messages.length > 0 ? sessions : [])
      for (const one of messages)
        if (one.kind !== 'log-policy' || session.takesLogPolicy) this.#writer.send(session, one);
  }

  #sendPeers(): void {
    const before = this.#directions;
    this.#directions = directionsOf(this.#dependencies.store);
    if (isDeepStrictEqual(this.#directions, before)) return;
    for (const session of this.#sessions.values())
      this.#writer.send(session, { kind: 'managers', ...this.#directions });
  }

  #allowSilence(connection: RpcConnection, silenceMs: number): void {
    const backlogMs = backlogMsOf(this.#dependencies.store.count('node'));
    connection.allowSilence(silenceMs + unpingedMs(this.#core.heartbeatMs, backlogMs));
  }

  /** Serves one session until the worker, a newer session or this leader ends it. */
  async session(params: unknown, stream: RpcStream, context: RpcContext): Promise<void> {
    const nodeId = requirePeer(context);
    const request = parseSessionRequest(params);
    this.#core.requested(nodeId, this.#dependencies.clock.monotonicMs());
    this.#arm();
    this.#allowSilence(context.connection, 0);
    if (this.#core.hasFollowers) await this.#dependencies.confirmLeadership?.(context.signal);
    if (this.#flusher.preparing !== null) await this.#flusher.preparing;
    // After an election, nodes with fenced tasks skip the queue, because their leases are short.
    if (periodFor(this.#dependencies.store, nodeId).isSized) await this.#openings.pass();
    await rejectDuplicate(this, this.#dependencies.store, params, context);
    const session = await this.#nodes.serially(nodeId, () => this.#open(nodeId, request, context));
    const { log } = this.#dependencies;
    const leave = (): void => session.over.abort();
    // Closing the stream or the connection ends the session at once. The node is marked down only when its heartbeat
    // deadline passes, so a quick reconnect costs nothing.
    using _listener = onAbort(context.signal, leave);
    void stream.closed.then(leave);
    session.over.signal.addEventListener('abort', () => session.wake?.(), { once: true });
    try {
      await this.#writer.pump(session, stream);
    } finally {
      leave();
      if (this.#sessions.get(nodeId) === session) this.#sessions.delete(nodeId);
      this.#closeKeepalive(session);
      log.info('session ended', { node: nodeId });
    }
  }

  /** Registers the node as ready and opens its session, ending any older one. */
  async #open(nodeId: NodeId, request: SessionRequest, context: RpcContext): Promise<OpenSession> {
    const { store, random, clock, log, ownNode } = this.#dependencies;
    await this.#register(nodeId, request, context);
    // During the write, the term may have ended or the worker may have left. An abandoned request must not replace a
    // session that the worker has opened since.
    if (this.#abort.signal.aborted) throw notLeading();
    if (context.signal.aborted)
      throw new SwarmdError('CANCELLED', 'the worker left before its session opened');
    const node = store.get('node', nodeId);
    if (node === undefined) throw removed(nodeId);
    const claim =
      request.takesPeers === true && nodeSupports(node, 'peerRecords') ? request.inventory : undefined;
    const resumed = claim && this.#core.compare(store, node, claim);
    if (resumed !== undefined && 'unlisted' in resumed) throw digestsNeeded(resumed.unlisted);
    if (this.connectionOf(nodeId) !== context.connection) this.#forgetOnClose(nodeId, context.connection);
    this.#end(nodeId, null);
    this.#connections.set(nodeId, context.connection);
    const [cluster] = store.all('cluster');
    const { heartbeatMs, isSized } = periodFor(store, nodeId);
    const session: OpenSession = {
      id: randomBase36(random, 25),
      nodeId,
      connection: context.connection,
      takesCompressed: request.takesCompressed === true,
      queue: [],
      over: new AbortController(),
      takesLogPolicy: request.takesLogPolicy === true,
      hasSizedLease: isSized,
      wake: null,
      keepaliveToken: null,
      keepalive: null,
    };
    this.#sendPeers();
    this.#sessions.set(nodeId, session);
    this.#allowSilence(session.connection, 0);
    this.#writer.send(session, {
      kind: 'welcome',
      ...(ownNode !== undefined && { leaderId: ownNode }),
      sessionId: session.id,
      heartbeatMs,
      ...this.#leaseFloor(),
      ...(cluster?.recovery !== undefined && { isRecovering: true }),
      ...(this.#core.offersKeepalive(clock.monotonicMs()) && this.#keepaliveOffer(session)),
      observedAddress: hostOf(session.connection.remoteAddress),
      ...this.#directions,
    });
    this.#writer.send(session, roleOf(node));
    this.#sendSettings([session], null, cluster ?? null);
    const set = this.#core.open(store, node, session.id, clock.monotonicMs(), request.takesPeers, resumed);
    for (const message of set) this.#writer.sendSet(session, message);
    this.#flusher.soon();
    this.#arm();
    log.info('session opened', { node: nodeId, hostname: node.description.hostname });
    return session;
  }

  #leaseFloor(): Pick<HeartbeatResponse, 'leaseFloorMs'> {
    const floorMs = leaseFloorMs(this.#core.heartbeatMs, clusterLevel(this.#dependencies.store));
    return floorMs === 0 ? {} : { leaseFloorMs: floorMs };
  }

  #keepaliveOffer(session: OpenSession | undefined): Pick<HeartbeatResponse, 'watch'> {
    const { store, socketsMax, random } = this.#dependencies;
    if (session === undefined || !hasRoomForKeepalive(store, this.#keepaliveCount, socketsMax)) return {};
    // An earlier offer may be in use by a connection that has not arrived yet.
    session.keepaliveToken ??= randomBase36(random, 25);
    return { watch: `${session.nodeId}.${session.keepaliveToken}` };
  }

  /** The leader's own node freezes with it, and its heartbeats are too far apart to reveal that. */
  #alwaysNeedsQuorum(nodeId: NodeId): boolean {
    return nodeId === this.#dependencies.ownNode && this.#core.hasFollowers;
  }

  /** Answers a heartbeat, and so renews the node's lease. A leader that may have been replaced must not. */
  async renew(params: unknown, context: RpcContext): Promise<HeartbeatResponse> {
    const response = { ...this.heartbeat(params, context), ...this.#leaseFloor() };
    if (this.#alwaysNeedsQuorum(requirePeer(context)) || (needsQuorum(params) && this.#core.hasFollowers)) {
      await this.#dependencies.confirmLeadership?.(context.signal);
    }
    return response;
  }

  heartbeat(params: unknown, context: RpcContext): HeartbeatResponse {
    const nodeId = requirePeer(context);
    const { clock } = this.#dependencies;
    const next = this.#core.heartbeat(nodeId, sessionIdOf(params), clock.monotonicMs());
    if (next === null) throw sessionOver();
    if (this.#core.confirm(nodeId, withdrawalOf(params))) this.#flusher.soon();
    const { heartbeatMs, isSized } = periodFor(this.#dependencies.store, nodeId);
    const { nextMs, extraSilenceMs, offersKeepalive, allowsKeepaliveBytes } = next;
    const session = this.#sessions.get(nodeId);
    if (session !== undefined) session.hasSizedLease ||= isSized;
    if (heartbeatMs < this.#core.heartbeatMs) {
      // Keepalive bytes are answered only once in the longer period, by which the node also still expires.
      this.#allowSilence(context.connection, 0);
      return { heartbeatMs, nextMs: heartbeatMs, ...(offersKeepalive && this.#keepaliveOffer(session)) };
    }
    const shortBeats =
      allowsKeepaliveBytes && !this.#alwaysNeedsQuorum(nodeId)
        ? this.#keepalives.expect(nodeId, session?.keepalive, nextMs, heartbeatMs)
        : 0;
    if (shortBeats > 0) {
      this.#allowSilence(context.connection, idleTimeoutMs(nextMs, shortBeats, heartbeatMs));
      return { heartbeatMs, nextMs, shortBeats };
    }
    this.#allowSilence(context.connection, extraSilenceMs);
    if (allowsKeepaliveBytes) return { heartbeatMs, nextMs: nextHeartbeat(clock.monotonicMs(), nextMs) };
    return { heartbeatMs, nextMs, ...(offersKeepalive && this.#keepaliveOffer(session)) };
  }

  /** Handles a liveness notice: the node's heartbeats get no response, and it may be about to reconnect. */
  alive(params: unknown, context: RpcContext): null {
    const nowMs = this.#dependencies.clock.monotonicMs();
    if (!this.#core.alive(requirePeer(context), sessionIdOf(params), nowMs)) throw sessionOver();
    return null;
  }

  /** Tells a node which of its images and services are still needed. */
  needs(params: unknown, context: RpcContext): NeededNames {
    if (!this.#core.isCurrent(requirePeer(context), sessionIdOf(params))) throw sessionOver();
    return neededAmong(this.#dependencies.store, parseNeededNames(params));
  }

  /** Accepts a keepalive connection. False if its token was not offered. */
  acceptKeepalive(token: string, keepalive: KeepaliveConnection): boolean {
    const [nodeId, secret] = token.split('.') as [NodeId, string?];
    const session = this.#sessions.get(nodeId);
    if (session === undefined || session.keepaliveToken === null || session.keepaliveToken !== secret)
      return false;
    session.keepaliveToken = null;
    session.keepalive = keepalive;
    this.#keepaliveCount++;
    this.#core.keepaliveOpened(nodeId);
    void keepalive.lost.then((silentMs) => this.#keepaliveLost(session, silentMs));
    return true;
  }

  /** Closes an ended session's keepalive connection, which proves only that the machine is up. */
  #closeKeepalive({ id, nodeId, keepalive }: OpenSession): void {
    if (keepalive === null) return;
    keepalive.close();
    if (!this.#core.isCurrent(nodeId, id)) return;
    this.#core.keepaliveLost(nodeId, this.#dependencies.clock.monotonicMs());
    this.#arm();
  }

  #keepaliveLost(session: OpenSession, silentMs: number): void {
    this.#keepaliveCount--;
    session.keepalive = null;
    if (this.#sessions.get(session.nodeId) !== session) return;
    this.#dependencies.log.debug('keepalive connection lost; waiting for a heartbeat', {
      node: session.nodeId,
      silentMs,
    });
    this.#allowSilence(session.connection, 0);
    this.#core.keepaliveLost(session.nodeId, this.#dependencies.clock.monotonicMs() - silentMs, silentMs > 0);
    this.#arm();
  }

  /** Handles a worker's status reports, and resolves once they are committed. */
  async status(params: unknown, context: RpcContext): Promise<StatusResponse> {
    const nodeId = requirePeer(context);
    if (!this.#core.isCurrent(nodeId, sessionIdOf(params))) throw sessionOver();
    const { store } = this.#dependencies;
    const reports = parseReports(nodeId, params);
    const actions = reports.flatMap((report) => {
      const task = store.get('task', report.id);
      if (task === undefined) return [];
      // A global service's task names its node before the scheduler admits it. A report must not skip that step.
      const isAssigned = task.nodeId === nodeId && compareTaskStates(task.status.state, 'assigned') >= 0;
      if (report.status.isPrepull === true ? prepullingNode(task) !== nodeId : !isAssigned) return [];
      return {
        ...report,
        status: cleanStatus(store, task, statusAtLevel(report.status, clusterLevel(store))),
      };
    });
    const hasOutput = actions.some(
      ({ output, status }) => output !== undefined || messagesLength(status) > 0,
    );
    const admitted = hasOutput ? await Promise.all(actions.map((one) => this.#outputs.admit(one))) : actions;
    if (admitted.length > 0) await this.#reports.commit(admitted);
    return statusResponse(store, reports);
  }

  /** Handles a restart notice: the node keeps its tasks while its daemon is away. Resolves once that is committed. */
  async restart(params: unknown, context: RpcContext): Promise<null> {
    const nodeId = requirePeer(context);
    const { clock, log } = this.#dependencies;
    await this.#nodes.serially(nodeId, async () => {
      if (!this.#core.isCurrent(nodeId, sessionIdOf(params))) throw sessionOver();
      this.#core.restarts(nodeId, clock.monotonicMs());
      log.info('node is restarting', { node: nodeId });
      await this.#setState(nodeId, 'disconnected', RESTARTING_MESSAGE, { isRestarting: true });
    });
    return null;
  }

  /** Handles the notice of a node that has stopped its tasks to leave the cluster: it is down, but not lost. */
  async leave(params: unknown, context: RpcContext): Promise<null> {
    const nodeId = requirePeer(context);
    await this.#nodes.serially(nodeId, async () => {
      if (!this.#core.isCurrent(nodeId, sessionIdOf(params))) throw sessionOver();
      // If this write fails, the session expires as usual.
      await this.#setState(nodeId, 'down', 'it left the cluster', { reason: 'Left' });
      this.#core.forget(nodeId);
      this.#flusher.soon();
      this.#dependencies.log.info('node left the cluster', { node: nodeId });
    });
    return null;
  }

  /** Ends every session. */
  async stop(): Promise<void> {
    this.#abort.abort(notLeading());
    this.#timer.cancel();
    this.#keepalives.clear();
    for (const nodeId of [...this.#sessions.keys()]) this.#end(nodeId, null);
    this.#connections.clear();
    await this.#reports.settled;
    await this.#nodes.settled();
  }

  /** Writes the node's own description and marks it ready. */
  async #register(nodeId: NodeId, request: SessionRequest, context: RpcContext): Promise<void> {
    const address = request.address === '' ? hostOf(context.connection.remoteAddress) : request.address;
    await this.#nodes.update(
      nodeId,
      (node) => {
        const status = statusOf(node, 'ready', '', address, this.#dependencies.clock.nowMs());
        const rpcAddress = request.rpcAddress === '' ? node.rpcAddress : request.rpcAddress;
        const description = nextDescription(
          node.description,
          request.description,
          clusterLevel(this.#dependencies.store),
        );
        const reported = [status, description, rpcAddress];
        const { readmission, ...returned } = node;
        const isSame = isDeepStrictEqual([node.status, node.description, node.rpcAddress], reported);
        if (isSame && readmission === undefined) return null;
        const reached = rpcAddress === undefined ? {} : { rpcAddress };
        return { ...returned, ...reached, status, description };
      },
      context.signal,
    );
  }

  #setState(
    nodeId: NodeId,
    state: NodeState,
    message: string,
    why: DownReason & Pick<NodeStatus, 'isRestarting'>,
  ): Promise<void> {
    const change = (node: ClusterNode): ClusterNode | null => {
      if (node.status.state === state) return null;
      const nowMs = this.#dependencies.clock.nowMs();
      return { ...node, status: { ...statusOf(node, state, message, node.status.address, nowMs), ...why } };
    };
    return this.#nodes.update(nodeId, change, this.#abort.signal);
  }

  #end(nodeId: NodeId | undefined, reason: SwarmdError | null): void {
    if (nodeId === undefined) return;
    this.#connections.delete(nodeId);
    const session = this.#sessions.get(nodeId);
    if (session === undefined) return;
    this.#sessions.delete(session.nodeId);
    session.over.abort(reason ?? undefined);
  }

  /** Call when a deadline may have come closer. */
  #arm(): void {
    const intervalMs = scanIntervalMs(this.#dependencies.store);
    if (intervalMs === 0 || this.#abort.signal.aborted) this.#armExactly();
    else this.#timer.within(intervalMs);
  }

  #armExactly(): void {
    const { store, clock, isListening } = this.#dependencies;
    if (isListening !== undefined)
      probeSuspects(store, this.#core, { clock, isListening }, this.#abort.signal);
    this.#timer.set((nowMs) => {
      const nextMs = this.#abort.signal.aborted ? null : this.#core.nextExpiryMs(nowMs);
      // Only a late timer reveals a stall, so it fires at least once a period.
      if (nextMs === null) return null;
      const earliestMs = nowMs + scanIntervalMs(this.#dependencies.store);
      return Math.min(Math.max(nextMs, earliestMs), nowMs + this.#core.heartbeatMs);
    });
  }

  #expire(): void {
    const nowMs = this.#dependencies.clock.monotonicMs();
    for (const nodeId of this.#core.expire(nowMs, this.#dependencies.isUnaddressed)) {
      const silentMs = this.#core.silenceMs(nodeId, nowMs);
      this.connectionOf(nodeId)?.allowSilence(0);
      this.#end(nodeId, null);
      void this.#nodes.serially(nodeId, () => this.#markDown(nodeId, silentMs));
      this.#flusher.soon();
    }
    this.#armExactly();
  }

  /** Never rejects: if the write fails, the node expires again. */
  async #markDown(nodeId: NodeId, silentMs: number): Promise<void> {
    const { clock, log, store, ownNode } = this.#dependencies;
    const node = store.get('node', nodeId);
    // The node reconnected or was removed while this write was queued.
    if (this.#sessions.has(nodeId) || this.#core.isAwaited(nodeId) || node === undefined) return;
    try {
      if (nodeId === ownNode) {
        // This process is running, so its tasks are too. Only stop scheduling new ones on it.
        if (node.status.state === 'ready')
          await this.#setState(nodeId, 'disconnected', 'its worker has no session', { isRestarting: false });
        return;
      }
      log.warn('node is down: heartbeats missed', { node: nodeId });
      if (node.status.state === 'disconnected') {
        const why = { reason: 'RestartOverdue', silentMs } as const;
        await this.#setState(nodeId, 'down', 'its daemon is not back from a restart', why);
      } else await this.#setState(nodeId, 'down', 'heartbeat failure', { silentMs });
    } catch (error) {
      if (this.#abort.signal.aborted) return;
      log.warn('failed to mark node down', { node: nodeId, error: errorMessage(error) });
      this.#core.expireAgain(nodeId, clock.monotonicMs());
      this.#arm();
    }
  }
}
