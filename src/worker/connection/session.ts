/**
 * One session of a worker with the leader: heartbeats, status reports and the keepalive connection.
 *
 * At most one heartbeat and one report are in flight. A status stays queued until it is acknowledged.
 */
import { type NeededNames, NEEDS_METHOD } from '../../model/session/needs.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { errorMessage, SwarmdError, toSwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { ServiceId } from '../../model/ids.ts';
import { WAKE_METHOD } from '../../model/routes/traffic.ts';
import { type Liveness, idleTimeoutMs, withoutKeepalive } from '../../model/session/liveness.ts';
import { leaseEndMs, type Renewal, RENEWAL_GAP_MS } from '../../model/session/lease.ts';
import {
  CONNECT_TIMEOUT_MS,
  heartbeatTimeoutMs,
  keepaliveTimeoutMs,
  noticeDelayMs,
  stallAllowanceMs,
  unpingedMs,
  WELCOME_TIMEOUT_MS,
} from '../../model/session/reconnect.ts';
import type {
  HeartbeatRequest,
  SessionMessage,
  SessionRequest,
  StatusReport,
  StatusResponse,
  Welcome,
} from '../../model/session/messages.ts';
import type { RpcConnection, RpcStream, KeepaliveConnection } from '../../rpc/types.ts';
import type { LivenessNotices } from './liveness-notices.ts';
import { parseHeartbeatResponse, parseSessionMessage } from './session-message.ts';
import { SessionKeepalive } from './session-keepalive.ts';

export interface SessionDependencies {
  /** Opens a keepalive connection to the manager at `address`. If omitted, only RPC heartbeats are used. */
  openKeepalive?(address: string, token: string, signal: AbortSignal): Promise<KeepaliveConnection>;
  /** Lets the simulated workers of a benchmark share their decoding. */
  readonly parseMessage?: typeof parseSessionMessage;
  readonly clock: Clock;
  readonly log: Logger;
  /** The next batch of statuses to report; may be empty. */
  nextReport(): StatusReport['updates'];
  onAcknowledged(updates: StatusReport['updates'], response: StatusResponse): void;
}

/** What a session needs from the link that outlasts it. */
export interface SessionLink {
  onLease(endMs: number): void;
  readonly notices: LivenessNotices;
  backlogMs(): number;
  /** For each other manager, whether it learns of a new leader before `signal` aborts. */
  inquire(sessionId: string, signal: AbortSignal): readonly Promise<boolean>[];
}

/** How often a node decides whether to go on waiting for an overdue heartbeat. */
const OVERDUE_CHECK_MS = 500;
/** Status changes are batched for this long before they are reported. */
export const REPORT_DELAY_MS = 100;
/** Delay before a failed report is retried. */
export const REPORT_RETRY_MS = 500;
/** Nothing waits for garbage collection, so a busy leader may take its time. */
const NEEDS_TIMEOUT_MS = 30_000;
/** The shortest time between two heartbeats that confirm route withdrawals. */
export const CONFIRM_DELAY_MS = 20;
/** A manager whose heartbeat response is this late counts as unresponsive. */
export const SILENCE_MS = 300;
export const REPORT_TIMEOUT_MS = 10_000;
const WAKE_TIMEOUT_MS = 3_000;
/** Time limit for finding the leader before a restart, and again for its response. */
export const RESTART_NOTICE_MS = 3_000;

