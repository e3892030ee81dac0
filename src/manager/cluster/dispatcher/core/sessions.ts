/**
 * The dispatcher's pure core: one session per connected node, its liveness, and its unsent assignment changes.
 * Invariants:
 * 1. A node has at most one session; a newer one replaces the older.
 * 2. The first message of a session is a COMPLETE set, less what the node has; each later one has the next sequence number.
 * 3. Applying a session's messages in order gives exactly what a new session would get in that state.
 * 4. A node that is silent for `heartbeatMs * HEARTBEATS_MISSED_MAX` expires, once, with the exceptions below.
 * 5. A stopping task is reported as unrouted to its node once no reachable node sends new connections to it.
 *
 * Exceptions to expiry:
 * - With a keepalive connection, heartbeats may be further apart (heartbeat-period.ts). Losing that connection does not
 *   expire a node before a heartbeat is due.
 * - Without one, a node whose port accepts a connection has the same time: only its daemon is stalled.
 * - A leader that is slow, or misses many nodes, waits longer (self-doubt.ts).
 * - No node expires during a reconnect storm (grace-period.ts). A restarting node has `RESTART_PERIODS_MAX`.
 * - A new or stalled leader waits for the slowest possible reconnect (model/session/reconnect.ts).
 * - No node expires before its liveness notice could arrive through a follower, and one that sent a notice gets time to
 *   reconnect (ADR 34).
 */
import { withoutKeepalive } from '../../../../model/session/liveness.ts';
import type { NodeId } from '../../../../model/ids.ts';
import type { ClusterNode } from '../../../../model/objects.ts';
import {
  backlogMsOf,
  KEEPALIVE_LAG_MS,
  NOTICE_INTERVAL_MS,
  reconnectBoundMs,
  stallAllowanceMs,
  WELCOME_TIMEOUT_MS,
} from '../../../../model/session/reconnect.ts';
import type { AssignmentMessage, InventoryClaim } from '../../../../model/session/messages.ts';
import type { Change } from '../../../state/actions.ts';
import type { StateView } from '../../../state/view.ts';
import {
  heartbeatPeriods,
  type NextHeartbeat,
  nextHeartbeat,
  plainHeartbeat,
  keepaliveExtraSilenceMs,
  keepalivesHelp,
  KeepaliveOffers,
} from './heartbeat-period.ts';
import { Deliveries, type Delivery } from './deliveries.ts';
import type { Comparison, Resumption } from './resume.ts';
import { nothingPending, type Session } from './session.ts';
import {
  afterPause,
  expiryOf,
  noticeDeadline,
  graceUntil,
  queueMovesUntil,
  silentLeaderMs,
  unreachableManagerMs,
} from './grace-period.ts';
import { SelfDoubt } from './self-doubt.ts';
import { sentFiles } from './assignments.ts';
import { HEARTBEAT_PERIODS_MAX, RESTART_PERIODS_MAX } from '../../../../model/session/lease.ts';
import { reportedLevel } from '../../../../base/feature-level.ts';

export interface DispatcherCoreOptions {
  readonly heartbeatMs: number;
  readonly nowMs: number;
  /** The heartbeat budget; default {@link HEARTBEATS_PER_SECOND}. */
  readonly heartbeatsPerSecond?: number | undefined;
  /** The leader's own node. It cannot fail without the leader, so its heartbeats are infrequent. */
  readonly ownNode?: NodeId | undefined;
  /** The Raft id of the previous leader, if its silence caused the election. */
  readonly silentLeader?: number | undefined;
}

/** A heartbeat is late by this part of a period before the leader takes note. */
const LATE_PERIODS = 0.25;
/** Ports that are probed in one scan. */
const PROBES_MAX = 32;

function isLate({ liveness, keepalive, hasKeepalive, heartbeatMs }: Session, nowMs: number): boolean {
  // A keepalive byte waits up to a period to be read.
  const fromMs = hasKeepalive && keepalive !== null ? keepalive.dueMs : liveness.lastSeenMs;
  return nowMs > fromMs + (1 + LATE_PERIODS) * heartbeatMs;
}

