/**
 * The leader's end of worker sessions: drives the pure dispatcher by RPC, the clock and the change feed.
 *
 * Data owned: the dispatcher core of this term, one stream a session, status reports waiting to be proposed.
 * Invariants: only the leader serves sessions; a status report is answered only once it is committed; when
 * leadership ends every session ends, and workers find the new leader; what a node's state is set to follows its
 * sessions in order; a slow worker costs bounded memory.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Clock, Timer } from '../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { randomBase36, type Random } from '../../base/random.ts';
import { silenceOf } from '../../model/session/liveness.ts';
import { defaultClusterSpec } from '../../model/defaults.ts';
import type { NodeId } from '../../model/ids.ts';
import type { Cluster, ClusterNode, NodeState } from '../../model/objects.ts';
import type {
  HeartbeatResponse,
  ManagerPeer,
  SessionMessage,
  SessionRequest,
} from '../../model/session/messages.ts';
import { encodeOnce } from '../../rpc/message-pack.ts';
import type { RpcConnection, RpcContext, RpcStream, KeepaliveConnection } from '../../rpc/types.ts';
import { trustOf } from '../api/root-trust.ts';
import { rejectDuplicate } from '../membership/node-claims.ts';
import type { Change, Proposer } from '../state/actions.ts';
import type { Store } from '../state/store.ts';
import { hostOf, notLeading, removed, requirePeer, roleOf, sessionOver, statusOf } from './responses.ts';
import { nextHeartbeat } from './core/heartbeat-period.ts';
import { DispatcherCore } from './core/sessions.ts';
import { StallTimer } from './stall-timer.ts';
import { managerPeers, sharingParts } from './core/assignments.ts';
import { type ListenProbe, probeManagers } from './manager-probes.ts';
import { NodeWrites } from './node-writes.ts';
import { BroadcastPace } from './core/broadcast-pace.ts';
import { StatusBatcher } from './status-batcher.ts';
import { KeepaliveResponder } from './keepalives.ts';
import { Throttle } from './throttle.ts';
import { parseReports, parseSessionRequest, sessionIdOf, withdrawalOf } from './requests.ts';

export interface DispatcherDependencies {
  readonly store: Store;
  readonly proposer: Proposer;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** Heartbeats a second from which on nodes are to have watches; left out, what is usual. */
  readonly beatsASecond?: number;
  /** The node of this leader. */
  readonly ownNode?: NodeId;
  /** Whether a TCP connection to the address is accepted. Left out, no manager is probed. */
  readonly isListening?: ListenProbe;
}

type AssignmentMessage = Extract<SessionMessage, { kind: 'assignments' }>;

interface OpenSession {
  readonly id: string;
  readonly nodeId: NodeId;
  readonly connection: RpcConnection;
  readonly queue: SessionMessage[];
  /** Aborts when the session is over; its reason, if a SwarmdError, is what the worker is told. */
  readonly over: AbortController;
  wake: (() => void) | null;
  /** What the node may open its next watch with; null: it was not asked to. */
  watchToken: string | null;
  watch: KeepaliveConnection | null;
}

/** Messages waiting for a slow worker; over it the session ends and the worker starts afresh. */
const SESSION_QUEUE_MAX = 10_000;
/** A worker that takes no message for this long loses its session, milliseconds. */
const SESSION_STALL_MS = 30_000;
/** Messages of many items that are written in one turn of the event loop: some 20 ms of work, where all nodes' take seconds. */
const LARGE_MESSAGES_A_TURN = 64;

function isLarge(message: SessionMessage): boolean {
  return message.kind === 'assignments' && message.put.length + message.remove.length > 32;
}

/** Worker sessions of one term of leadership. */
export class DispatcherServer {
  readonly #dependencies: DispatcherDependencies;
  readonly #core: DispatcherCore;
  readonly #sessions = new Map<NodeId, OpenSession>();
  readonly #abort = new AbortController();
  readonly #timer: StallTimer;
  #flushPlanned = false;
  readonly #pace = new BroadcastPace();
  readonly #largeMessages = new Throttle(LARGE_MESSAGES_A_TURN);
  readonly #shortBeats: KeepaliveResponder;
  /** Set while changes that concern all nodes gather. */
  #tellAll: Timer | null = null;
  readonly #reports: StatusBatcher;
  #peers: readonly ManagerPeer[] = [];
  readonly #nodes: NodeWrites;