export class Session {
  readonly stream: RpcStream;
  id: string | undefined;
  /** Whether the leader's machine stopped responding, and no heartbeat was answered since. */
  #isMachineSilent = false;
  /** Whether the leader responded through another manager, but not to the heartbeat in flight. */
  #isReachedIndirectly = false;
  readonly #link: SessionLink;
  /** Set while the heartbeat in flight is overdue. */
  #overdue: AbortController | null = null;
  /** Set from a heartbeat until its response. */
  #notice: Timer | null = null;
  readonly #messages: AsyncIterator<unknown>;
  readonly #connection: RpcConnection;
  readonly #dependencies: SessionDependencies;
  readonly #signal: AbortSignal;
  readonly #keepalive: SessionKeepalive;
  /** A lower bound on when the leader last heard from this node: the send time of the last answered request. */
  #liveness: Liveness;
  #renewal: Renewal;
  #isLeaseWithheld = false;
  #heartbeatTimer: Timer | null = null;
  #report: Timer | null = null;
  #watchdog: Timer | null;
  #reporting = false;
  #closed = false;
  /** When the manager last responded. */
  #lastResponseMs = 0;
  /** The latest route withdrawal that this node has applied, and the latest confirmed to the manager. */
  #withdrawal = 0;
  #confirmed = 0;
  #confirmedAtMs = -Infinity;
  #heartbeatMs = 0;
  /** Time from the last heartbeat to the next. */
  #intervalMs = 0;
  /** How many more heartbeats may be keepalive pings before a full RPC heartbeat is due. */
  #pingsLeft = 0;
  /** The keepalive connection was lost or a heartbeat was missed, and no heartbeat was answered since. */
  #isSuspected = false;
  /** Why the session was ended from this side, if it was. */
  #failure: Error | null = null;
  /** When the heartbeat in flight was sent. */
  #sentMs: number | null = null;