/** The dispatcher's state. One for each term of leadership. */
export class DispatcherCore {
  readonly #sessions = new Map<NodeId, Session>();
  /** Nodes expected to open a session, with the end of their grace period. */
  readonly #awaited = new Map<NodeId, number>();
  readonly #startedMs: number;
  /** When each node whose session ended under this leader was last heard from. */
  readonly #lastSeen = new Map<NodeId, number>();
  /** No node expires before this time. */
  #graceUntilMs = 0;
  readonly #doubt = new SelfDoubt();
  #heartbeatMs: number;
  #managers: number;
  /** How long nodes may queue at this leader, by the cluster's size at its start. */
  readonly #backlogMs: number;
  readonly #heartbeatsPerSecond: number | undefined;
  readonly #ownNode: NodeId | undefined;
  readonly #deliveries: Deliveries;
  readonly #offers = new KeepaliveOffers();

  /** `nowMs` is monotonic time here and in every method. */
  constructor(view: StateView, options: DispatcherCoreOptions) {
    this.#heartbeatMs = options.heartbeatMs;
    this.#heartbeatsPerSecond = options.heartbeatsPerSecond;
    this.#ownNode = options.ownNode;
    this.#startedMs = options.nowMs;
    this.#backlogMs = backlogMsOf(view.count('node'));
    const nodes = [...view.all('node')].filter(({ status }) => status.state !== 'down');
    this.#managers = [...view.all('node')].filter(({ manager }) => manager !== undefined).length;
    for (const node of nodes) {
      const isManager = node.spec.role === 'manager';
      const periods = isManager ? 1 : this.#heartbeatPeriods(nodes.length);
      let graceMs = this.#reconnectMs(node.description.dialsConcurrently === true, periods);
      // The leader's own node is alive; on a slow machine its worker may still be starting.
      if (node.status.state === 'disconnected' || node.id === options.ownNode)
        graceMs = Math.max(graceMs, options.heartbeatMs * RESTART_PERIODS_MAX);
      else if (node.manager !== undefined && node.manager.raftId === options.silentLeader)
        graceMs = silentLeaderMs(options.heartbeatMs);
      else if (isManager) graceMs = unreachableManagerMs(options.heartbeatMs);
      this.#awaited.set(node.id, options.nowMs + graceMs);
    }
    this.#deliveries = new Deliveries(view, this.#sessions, nodes);
  }

  /** @see Deliveries.isBehind */
  get isBehind(): boolean {
    return this.#deliveries.isBehind;
  }

  /** @see Deliveries.isUrgent */
  get isUrgent(): boolean {
    return this.#deliveries.isUrgent;
  }

  /** @see Deliveries.prepare */
  prepare(): boolean {
    return this.#deliveries.prepare();
  }

  /** @see Deliveries.compare */
  compare(view: StateView, node: ClusterNode, claim: InventoryClaim): Comparison {
    return this.#deliveries.compare(view, node, claim);
  }