  constructor(dependencies: DispatcherDependencies) {
    this.#dependencies = dependencies;
    const { store, clock, beatsASecond, ownNode } = dependencies;
    const [cluster] = store.all('cluster');
    const { heartbeatMs } = cluster?.spec ?? defaultClusterSpec;
    this.#reports = new StatusBatcher(dependencies.proposer, this.#abort.signal);
    this.#nodes = new NodeWrites(store, dependencies.proposer);
    this.#shortBeats = new KeepaliveResponder(clock, (nodeId, nowMs) => this.#core.heard(nodeId, nowMs));
    this.#core = new DispatcherCore(store, {
      heartbeatMs,
      nowMs: clock.monotonicMs(),
      beatsASecond,
      ownNode,
    });
    const excuse = (lateMs: number): void => this.#core.excuse(lateMs, clock.monotonicMs());
    this.#timer = new StallTimer(clock, () => this.#expire(), excuse);
    this.#arm();
    const { isListening } = dependencies;
    if (isListening !== undefined)
      probeManagers(store, this.#core, { clock, isListening }, this.#abort.signal);
  }

  /** The open connection of a node, for logs and the like. */
  connectionOf(nodeId: NodeId): RpcConnection | null {
    return this.#sessions.get(nodeId)?.connection ?? null;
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
        this.#core.setHeartbeat(change.after.spec.heartbeatMs);
        // Nodes are told with their next whole heartbeat.
        this.#shortBeats.clear();
      }
      if (change.table !== 'node') continue;
      if (change.after === null) this.#end(change.before?.id, removed(change.id));
      else this.#tellRole(change.before, change.after);
    }
    if (changes.some((change) => change.table === 'node')) this.#tellPeers();
    for (const change of changes)
      if (change.table === 'cluster') this.#tellTrust(change.before, change.after);
    this.#flushSoon();
  }

  #tellRole(before: ClusterNode | null, after: ClusterNode): void {
    const session = this.#sessions.get(after.id);
    if (session === undefined || (before !== null && isDeepStrictEqual(roleOf(before), roleOf(after))))
      return;
    this.#send(session, roleOf(after));
  }

  #tellTrust(before: Cluster | null, after: Cluster | null): void {
    if (after === null || (before !== null && isDeepStrictEqual(trustOf(before), trustOf(after)))) return;
    for (const session of this.#sessions.values()) this.#send(session, trustOf(after));
  }

  #tellPeers(): void {
    const before = JSON.stringify(this.#peers);
    this.#peers = managerPeers(this.#dependencies.store);
    if (JSON.stringify(this.#peers) === before) return;
    for (const session of this.#sessions.values())
      this.#send(session, { kind: 'managers', managers: this.#peers });
  }

  #flushSoon(): void {
    if (this.#flushPlanned) return;
    this.#flushPlanned = true;
    setImmediate(() => {
      this.#flushPlanned = false;
      if (!this.#abort.signal.aborted) this.#flush();
    });
  }

  /** Serves one session until the worker, a newer session or this leader ends it. */
  async session(params: unknown, stream: RpcStream, context: RpcContext): Promise<void> {
    const nodeId = requirePeer(context);
    const request = parseSessionRequest(params);
    this.#core.requested(nodeId, this.#dependencies.clock.monotonicMs());
    this.#arm();
    await rejectDuplicate(this, this.#dependencies.store, params, context);
    const session = await this.#nodes.serially(nodeId, () => this.#open(nodeId, request, context));
    const { log } = this.#dependencies;
    const leave = (): void => session.over.abort();
    // A worker that leaves the stream (or the connection) gives up the session at once; the node's state
    // still waits for the heartbeats to run out, so that a quick return costs nothing.
    context.signal.addEventListener('abort', leave, { once: true });
    void stream.closed.then(leave);
    if (context.signal.aborted) leave();
    session.over.signal.addEventListener('abort', () => session.wake?.(), { once: true });
    try {
      await this.#pump(session, stream);
    } finally {
      leave();
      context.signal.removeEventListener('abort', leave);
      if (this.#sessions.get(nodeId) === session) this.#sessions.delete(nodeId);
      this.#endWatch(session);
      log.info('session ended', { node: nodeId });
    }
  }

  /** Registers the node as ready and opens its session; the older one ends. */
  async #open(nodeId: NodeId, request: SessionRequest, context: RpcContext): Promise<OpenSession> {
    const { store, random, clock, log } = this.#dependencies;
    await this.#register(nodeId, request, context);
    // While the node's state was written this term may have ended, or the worker gone: it must not replace the
    // session the worker has by now.
    if (this.#abort.signal.aborted) throw notLeading();
    if (context.signal.aborted)
      throw new SwarmdError('CANCELLED', 'the worker left before its session opened');
    const node = store.get('node', nodeId);
    if (node === undefined) throw removed(nodeId);
    this.#end(nodeId, null);
    const session: OpenSession = {
      id: randomBase36(random, 25),
      nodeId,
      connection: context.connection,
      queue: [],
      over: new AbortController(),
      wake: null,
      watchToken: null,
      watch: null,
    };
    this.#sessions.set(nodeId, session);
    this.#peers = managerPeers(store);
    this.#send(session, {
      kind: 'welcome',
      sessionId: session.id,
      heartbeatMs: this.#core.heartbeatMs,
      managers: this.#peers,
    });
    this.#send(session, roleOf(node));
    const [cluster] = store.all('cluster');
    if (cluster !== undefined) this.#send(session, trustOf(cluster));
    for (const message of this.#core.open(store, node, session.id, clock.monotonicMs(), request.takesPeers))
      this.#sendSet(session, message);
    this.#flushSoon();
    this.#arm();
    log.info('session opened', { node: nodeId, hostname: node.description.hostname });
    return session;
  }

  /** Writes what is queued, as fast as the worker takes it. Throws the reason the session ended for, if any. */
  async #pump(session: OpenSession, stream: RpcStream): Promise<void> {
    const { signal } = session.over;
    const { clock } = this.#dependencies;
    while (!signal.aborted) {
      const message = session.queue.shift();
      if (message === undefined) {
        // Differences that gathered while the worker was busy.
        if (this.#core.acceptsAgain(session.nodeId)) this.#flushSoon();
        await new Promise<void>((resolve) => (session.wake = resolve));
        continue;
      }
      if (isLarge(message)) await this.#largeMessages.pass();
      const stall = clock.setTimer(SESSION_STALL_MS, () => this.#endSlow(session));
      try {
        await stream.write(message, signal);
      } catch (error) {
        if (!signal.aborted) throw error;
      } finally {
        stall.cancel();
      }
    }
    if (signal.reason instanceof SwarmdError) throw signal.reason;
  }

  heartbeat(params: unknown, context: RpcContext): HeartbeatResponse {
    const nodeId = requirePeer(context);
    const { clock, random } = this.#dependencies;
    const next = this.#core.heartbeat(nodeId, sessionIdOf(params), clock.monotonicMs());
    if (next === null) throw sessionOver();
    if (this.#core.confirm(nodeId, withdrawalOf(params))) this.#flushSoon();
    const { heartbeatMs } = this.#core;
    const { nextMs, restMs, wantsWatch, mayBeShort } = next;
    const session = this.#sessions.get(nodeId);
    const shortBeats = mayBeShort ? this.#shortBeats.expect(nodeId, session?.watch, nextMs, heartbeatMs) : 0;
    if (shortBeats > 0) {
      context.connection.allowSilence(silenceOf(nextMs, shortBeats, heartbeatMs));
      return { heartbeatMs, nextMs, shortBeats };
    }
    context.connection.allowSilence(restMs);
    if (mayBeShort) return { heartbeatMs, nextMs: nextHeartbeat(clock.monotonicMs(), nextMs) };
    if (!wantsWatch || session === undefined) return { heartbeatMs, nextMs };
    session.watchToken = randomBase36(random, 25);
    return { heartbeatMs, nextMs, watch: `${nodeId}.${session.watchToken}` };
  }

  /** Takes a liveness notice: the node's heartbeats get no response, and it may be about to reconnect. */
  alive(params: unknown, context: RpcContext): null {
    const nowMs = this.#dependencies.clock.monotonicMs();
    if (!this.#core.alive(requirePeer(context), sessionIdOf(params), nowMs)) throw sessionOver();
    return null;
  }

  /** Takes a watch that a node opened because it was asked to; false: it was not. */
  watch(token: string, watch: KeepaliveConnection): boolean {
    const [nodeId, secret] = token.split('.') as [NodeId, string?];
    const session = this.#sessions.get(nodeId);
    if (session === undefined || session.watchToken === null || session.watchToken !== secret) return false;
    session.watchToken = null;
    session.watch = watch;
    this.#core.watched(nodeId);
    void watch.lost.then((silentMs) => this.#watchLost(session, silentMs));
    return true;
  }

  /** Its daemon is gone, or will be back soon: its machine says no more than that. */
  #endWatch({ id, nodeId, watch }: OpenSession): void {
    if (watch === null) return;
    watch.close();
    if (!this.#core.isCurrent(nodeId, id)) return;
    this.#core.unwatched(nodeId, this.#dependencies.clock.monotonicMs());
    this.#arm();
  }

  #watchLost(session: OpenSession, silentMs: number): void {
    session.watch = null;
    if (this.#sessions.get(session.nodeId) !== session) return;
    this.#dependencies.log.debug('watch lost: waiting for a heartbeat', { node: session.nodeId, silentMs });
    session.connection.allowSilence(0);
    this.#core.unwatched(session.nodeId, this.#dependencies.clock.monotonicMs() - silentMs, silentMs > 0);
    this.#arm();
  }

  /** Takes a worker's reports; resolves once they are committed. */
  async status(params: unknown, context: RpcContext): Promise<null> {
    const nodeId = requirePeer(context);
    if (!this.#core.isCurrent(nodeId, sessionIdOf(params))) throw sessionOver();
    const { store } = this.#dependencies;
    // What is said of other nodes' tasks would be skipped by every replica: it need not reach the log.
    const actions = parseReports(nodeId, params).filter(({ id }) => store.get('task', id)?.nodeId === nodeId);
    if (actions.length > 0) await this.#reports.commit(actions);
    return null;
  }

  /** The node's daemon ends and will be back: it keeps its tasks meanwhile. Resolves once any leader will know that. */
  async restart(params: unknown, context: RpcContext): Promise<null> {
    const nodeId = requirePeer(context);
    const { clock, log } = this.#dependencies;
    await this.#nodes.serially(nodeId, async () => {
      if (!this.#core.isCurrent(nodeId, sessionIdOf(params))) throw sessionOver();
      this.#core.restarts(nodeId, clock.monotonicMs());
      log.info('node restarts', { node: nodeId });
      await this.#setState(nodeId, 'disconnected', 'its daemon restarts');
    });
    return null;
  }

  /** Ends every session. */
  async stop(): Promise<void> {
    this.#abort.abort(notLeading());
    this.#timer.cancel();
    this.#tellAll?.cancel();
    this.#shortBeats.clear();
    for (const nodeId of [...this.#sessions.keys()]) this.#end(nodeId, null);
    await this.#reports.settled;
    await this.#nodes.settled();
  }

  /** Writes what the node says of itself, and that it is ready. */
  async #register(nodeId: NodeId, request: SessionRequest, context: RpcContext): Promise<void> {
    const address = request.address === '' ? hostOf(context.connection.remoteAddress) : request.address;
    await this.#nodes.update(
      nodeId,
      (node) => {
        const status = statusOf(node, 'ready', '', address, this.#dependencies.clock.nowMs());
        const rpcAddress = request.rpcAddress === '' ? node.rpcAddress : request.rpcAddress;
        // A description without the engine would end the node's containers, only because the engine is slow.
        const keepsEngine =
          request.description.isEnginePending === true && node.description.runtimes.includes('docker');
        const description = keepsEngine ? node.description : request.description;
        const said = [status, description, rpcAddress];
        if (isDeepStrictEqual([node.status, node.description, node.rpcAddress], said)) return null;
        const reached = rpcAddress === undefined ? {} : { rpcAddress };
        return { ...node, ...reached, status, description };
      },
      context.signal,
    );
  }

  #setState(nodeId: NodeId, state: NodeState, message: string): Promise<void> {
    const change = (node: ClusterNode): ClusterNode | null => {
      if (node.status.state === state) return null;
      const nowMs = this.#dependencies.clock.nowMs();
      return { ...node, status: statusOf(node, state, message, node.status.address, nowMs) };
    };
    return this.#nodes.update(nodeId, change, this.#abort.signal);
  }

  #flush(): void {
    // A worker with messages still to take gets the next ones later, all differences in between as one.
    const accepts = (nodeId: NodeId): boolean => this.#sessions.get(nodeId)?.queue.length === 0;
    const { store, clock } = this.#dependencies;
    const nowMs = clock.monotonicMs();
    const { isUrgent } = this.#core;
    const tellsAll = nowMs >= this.#pace.nextMs(isUrgent);
    const sets = this.#core.flush(store, accepts, tellsAll);
    for (const { nodeId, sessionId, messages } of sets) {
      const session = this.#sessions.get(nodeId);
      if (session === undefined || session.id !== sessionId) continue;
      for (const message of messages) this.#sendSet(session, message);
    }
    if (tellsAll) this.#pace.told(nowMs, sets.length, isUrgent);
    this.#tellAll?.cancel();
    this.#tellAll = this.#core.isBehind
      ? clock.setTimer(this.#pace.nextMs(this.#core.isUrgent) - nowMs, () => this.#flushSoon())
      : null;
  }

  /** What many nodes are told alike is encoded once; so is what many tasks have in common. */
  #sendSet(session: OpenSession, message: AssignmentMessage): void {
    const sent = sharingParts(message);
    if (sent === message && message.put.length > 0) encodeOnce(message.put);
    if (message.remove.length > 0) encodeOnce(message.remove);
    this.#send(session, sent);
  }

  #send(session: OpenSession, message: SessionMessage): void {
    if (session.queue.length >= SESSION_QUEUE_MAX) {
      this.#endSlow(session);
      return;
    }
    session.queue.push(message);
    session.wake?.();
  }

  #endSlow(session: OpenSession): void {
    this.#dependencies.log.warn('session ended: the worker does not keep up', { node: session.nodeId });
    const error = new SwarmdError('RESOURCE_EXHAUSTED', 'the worker does not keep up; open a new session');
    if (this.#sessions.get(session.nodeId) === session) this.#sessions.delete(session.nodeId);
    session.queue.length = 0;
    session.over.abort(error);
  }

  #end(nodeId: NodeId | undefined, reason: SwarmdError | null): void {
    const session = nodeId === undefined ? undefined : this.#sessions.get(nodeId);
    if (session === undefined) return;
    this.#sessions.delete(session.nodeId);
    session.over.abort(reason ?? undefined);
  }

  #arm(): void {
    this.#timer.set((nowMs) => {
      const nextMs = this.#abort.signal.aborted ? null : this.#core.nextExpiryMs(nowMs);
      // Only a late timer reveals a stall, so it fires at least once a period.
      return nextMs === null ? null : Math.min(nextMs, nowMs + this.#core.heartbeatMs);
    });
  }

  #expire(): void {
    for (const nodeId of this.#core.expire(this.#dependencies.clock.monotonicMs())) {
      this.#end(nodeId, null);
      void this.#nodes.serially(nodeId, () => this.#markDown(nodeId));
      this.#flushSoon();
    }
    this.#arm();
  }

  /** Never rejects: a node that cannot be marked now expires again. */
  async #markDown(nodeId: NodeId): Promise<void> {
    const { clock, log, store, ownNode } = this.#dependencies;
    const node = store.get('node', nodeId);
    // It came back while this waited for its turn, or is none any more.
    if (this.#sessions.has(nodeId) || this.#core.isAwaited(nodeId) || node === undefined) return;
    try {
      if (nodeId === ownNode) {
        // This process runs, so its tasks do. The node is only given no new ones.
        if (node.status.state === 'ready')
          await this.#setState(nodeId, 'disconnected', 'its worker has no session');
        return;
      }
      log.warn('node is down: heartbeats missed', { node: nodeId });
      const isLate = node.status.state === 'disconnected';
      await this.#setState(
        nodeId,
        'down',
        isLate ? 'its daemon is not back from a restart' : 'heartbeat failure',
      );
    } catch (error) {
      if (this.#abort.signal.aborted) return;
      log.warn('node could not be marked down', { node: nodeId, error: errorMessage(error) });
      this.#core.expireAgain(nodeId, clock.monotonicMs());
      this.#arm();
    }
  }
}