  constructor(
    connection: RpcConnection,
    request: SessionRequest,
    dependencies: SessionDependencies,
    signal: AbortSignal,
    link: SessionLink,
  ) {
    const { clock, log, openKeepalive } = dependencies;
    this.#link = link;
    this.#renewal = { sentMs: clock.monotonicMs(), floorMs: 0 };
    this.#liveness = { lastSeenMs: clock.monotonicMs(), keepaliveGraceMs: 0 };
    this.#keepalive = new SessionKeepalive({
      open: (token, abort) =>
        openKeepalive?.(connection.remoteAddress, token, abort) ??
        Promise.reject(new Error('keepalive connections are disabled')),
      clock,
      log,
      onLost: (silentMs) => this.#onKeepaliveLost(silentMs),
    });
    this.#connection = connection;
    this.stream = connection.openStream('dispatcher.session', request, { signal });
    this.#messages = this.stream[Symbol.asyncIterator]();
    this.#dependencies = dependencies;
    this.#signal = signal;
    const welcomeMs = WELCOME_TIMEOUT_MS + link.backlogMs();
    connection.allowSilence(welcomeMs);
    this.#watchdog = clock.setTimer(welcomeMs, () =>
      this.#fail(new SwarmdError('TIMEOUT', 'the manager did not begin the session in time')),
    );
  }

  /** The next message; null once the manager has ended the session. Rejects if the session failed. */
  async next(): Promise<SessionMessage | null> {
    // A stream destroyed locally reports only CANCELLED; prefer the original cause.
    const next = await this.#messages.next().catch((error: unknown) => {
      throw this.#failure ?? error;
    });
    if (this.#failure !== null) throw this.#failure;
    if (next.done === true) return null;
    const message = (this.#dependencies.parseMessage ?? parseSessionMessage)(next.value);
    if (message.ok) {
      if (this.#isLeaseWithheld && message.value.kind === 'assignments' && !message.value.more) {
        this.#isLeaseWithheld = false;
        this.#reportLease();
      }
      return message.value;
    }
    const { remoteAddress } = this.#connection;
    throw new SwarmdError('CORRUPT', `manager ${remoteAddress} sent an invalid message: ${message.reason}`);
  }

  welcome({ sessionId, heartbeatMs, leaseFloorMs = 0, isRecovering = false, watch }: Welcome): void {
    this.#isLeaseWithheld = isRecovering;
    this.#watchdog?.cancel();
    this.#watchdog = null;
    this.id = sessionId;
    this.#heartbeatMs = this.#intervalMs = heartbeatMs;
    this.#renewal = { ...this.#renewal, floorMs: leaseFloorMs };
    this.#reportLease();
    this.#lastResponseMs = this.#dependencies.clock.monotonicMs();
    this.#allowSilence(0);
    if (watch !== undefined) this.#keepalive.request(watch);
    this.#scheduleHeartbeat(heartbeatMs);
    this.reportIn(0);
  }

  /** A recovered leader waits only for former leases, so a task that it does not know gets no new lease. */
  get isLeaseWithheld(): boolean {
    return this.#isLeaseWithheld;
  }

  #reportLease(): void {
    if (this.#isLeaseWithheld) return;
    this.#link.onLease(leaseEndMs(this.#liveness, this.#heartbeatMs, this.#renewal));
  }

  /** A leader that wakes from a freeze answers for a moment before it notices that it has been replaced. */
  get #needsQuorum(): boolean {
    return this.#dependencies.clock.monotonicMs() - this.#renewal.sentMs > this.#intervalMs + RENEWAL_GAP_MS;
  }

  #allowSilence(silenceMs: number): void {
    this.#connection.allowSilence(
      Math.max(0, silenceMs) + unpingedMs(this.#heartbeatMs, this.#link.backlogMs()),
    );
  }

  /** Whether the network path to this session's manager seems to be lost. */
  get isPathLost(): boolean {
    return this.#isMachineSilent || this.#isReachedIndirectly;
  }

  get heartbeatMs(): number {
    return this.#heartbeatMs;
  }

  get isResponsive(): boolean {
    const silentMs = this.#dependencies.clock.monotonicMs() - this.#lastResponseMs;
    return this.id !== undefined && silentMs <= this.#intervalMs + SILENCE_MS;
  }

  /** Records that a route withdrawal has been applied, and sends the next heartbeat early to confirm it. */
  confirm(withdrawal: number): void {
    this.#withdrawal = Math.max(this.#withdrawal, withdrawal);
    if (this.#withdrawal !== this.#confirmed) this.#keepalive.cancelPing();
    if (this.#heartbeatTimer === null || this.#withdrawal === this.#confirmed) return;
    this.#heartbeatTimer.cancel();
    const leftMs = this.#confirmedAtMs + CONFIRM_DELAY_MS - this.#dependencies.clock.monotonicMs();
    this.#scheduleHeartbeat(Math.min(Math.max(0, leftMs), this.#heartbeatMs));
  }

  reportIn(delayMs: number): void {
    if (this.#closed || this.id === undefined || this.#report !== null || this.#reporting) return;
    this.#report = this.#dependencies.clock.setTimer(delayMs, () => {
      this.#report = null;
      void this.#sendReports();
    });
  }

  /** Brings a scheduled report forward. */
  reportNow(): void {
    this.#report?.cancel();
    this.#report = null;
    this.reportIn(0);
  }

  async announce(what: 'restart' | 'leave', timeoutMs = RESTART_NOTICE_MS): Promise<void> {
    // Stop heartbeats first: one would now be rejected, and end the session before the response arrives.
    this.#close();
    const options = { signal: this.#signal, timeoutMs };
    await this.#connection.call(`dispatcher.${what}`, { sessionId: this.id }, options);
  }

  async wake(services: readonly ServiceId[]): Promise<void> {
    await this.#connection.call(WAKE_METHOD, services, { signal: this.#signal, timeoutMs: WAKE_TIMEOUT_MS });
  }

  async neededAmong(names: NeededNames): Promise<NeededNames> {
    const options = { signal: this.#signal, timeoutMs: NEEDS_TIMEOUT_MS };
    return (await this.#connection.call(
      NEEDS_METHOD,
      { sessionId: this.id, ...names },
      options,
    )) as NeededNames;
  }

  destroy(): void {
    this.#close();
    this.stream.destroy();
  }

  #close(): void {
    if (this.#closed) return;
    this.#closed = true;
    if (this.#keepalive.isOpen) this.#withoutKeepalive(0);
    this.#keepalive.close();
    this.#heartbeatTimer?.cancel();
    this.#notice?.cancel();
    this.#report?.cancel();
    this.#stopWaiting();
  }

  #fail(error: unknown): void {
    if (this.#closed) return;
    this.#failure ??= toSwarmdError(error);
    this.stream.destroy();
  }

  #withoutKeepalive(silentMs: number): void {
    this.#liveness = withoutKeepalive(this.#liveness, this.#dependencies.clock.monotonicMs() - silentMs);
    this.#intervalMs = Math.min(this.#intervalMs, this.#heartbeatMs);
    this.#reportLease();
  }

  /** Either side may now suspect that the other is down; an immediate heartbeat settles it. */
  #onKeepaliveLost(silentMs: number): void {
    this.#withoutKeepalive(silentMs);
    if (this.#overdue === null) this.#allowSilence(0);
    this.#isSuspected = true;
    this.#isMachineSilent = silentMs > 0;
    if (this.#sentMs !== null && this.#isMachineSilent) this.#awaitResponse(this.#sentMs);
    if (this.#sentMs !== null) this.#scheduleNotice();
    if (this.#heartbeatTimer === null) return;
    this.#heartbeatTimer.cancel();
    this.#scheduleHeartbeat(0);
  }

  /** Sets the time at which the heartbeat in flight is overdue. */
  #awaitResponse(sentMs: number): void {
    if (this.#overdue !== null || this.#closed) return;
    const { clock } = this.#dependencies;
    const leftMs = sentMs + heartbeatTimeoutMs(this.#heartbeatMs, this.#isSuspected) - clock.monotonicMs();
    this.#watchdog?.cancel();
    this.#watchdog = clock.setTimer(Math.max(0, leftMs), () => this.#onOverdue());
  }

  /**
   * Lateness alone does not end the session (ADR 136). It ends if the leader's kernel does not acknowledge
   * the heartbeat, another manager leads, the leader answers only through a follower, or the allowance is over.
   */
  #onOverdue(): void {
    this.#overdue = new AbortController();
    const isWatched = this.#connection.setTcpTimeout?.(CONNECT_TIMEOUT_MS) === true;
    const giveUp = (why: string): void => this.#fail(new SwarmdError('TIMEOUT', why));
    // Counting the checks, and not the time, leaves out the stalls of this process.
    const check = (leftMs: number): void => {
      // A notice also overtakes a heartbeat for which the leader awaits its quorum.
      if (isWatched ? this.#isReachedIndirectly && !this.#keepalive.isOpen : this.isPathLost)
        return giveUp('the path to the leader is lost');
      if (leftMs <= 0) return giveUp('the leader does not answer heartbeats');
      if (this.#link.backlogMs() === 0 && !this.#keepalive.isOpen) this.#sendNotice();
      this.#watchdog = this.#dependencies.clock.setTimer(OVERDUE_CHECK_MS, () =>
        check(leftMs - OVERDUE_CHECK_MS),
      );
    };
    check(stallAllowanceMs(this.#heartbeatMs, this.#link.backlogMs()));
    if (this.#failure !== null) return;
    for (const answer of this.#link.inquire(this.id ?? '', this.#overdue.signal))
      void answer.then((isReplaced) => isReplaced && giveUp('another manager leads'));
  }

  #stopWaiting(): void {
    this.#watchdog?.cancel();
    if (this.#overdue === null) return;
    this.#overdue.abort();
    this.#overdue = null;
    this.#connection.setTcpTimeout?.();
  }

  #scheduleHeartbeat(delayMs: number): void {
    if (this.#closed) return;
    this.#heartbeatTimer = this.#dependencies.clock.setTimer(delayMs, () => {
      this.#heartbeatTimer = null;
      void this.#sendHeartbeat();
    });
  }

  /** Sends a keepalive ping, which costs the leader a tenth of an RPC heartbeat. False if a full one is needed. */
  async #sendPing(): Promise<boolean> {
    if (this.#pingsLeft === 0 || this.#needsQuorum || this.#withdrawal !== this.#confirmed) return false;
    const sentMs = this.#dependencies.clock.monotonicMs();
    const isAnswered = await this.#keepalive.ping(keepaliveTimeoutMs(this.#heartbeatMs));
    if (this.#closed) return true;
    if (this.#withdrawal !== this.#confirmed) return false;
    this.#isSuspected ||= !isAnswered;
    if (this.#isSuspected) return false;
    this.#pingsLeft--;
    this.#onResponse(sentMs, this.#intervalMs);
    this.#scheduleHeartbeat(Math.max(1, sentMs + this.#intervalMs - this.#lastResponseMs));
    return true;
  }

  /** Records a response to the heartbeat sent at `sentMs`. The next one is due in `delayMs`. */
  #onResponse(sentMs: number, delayMs: number, floorMs = this.#renewal.floorMs): void {
    this.#notice?.cancel();
    this.#notice = null;
    this.#isReachedIndirectly = false;
    this.#intervalMs = delayMs;
    this.#liveness = { lastSeenMs: sentMs, keepaliveGraceMs: Math.max(0, delayMs - this.#heartbeatMs) };
    this.#renewal = { sentMs, floorMs };
    this.#reportLease();
    this.#lastResponseMs = this.#dependencies.clock.monotonicMs();
  }

  /** Schedules a liveness notice for a late response: the leader's deadline comes before this session's timeouts. */
  #scheduleNotice(): void {
    if (this.#notice !== null) return;
    // In a large cluster, one stall of the leader would make every node dial every manager (ADR 83).
    if (this.#link.backlogMs() > 0 && this.#keepalive.isOpen) return;
    const delayMs = noticeDelayMs(this.#heartbeatMs, this.#pingsLeft > 0 && this.#keepalive.isOpen);
    this.#notice = this.#dependencies.clock.setTimer(delayMs, () => this.#sendNotice());
  }

  #sendNotice(): void {
    const renewal = this.#renewal;
    this.#link.notices.send(this.id ?? '', () => {
      if (this.#renewal === renewal) this.#isReachedIndirectly = true;
    });
  }

  async #sendHeartbeat(): Promise<void> {
    this.#scheduleNotice();
    if (await this.#sendPing()) return;
    const sentMs = this.#dependencies.clock.monotonicMs();
    try {
      const options = { signal: this.#signal };
      const withdrawal = this.#withdrawal;
      const request: HeartbeatRequest = {
        sessionId: this.id ?? '',
        withdrawal,
        ...(this.#needsQuorum && { needsQuorum: true }),
      };
      this.#awaitResponse(sentMs);
      this.#sentMs = sentMs;
      const response = await this.#connection.call('dispatcher.heartbeat', request, options);
      // A late response must not move the partition deadline that the next session has set.
      if (this.#closed) return;
      this.#sentMs = null;
      this.#stopWaiting();
      const {
        heartbeatMs = this.#heartbeatMs,
        nextMs = heartbeatMs,
        watch,
        shortBeats = 0,
        leaseFloorMs = 0,
      } = parseHeartbeatResponse(response);
      this.#heartbeatMs = heartbeatMs;
      this.#isSuspected = this.#isMachineSilent = false;
      const delayMs = this.#keepalive.isOpen ? nextMs : Math.min(nextMs, heartbeatMs);
      this.#pingsLeft = this.#keepalive.isOpen ? shortBeats : 0;
      this.#allowSilence(idleTimeoutMs(delayMs, this.#pingsLeft, heartbeatMs));
      this.#onResponse(sentMs, delayMs, leaseFloorMs);
      if (withdrawal !== this.#confirmed) this.#confirmedAtMs = this.#dependencies.clock.monotonicMs();
      this.#confirmed = withdrawal;
      this.#scheduleHeartbeat(this.#withdrawal === withdrawal ? delayMs : CONFIRM_DELAY_MS);
      if (watch !== undefined) this.#keepalive.request(watch);
    } catch (error) {
      this.#fail(error);
    }
  }

  async #sendReports(): Promise<void> {
    const { nextReport, onAcknowledged, log } = this.#dependencies;
    this.#reporting = true;
    let retry = false;
    try {
      for (let updates = nextReport(); updates.length > 0 && !this.#closed; updates = nextReport()) {
        const report = { sessionId: this.id, updates };
        const options = { signal: this.#signal, timeoutMs: REPORT_TIMEOUT_MS };
        const response = await this.#connection.call('dispatcher.status', report, options);
        onAcknowledged(updates, response as StatusResponse);
      }
    } catch (error) {
      retry = true;
      if (error instanceof SwarmdError && error.code === 'FAILED_PRECONDITION') this.#fail(error);
      else if (!this.#closed) log.debug('status report failed; retrying', { error: errorMessage(error) });
    } finally {
      this.#reporting = false;
    }
    if (retry) this.reportIn(REPORT_RETRY_MS);
  }
}
