/**
 * The worker's link to the leader: finds it among the known managers and maintains a session with it.
 *
 * There is at most one session at a time. When it ends, for whatever reason, a new search begins (leader-search.ts),
 * until `stop`. Statuses are reported only within a session, and stay queued until they are acknowledged.
 */
import { timeLimit } from '../../base/abort.ts';
import type { NeededNames } from '../../model/session/needs.ts';
import { sleep, type Timer } from '../../base/clock.ts';
import { errorMessage, SwarmdError, toSwarmdError } from '../../base/errors.ts';
import type { Random } from '../../base/random.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import { RESTART_PERIODS_MAX } from '../../model/session/lease.ts';
import type { ServiceId } from '../../model/ids.ts';
import type { NodeDescription } from '../../model/objects.ts';
import { CONNECT_TIMEOUT_MS, type RelayRequest } from '../../model/session/reconnect.ts';
import { ALL_BUCKETS, DIGESTS_NEEDED, type Inventory } from '../../model/session/inventory.ts';
import type { SessionMessage, SessionRequest } from '../../model/session/messages.ts';
import type { Queueing, RpcConnection, RpcHandlers } from '../../rpc/types.ts';
import { type Found, LeaderSearch, RECONNECT_BASE_MS, retryDelayMs } from './leader-search.ts';
import { type Inquiry, learnsOfSuccessor } from './leader-inquiry.ts';
import { LivenessNotices } from './liveness-notices.ts';
import { REPORT_DELAY_MS, RESTART_NOTICE_MS, Session, type SessionDependencies } from './session.ts';
import { StandbyConnections } from './standby-connections.ts';

export interface ManagerLinkDependencies extends SessionDependencies {
  connect(
    address: string,
    handlers: RpcHandlers,
    signal: AbortSignal,
    queueing?: Queueing,
  ): Promise<RpcConnection>;
  readonly handlers: RpcHandlers;
  readonly random: Random;
  /** Address at which other nodes reach this one. If empty, the manager uses the source address. */
  readonly nodeAddress: string;
  /** host:port of the node's own RPC server. */
  readonly rpcAddress: string;
  description(): NodeDescription;
  /** The assignments that the leader need not send again. Only `onMessage` may change them. */
  inventory?(): Inventory | null;
  /**
   * Handles a session message; throws synchronously to end the session. Resolves once the routing changes in the
   * message have been applied, and never rejects. `claimed` completes the session's first set.
   */
  onMessage(message: SessionMessage, claimed: Inventory | null): Promise<void>;
  /** Called with each new end of the node's lease, on the monotonic clock. */
  onLease?(endMs: number): void;
  /** Called once per partition, `lateMs` after the lease has ended. */
  onPartitioned(lateMs?: number): void;
}

/** A session that a manager has accepted. */
interface OpenedSession {
  readonly session: Session;
  readonly first: SessionMessage;
  /** The node description that was sent in the request. */
  readonly description: NodeDescription;
}

/** While its session is relayed, a node dials the leader this often. */
export const DIRECT_RETRY_MS = 5_000;
/** How long a worker that starts without a lease waits for a leader before it considers itself partitioned. */
export const FIRST_CONTACT_MS = 10_000;
/** How long a node that leaves waits for a slow leader to record that. */
export const LEAVE_NOTICE_MS = 10_000;

export class ManagerLink {
  readonly #dependencies: ManagerLinkDependencies;
  readonly #abort = new AbortController();
  readonly #standby: StandbyConnections;
  #addresses: readonly string[];
  #running: Promise<void> | null = null;
  #session: Session | null = null;
  #search: LeaderSearch<OpenedSession> | null = null;
  #previousSession = '';
  /** What all requests claim, from the first after a session until the next complete set. */
  #claimed: Inventory | null = null;
  /** How long this node may have to queue at a manager, as its last leader said. */
  #backlogMs = 0;
  /** The address by which the managers know the session's leader. */
  #leaderAddress = '';
  #reopen = false;
  #isLeaving = false;
  /** Session requests in flight. */
  #requests = 0;
  #sessionEndedMs = -Infinity;
  /** Null once it has ended. */
  #leaseEndMs: number | null = null;
  #partitionTimer: Timer | null = null;

  constructor(dependencies: ManagerLinkDependencies, addresses: readonly string[]) {
    this.#dependencies = dependencies;
    this.#addresses = addresses;
    const { clock, random, log } = dependencies;
    const dial = (address: string): Promise<RpcConnection> =>
      this.#dial(address, this.#abort.signal, this.#backlogMs);
    this.#standby = new StandbyConnections({ dial, clock, random, log });
  }