  /** Opens a session, replacing any older one of the node, and returns the messages of its COMPLETE set. */
  open(
    view: StateView,
    node: ClusterNode,
    sessionId: string,
    nowMs: number,
    takesPeers = true,
    resumed?: Resumption,
  ): AssignmentMessage[] {
    // Merely renewing a session does not extend the grace period, or one node could postpone expiry forever.
    if (this.#sessions.get(node.id)?.stalledMs !== 0) {
      const queueUntilMs = queueMovesUntil(this.#startedMs, nowMs, this.#backlogMs);
      this.#graceUntilMs = Math.max(graceUntil(this.#graceUntilMs, nowMs, this.#heartbeatMs), queueUntilMs);
      if (queueUntilMs > 0) this.#doubt.reset();
    }
    this.#awaited.delete(node.id);
    // In a large cluster, a node queues for its complete set and for a keepalive connection.
    const isQueued = backlogMsOf(view.count('node')) > 0;
    const session: Session = {
      id: sessionId,
      nodeId: node.id,
      takesPeers,
      level: reportedLevel(node),
      liveness: { lastSeenMs: nowMs, keepaliveGraceMs: 0 },
      hasKeepalive: false,
      keepalive: null,
      isManager: node.spec.role === 'manager',
      stalledMs: 0,
      grace: isQueued ? { fromMs: nowMs, untilMs: nowMs + stallAllowanceMs(this.#heartbeatMs, 0) } : null,
      dialsConcurrently: node.description.dialsConcurrently === true,
      heartbeatMs: this.#heartbeatMs,
      sequence: 1,
      mayHaveNewScopes: false,
      pending: nothingPending(),
      files: sentFiles(view, node.id),
      withdrawal: 0,
      unrouted: [],
    };
    this.#sessions.set(node.id, session);
    return this.#deliveries.open(view, node, session, resumed);
  }

  get heartbeatMs(): number {
    return this.#heartbeatMs;
  }

  /** Whether another manager could replace this leader. */
  get hasFollowers(): boolean {
    return this.#managers > 1;
  }

  /** Changes the heartbeat period. Each session keeps its old period until its next heartbeat response. */
  setHeartbeat(heartbeatMs: number): void {
    this.#heartbeatMs = heartbeatMs;
  }

  /** Records a heartbeat. Returns null if `sessionId` is not the node's current session. */
  heartbeat(nodeId: NodeId, sessionId: string, nowMs: number): NextHeartbeat | null {
    const session = this.#sessions.get(nodeId);
    if (session === undefined || session.id !== sessionId) return null;
    const heartbeatMs = this.#heartbeatMs;
    const periods = this.#periodsOf(session);
    // Managers send as often as in a small cluster, but in a large one their keepalive bytes add almost no cost.
    const allowsKeepaliveBytes =
      session.hasKeepalive && (periods > 1 || this.#heartbeatPeriods(this.#sessions.size) > 1);
    const plainMs = plainHeartbeat(this.#sessions.size, heartbeatMs, this.#heartbeatsPerSecond);
    const nextMs = allowsKeepaliveBytes ? heartbeatMs * periods : nextHeartbeat(nowMs, plainMs);
    const extraSilenceMs = session.hasKeepalive
      ? keepaliveExtraSilenceMs(heartbeatMs)
      : Math.max(0, nextMs - heartbeatMs);
    session.liveness = { lastSeenMs: nowMs, keepaliveGraceMs: extraSilenceMs };
    session.keepalive = allowsKeepaliveBytes ? { everyMs: nextMs, dueMs: nowMs + nextMs } : null;
    session.stalledMs = 0;
    session.heartbeatMs = heartbeatMs;
    const offersKeepalive = !session.hasKeepalive && this.offersKeepalive(nowMs);
    return { nextMs, extraSilenceMs, offersKeepalive, allowsKeepaliveBytes };
  }

  /** Whether one more node may open a keepalive connection now. */
  offersKeepalive(nowMs: number): boolean {
    return keepalivesHelp(this.#heartbeatMs) && this.#offers.take(nowMs);
  }

  /** Records a keepalive byte. Returns the periods between the node's heartbeats; 0 without a session. */
  keepaliveReceived(nodeId: NodeId, nowMs: number): number {
    const session = this.#sessions.get(nodeId);
    if (session === undefined) return 0;
    session.liveness = { lastSeenMs: nowMs, keepaliveGraceMs: session.liveness.keepaliveGraceMs };
    session.keepalive &&= { ...session.keepalive, dueMs: nowMs + session.keepalive.everyMs };
    session.stalledMs = 0;
    return this.#periodsOf(session);
  }

  #periodsOf({ nodeId, isManager }: Session): number {
    if (nodeId === this.#ownNode) return keepalivesHelp(this.#heartbeatMs) ? HEARTBEAT_PERIODS_MAX : 1;
    return isManager ? 1 : this.#heartbeatPeriods(this.#sessions.size);
  }

  #heartbeatPeriods(nodes: number): number {
    return heartbeatPeriods(nodes, this.#heartbeatMs, this.#heartbeatsPerSecond);
  }

  #reconnectMs(dialsConcurrently: boolean, periodsApart: number): number {
    const heartbeatMs = this.#heartbeatMs;
    return reconnectBoundMs({
      heartbeatMs,
      periodsApart,
      dialsConcurrently,
      managers: this.#managers,
      backlogMs: this.#backlogMs,
    });
  }

  /** Whether the node is expected to open a session. */
  isAwaited(nodeId: NodeId): boolean {
    return this.#awaited.has(nodeId);
  }

  /** The port of an awaited manager accepts connections, so it gets the time to reconnect that a worker has. */
  managerListens(node: ClusterNode, nowMs: number): void {
    const reconnectMs = this.#reconnectMs(node.description.dialsConcurrently === true, 1);
    if (this.isAwaited(node.id)) this.#await(node.id, nowMs + reconnectMs);
  }

  /** Records a session request. The node counts as alive however long the leader takes to open the session. */
  requested(nodeId: NodeId, nowMs: number): void {
    this.#await(nodeId, nowMs + WELCOME_TIMEOUT_MS + this.#reconnectMs(true, 0));
  }

  /** Records a liveness notice, which grants time to reconnect. False if the session is not current. */
  alive(nodeId: NodeId, sessionId: string, nowMs: number): boolean {
    if (!this.isCurrent(nodeId, sessionId)) return false;
    this.#await(nodeId, nowMs + NOTICE_INTERVAL_MS + this.#reconnectMs(true, 0));
    return true;
  }

  #await(nodeId: NodeId, untilMs: number): void {
    this.#awaited.set(nodeId, Math.max(untilMs, this.#awaited.get(nodeId) ?? 0));
  }

  /** The leader's own worker is at worst slow, so it gets as long as a restarting node. */
  #expiryOf(session: Session): number {
    const ownMs = session.nodeId === this.#ownNode ? session.heartbeatMs * RESTART_PERIODS_MAX : 0;
    const { keepalive, dialsConcurrently } = session;
    // A notice needs another manager, and nodes of 0.1.0 send none.
    const mayNotify = keepalive !== null && dialsConcurrently && this.hasFollowers;
    const noticeMs = mayNotify ? noticeDeadline(session, keepalive.dueMs) : 0;
    return Math.max(expiryOf(session), session.liveness.lastSeenMs + ownMs, noticeMs);
  }

  /** Records that the node has opened a keepalive connection. */
  keepaliveOpened(nodeId: NodeId): void {
    const session = this.#sessions.get(nodeId);
    if (session !== undefined) session.hasKeepalive = true;
    this.machineResponds(nodeId);
  }

  /** The node's kernel has answered for its daemon, so the current silence is at worst a stall. */
  machineResponds(nodeId: NodeId): void {
    const session = this.#sessions.get(nodeId);
    if (session === undefined) return;
    session.liveness = {
      ...session.liveness,
      keepaliveGraceMs: keepaliveExtraSilenceMs(session.heartbeatMs),
    };
  }

  /** The late nodes for which no keepalive connection speaks, each once in a silence. */
  takeSuspects(nowMs: number): NodeId[] {
    const suspects = this.#sessions
      .values()
      .filter((one) => !one.hasKeepalive && keepalivesHelp(one.heartbeatMs) && isLate(one, nowMs))
      .filter((one) => one.probedMs !== one.liveness.lastSeenMs)
      .take(PROBES_MAX)
      .toArray();
    for (const session of suspects) session.probedMs = session.liveness.lastSeenMs;
    return suspects.map(({ nodeId }) => nodeId);
  }

  /**
   * Records the loss of a keepalive connection, whose peer last responded at `seenMs`. The node now expires unless it
   * sends a heartbeat. `isUnreachable` means that the connection timed out instead of closing, so the node may not know yet.
   */
  keepaliveLost(nodeId: NodeId, seenMs: number, isSilent = false): void {
    const session = this.#sessions.get(nodeId);
    if (session?.hasKeepalive !== true) return;
    session.hasKeepalive = false;
    session.liveness = withoutKeepalive(session.liveness, seenMs);
    session.keepalive &&= isSilent
      ? { ...session.keepalive, dueMs: Math.min(session.keepalive.dueMs, seenMs + KEEPALIVE_LAG_MS) }
      : null;
  }

  /** Records that the node has applied a withdrawal. True if that released a task, so that a flush is needed. */
  confirm(nodeId: NodeId, withdrawal: number): boolean {
    return this.#deliveries.confirm(nodeId, withdrawal);
  }

  /** Whether this is the node's current session. */
  isCurrent(nodeId: NodeId, sessionId: string): boolean {
    return this.#sessions.get(nodeId)?.id === sessionId;
  }

  /** Ends a restarting daemon's session and awaits its return. Its routes stay, so withdrawals wait too. */
  restarts(nodeId: NodeId, nowMs: number): void {
    this.#sessions.delete(nodeId);
    this.#deliveries.pause(nodeId);
    this.#lastSeen.set(nodeId, nowMs);
    this.#awaited.set(nodeId, nowMs + this.#heartbeatMs * RESTART_PERIODS_MAX);
  }

  /** Ends the sessions of expired nodes and returns their ids, each only once. `isUnaddressed`: the silence may be the leader's fault. */
  expire(nowMs: number, isUnaddressed?: () => boolean): NodeId[] {
    if (nowMs < this.#graceUntilMs) return [];
    const overdue = new Map<NodeId, number>();
    // An abandoned session request must not expire the session that the node already has.
    for (const [nodeId, until] of this.#awaited)
      if (nowMs >= until && this.#sessions.has(nodeId)) this.#awaited.delete(nodeId);
    for (const [nodeId, until] of this.#awaited) if (nowMs >= until) overdue.set(nodeId, until);
    let late = overdue.size;
    for (const session of this.#sessions.values()) {
      const expiryMs = this.#expiryOf(session);
      if (!this.#awaited.has(session.nodeId) && nowMs >= expiryMs) overdue.set(session.nodeId, expiryMs);
      if (isLate(session, nowMs)) late++;
    }
    if (overdue.size > 0 && isUnaddressed?.() === true) {
      this.#graceUntilMs = nowMs + this.#reconnectMs(true, 1);
      return [];
    }
    const nodes = this.#sessions.size + this.#awaited.size;
    const gone = this.#doubt.expired(overdue, { nodes, late, heartbeatMs: this.#heartbeatMs }, nowMs);
    for (const nodeId of gone) {
      const seenMs = this.#sessions.get(nodeId)?.liveness.lastSeenMs ?? this.#lastSeen.get(nodeId);
      this.forget(nodeId);
      if (seenMs !== undefined) this.#lastSeen.set(nodeId, seenMs);
    }
    return gone;
  }

  /** How long this leader has not heard from an expired node. */
  silenceMs(nodeId: NodeId, nowMs: number): number {
    return Math.round(nowMs - (this.#lastSeen.get(nodeId) ?? this.#startedMs));
  }

  /** Extends heartbeat deadlines after this process stalled for `pausedMs`. */
  compensateForPause(pausedMs: number, nowMs: number): void {
    this.#doubt.stalled(pausedMs, nowMs, this.#heartbeatMs);
    for (const session of this.#sessions.values()) {
      const reconnectMs = this.#reconnectMs(session.dialsConcurrently, 1);
      Object.assign(session, afterPause(session, { pausedMs, nowMs }, reconnectMs));
    }
    for (const [nodeId, untilMs] of this.#awaited) this.#awaited.set(nodeId, untilMs + pausedMs);
  }

  /** Makes the node expire again after one heartbeat period, because it could not be marked down. */
  expireAgain(nodeId: NodeId, nowMs: number): void {
    if (!this.#sessions.has(nodeId)) this.#await(nodeId, nowMs + this.#heartbeatMs);
  }

  /** When `expire` should next be called; null while nothing is awaited. */
  nextExpiryMs(nowMs: number): number | null {
    let next: number | null = null;
    for (const session of this.#sessions.values()) {
      const at = this.#expiryOf(session);
      if (!this.#awaited.has(session.nodeId) && (next === null || at < next)) next = at;
    }
    for (const at of this.#awaited.values()) if (next === null || at < next) next = at;
    // Wake up during the grace period too: only a late timer reveals that the leader stalled.
    const untilMs = Math.max(this.#graceUntilMs, this.#doubt.untilMs);
    const graceMs = Math.min(untilMs, nowMs + this.#heartbeatMs / 4);
    return next === null ? null : Math.max(next, graceMs);
  }

  /** Processes one applied batch. `view` is the state after it. */
  changed(view: StateView, changes: readonly Change[]): void {
    for (const { table, id, before, after } of changes)
      if (table === 'node') this.#memberChanged(id as NodeId, before, after);
    this.#deliveries.changed(view, changes);
  }

  /** @see Deliveries.flush */
  flush(view: StateView, accepts: (nodeId: NodeId) => boolean = () => true, broadcast = true): Delivery[] {
    return this.#deliveries.flush(view, accepts, broadcast);
  }

  /** @see Deliveries.acceptsAgain */
  acceptsAgain(nodeId: NodeId): boolean {
    return this.#deliveries.acceptsAgain(nodeId);
  }

  #memberChanged(id: NodeId, before: ClusterNode | null, after: ClusterNode | null): void {
    const session = this.#sessions.get(id);
    this.#managers += Number(after?.manager !== undefined) - Number(before?.manager !== undefined);
    if (after === null) this.forget(id);
    else if (session !== undefined) session.isManager = after.spec.role === 'manager';
  }

  /** Ends the node's session, and expects no other. */
  forget(nodeId: NodeId): void {
    this.#lastSeen.delete(nodeId);
    this.#sessions.delete(nodeId);
    this.#awaited.delete(nodeId);
    this.#deliveries.forget(nodeId);
  }
}