  /** `firstEndMs` is the end of the lease that applies until the first contact. */
  start(firstEndMs = this.#dependencies.clock.monotonicMs() + FIRST_CONTACT_MS): void {
    this.#setLease(firstEndMs);
    this.#running ??= this.#run(this.#abort.signal);
  }

  #setLease(endMs: number): void {
    if (this.#abort.signal.aborted) return;
    // After a stall of this process, a response may be handled before the overdue timer.
    this.#checkLease();
    this.#leaseEndMs = endMs;
    this.#dependencies.onLease?.(endMs);
    this.#checkLease();
  }

  #checkLease(): void {
    const { clock, onPartitioned } = this.#dependencies;
    this.#partitionTimer?.cancel();
    if (this.#leaseEndMs === null) return;
    const leftMs = this.#leaseEndMs - clock.monotonicMs();
    if (leftMs > 0) this.#partitionTimer = clock.setTimer(Math.ceil(leftMs), () => this.#checkLease());
    else {
      this.#leaseEndMs = null;
      onPartitioned(-leftMs);
    }
  }

  async stop(): Promise<void> {
    this.#abort.abort(new SwarmdError('CANCELLED', 'the worker is stopping'));
    this.#partitionTimer?.cancel();
    await this.#running;
    this.#standby.close();
  }

  /**
   * Announces a restart to the leader, then stops. Never rejects: without the announcement, the leader applies the
   * normal heartbeat timeout.
   */
  async stopForRestart(): Promise<void> {
    const { clock, log } = this.#dependencies;
    const untilMs = clock.monotonicMs() + RESTART_NOTICE_MS;
    // A session that has just opened may be replaced while the announcement is under way.
    await this.#announceRestart(untilMs)
      .catch(async (error: unknown) => {
        if (clock.monotonicMs() >= untilMs) throw error;
        await sleep(clock, RECONNECT_BASE_MS, this.#abort.signal);
        await this.#announceRestart(untilMs);
      })
      .catch((error: unknown) => {
        log.warn('cannot announce the restart; the leader may reschedule the tasks of this node', {
          error: errorMessage(error),
        });
      });
    await this.stop();
  }

  async #announceRestart(untilMs: number): Promise<void> {
    const { clock } = this.#dependencies;
    // In a rolling restart, the previous node may have been the leader.
    while (!this.connected && clock.monotonicMs() < untilMs)
      await sleep(clock, RECONNECT_BASE_MS, this.#abort.signal);
    if (this.#session?.id === undefined)
      throw new SwarmdError('NO_LEADER', 'there is no session with a leader');
    const endMs = clock.monotonicMs() + RESTART_PERIODS_MAX * this.#session.heartbeatMs;
    const { isLeaseWithheld } = this.#session;
    await this.#session.announce('restart');
    if (!isLeaseWithheld) this.#setLease(endMs);
  }

  /** Announces that the node leaves the cluster, then stops. Never rejects: unannounced, the node counts as lost. */
  async stopForLeave(): Promise<void> {
    const { clock, log } = this.#dependencies;
    const { signal } = this.#abort;
    const untilMs = clock.monotonicMs() + LEAVE_NOTICE_MS;
    this.#isLeaving = true;
    while (this.#expectsSession && !signal.aborted && clock.monotonicMs() < untilMs) {
      const session = this.connected && !this.#reopen ? this.#session : null;
      try {
        if (session === null) await sleep(clock, RECONNECT_BASE_MS, signal);
        else {
          await session.announce('leave', Math.ceil(untilMs - clock.monotonicMs()));
          break;
        }
      } catch (error) {
        log.debug('cannot announce the leave', { error: errorMessage(error) });
        // A leader of 0.1.0 lacks the method.
        if (toSwarmdError(error).code === 'INVALID_ARGUMENT') break;
        this.#reopen = true;
        session?.destroy();
        await sleep(clock, RECONNECT_BASE_MS, signal).catch(() => {});
      }
    }
    await this.stop();
  }

  /** Whether the node has a session or is between two. One that has long been partitioned leaves at once. */
  get #expectsSession(): boolean {
    const sinceMs = this.#dependencies.clock.monotonicMs() - this.#sessionEndedMs;
    return this.connected || this.#requests > 0 || sinceMs < RESTART_NOTICE_MS;
  }

  /** Whether the leader has responded within one heartbeat period plus a margin. */
  get isResponsive(): boolean {
    return this.#session?.isResponsive ?? false;
  }

  get connected(): boolean {
    return this.#session?.id !== undefined;
  }

  /** Sets the manager addresses for future searches. */
  setAddresses(addresses: readonly string[]): void {
    if (addresses.length > 0) this.#addresses = addresses;
  }

  /** Adds a manager's address, also to a search that is under way. The next `setAddresses` replaces it. */
  addAddress(address: string): void {
    this.#addresses = [...new Set([address, ...this.#addresses])];
    this.#search?.add(address);
  }

  /** Gives up all connections, so that a new search begins. */
  reconnect(): void {
    this.#standby.close();
    this.#session?.stream.destroy();
  }

  /** Sends the changed node description at once, by opening a new session on the same connection. */
  descriptionChanged(): void {
    // A new session would mark a node that has left as ready.
    if (this.#session === null || this.#isLeaving) return;
    this.#reopen = true;
    this.#session.stream.destroy();
  }

  async wake(services: readonly ServiceId[]): Promise<void> {
    if (this.connected) await this.#session?.wake(services);
  }

  /** Rejects unless the leader has answered. */
  async neededAmong(names: NeededNames): Promise<NeededNames> {
    if (this.#session === null || !this.connected)
      throw new SwarmdError('UNAVAILABLE', 'no session with a leader');
    return await this.#session.neededAmong(names);
  }

  /** Schedules a status report. */
  reportSoon({ isUrgent = false }: { readonly isUrgent?: boolean } = {}): void {
    if (isUrgent) this.#session?.reportNow();
    else this.#session?.reportIn(REPORT_DELAY_MS);
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, random, log } = this.#dependencies;
    let silentLeader: string | null = null;
    while (!signal.aborted) {
      const search = new LeaderSearch<OpenedSession>({
        dial: (address) => this.#dial(address, signal, this.#backlogMs),
        open: (connection, relayTo, address) => this.#open(connection, relayTo, address),
        discard: ({ session }) => session.destroy(),
        backlogMs: this.#backlogMs,
        standby: this.#standby.take(),
        clock,
        random,
        log,
      });
      this.#search = search;
      const found: Found<OpenedSession> | null = await search.run(this.#addresses, silentLeader, signal);
      if (found === null) return;
      silentLeader = await this.#hold(found);
      // No delay if only the path to the leader is lost: tasks that stop on a partition have little time left.
      if (silentLeader !== found.address) await sleep(clock, retryDelayMs(0, random), signal).catch(() => {});
    }
  }

  /** A manager whose kernel accepts the connection has `waitMs` more: to give up would only lose the place in its queue. */
  async #dial(address: string, signal: AbortSignal, waitMs = 0): Promise<RpcConnection> {
    const { clock, connect, handlers } = this.#dependencies;
    const late = (): Error =>
      new SwarmdError('TIMEOUT', `manager ${address} did not answer in ${CONNECT_TIMEOUT_MS} ms`);
    using limit = timeLimit(clock, CONNECT_TIMEOUT_MS, late, signal);
    if (waitMs === 0) return await connect(address, handlers, limit.signal);
    const connection = await connect(address, handlers, limit.signal, {
      waitMs,
      onQueued: () => limit.cancel(),
    });
    connection.allowSilence(waitMs);
    return connection;
  }

  /** Requests a session. A leader with other assignments asks for some digests; if it asks again, it gets all. */
  async #open(connection: RpcConnection, relayTo: string | null, address: string): Promise<OpenedSession> {
    for (let listed: readonly number[] = []; ;) {
      try {
        return await this.#request(connection, relayTo, address, listed);
      } catch (error) {
        const { reason, buckets } = toSwarmdError(error).details;
        if (reason !== DIGESTS_NEEDED || listed === ALL_BUCKETS) throw error;
        const asked = Array.isArray(buckets) ? ALL_BUCKETS.filter((one) => buckets.includes(one)) : [];
        listed = listed.length === 0 && asked.length > 0 ? asked : ALL_BUCKETS;
      }
    }
  }

  /** Sends one request, with the digests in the buckets `listed`, and waits for the first message. */
  async #request(
    connection: RpcConnection,
    relayTo: string | null,
    address: string,
    listed: readonly number[],
  ): Promise<OpenedSession> {
    const { nodeAddress, rpcAddress, clock, log } = this.#dependencies;
    const { signal } = this.#abort;
    const description = this.#dependencies.description();
    this.#claimed ??= this.#dependencies.inventory?.() ?? null;
    const request: SessionRequest & RelayRequest = {
      description: { ...description, dialsConcurrently: true },
      address: nodeAddress,
      rpcAddress,
      previousSession: this.#previousSession,
      takesPeers: true,
      takesCompressed: true,
      takesLogPolicy: true,
      ...(this.#claimed && { inventory: this.#claimed.claim(listed) }),
      ...(relayTo === null ? {} : { relayTo }),
    };
    const others = (): string[] => this.#addresses.filter((other) => other !== address);
    const notices = new LivenessNotices({
      addresses: others,
      dial: (other) => this.#dial(other, signal),
      clock,
      log,
      signal,
    });
    const session = new Session(connection, request, this.#dependencies, signal, {
      onLease: (endMs) => this.#setLease(endMs),
      notices,
      backlogMs: () => this.#backlogMs,
      inquire: (sessionId, until) =>
        others().map((other) => learnsOfSuccessor(other, this.#inquiry(sessionId), until)),
    });
    this.#requests++;
    try {
      const first = await session.next();
      if (first === null) throw new SwarmdError('UNAVAILABLE', 'the manager ended the session at once');
      return { session, first, description };
    } catch (error) {
      session.destroy();
      throw error;
    } finally {
      this.#requests--;
    }
  }

  #inquiry(sessionId: string): Inquiry {
    return {
      sessionId,
      leaderAddress: this.#leaderAddress,
      backlogMs: this.#backlogMs,
      standby: (address) => this.#standby.peek(address),
      dial: (address) => this.#dial(address, this.#abort.signal, this.#backlogMs),
      clock: this.#dependencies.clock,
      random: this.#dependencies.random,
    };
  }

  /** Runs sessions on the connection until one fails. Returns the leader's address if it is unreachable. */
  async #hold({ address, connection, opened, relayTo: asked }: Found<OpenedSession>): Promise<string | null> {
    const { log } = this.#dependencies;
    const held = new AbortController();
    // The manager that was asked to relay may have won the election meanwhile.
    const leaderId = opened.first.kind === 'welcome' ? opened.first.leaderId : undefined;
    const relayTo = leaderId !== undefined && leaderId === connection.peer?.nodeId ? null : asked;
    let unreachable = relayTo;
    if (relayTo !== null) {
      log.warn('the leader is unreachable from this node; another manager relays its session', {
        leader: relayTo,
        address,
      });
      void this.#untilReachable(relayTo, held.signal).then(() => {
        unreachable = null;
        connection.close('the leader is reachable again');
      });
    }
    try {
      while (await this.#serve(opened, address, connection))
        opened = await this.#open(connection, relayTo, address);
    } catch (error) {
      if (!this.#abort.signal.aborted)
        log.warn('session with the leader ended', { address, error: errorMessage(error) });
    } finally {
      held.abort();
      connection.close('the session has ended');
    }
    return relayTo === null && opened.session.isPathLost ? address : unreachable;
  }

  /** Resolves once `address` accepts a connection, or `signal` aborts. */
  async #untilReachable(address: string, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await sleep(this.#dependencies.clock, DIRECT_RETRY_MS, signal);
        (await this.#dial(address, signal)).close('only a probe');
        return;
      } catch {
        // Still unreachable.
      }
    }
  }

  /** Dispatches the messages of one session. Returns true if it was closed to send a new description. */
  async #serve(
    { session, first, description }: OpenedSession,
    address: string,
    { peer }: RpcConnection,
  ): Promise<boolean> {
    const { log, onMessage } = this.#dependencies;
    this.#session = session;
    this.#reopen = false;
    try {
      for (let message: SessionMessage | null = first; message !== null; message = await session.next()) {
        if ('managers' in message) {
          this.#backlogMs = message.backlogMs ?? 0;
          const others = message.managers.flatMap((one) => (one.nodeId === peer?.nodeId ? [] : one.address));
          this.#standby.keep(others, this.#backlogMs);
        }
        if (message.kind === 'trust') this.#standby.trust(message.rootsPem);
        if (message.kind === 'welcome') {
          const leaderId = message.leaderId ?? peer?.nodeId;
          this.#leaderAddress = message.managers.find((one) => one.nodeId === leaderId)?.address ?? address;
          // A keepalive connection cannot be relayed.
          session.welcome(leaderId === peer?.nodeId ? message : { ...message, watch: undefined });
          this.#previousSession = message.sessionId;
          log.info('session with the leader opened', { address });
          // The description may have changed while the request was in flight.
          if (!deepEqual(description, this.#dependencies.description())) this.descriptionChanged();
        }
        const applied = onMessage(message, this.#claimed);
        if (message.kind === 'assignments' && !message.more) this.#claimed = null;
        if (message.kind === 'assignments' && message.withdrawal !== undefined) {
          const { withdrawal } = message;
          void applied.then(() => session.confirm(withdrawal));
        }
      }
    } catch (error) {
      if (!this.#reopen) throw error;
    } finally {
      session.destroy();
      this.#session = null;
      this.#sessionEndedMs = this.#dependencies.clock.monotonicMs();
    }
    return this.#reopen && !this.#abort.signal.aborted;
  }
}
