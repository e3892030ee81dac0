/**
 * One open session of a worker with the leader: its heartbeats, its reports, its watch.
 *
 * Invariants: one heartbeat and one report at a time; a report leaves the outbox only when it is acknowledged.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { errorMessage, SwarmdError, toSwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { type Liveness, silenceOf, withoutKeepalive } from '../../model/session/liveness.ts';
import {
  heartbeatTimeoutMs,
  keepaliveTimeoutMs,
  noticeDelayMs,
  WELCOME_TIMEOUT_MS,
} from '../../model/session/reconnect.ts';
import type {
  HeartbeatResponse,
  HeartbeatRequest,
  SessionMessage,
  SessionRequest,
  StatusReport,
} from '../../model/session/messages.ts';
import type { RpcConnection, RpcStream, KeepaliveConnection } from '../../rpc/types.ts';
import type { LivenessNotices } from './liveness-notices.ts';
import { parseSessionMessage } from './session-message.ts';
import { SessionKeepalive } from './session-keepalive.ts';

export interface SessionDependencies {
  /** Opens a watch to the manager at `address`; left out, heartbeats do without. */
  openWatch?(address: string, token: string, signal: AbortSignal): Promise<KeepaliveConnection>;
  readonly clock: Clock;
  readonly log: Logger;
  /** The next statuses to report; empty: nothing to say. */
  nextReport(): StatusReport['updates'];
  onAcknowledged(updates: StatusReport['updates']): void;
}

/** Statuses gather this long before they are reported. */
export const REPORT_DELAY_MS = 100;
/** Wait after a report that was not taken. */
export const REPORT_RETRY_MS = 500;
/** Confirmations of withdrawn routes gather this long before a heartbeat takes them along. */
export const CONFIRM_DELAY_MS = 20;
/** A manager that is this much late with its answer to a heartbeat counts as not heard. */
export const SILENCE_MS = 300;
export const REPORT_TIMEOUT_MS = 10_000;
/** Time for finding the leader before a restart, and again for its answer. */
export const RESTART_NOTICE_MS = 3_000;

/** Heartbeats and reports of one open session. */
export class Session {
  readonly stream: RpcStream;
  id: string | undefined;
  /** Whether the leader's machine stopped responding, and no heartbeat was answered since. */
  #isMachineSilent = false;
  /** Whether the leader responded through another manager, but not to the heartbeat in flight. */
  #isReachedIndirectly = false;
  readonly #notices: LivenessNotices;
  /** Set from a heartbeat until its response. */
  #notice: Timer | null = null;
  readonly #messages: AsyncIterator<unknown>;
  readonly #connection: RpcConnection;
  readonly #dependencies: SessionDependencies;
  readonly #signal: AbortSignal;
  readonly #onHeard: (contact: Liveness, heartbeatMs: number) => void;
  readonly #watch: SessionKeepalive;
  /** Since when the leader must have heard of this node: it did when it was asked what it answered, or later. */
  #contact: Liveness;
  #beat: Timer | null = null;
  #report: Timer | null = null;
  #watchdog: Timer | null;
  #reporting = false;
  #closed = false;
  /** When the manager answered last. */
  #heardMs = 0;
  /** The newest withdrawal this node follows, and the last one the manager has heard of. */
  #withdrawal = 0;
  #confirmed = 0;
  #heartbeatMs = 0;
  /** Time from the last heartbeat to the next. */
  #beatMs = 0;
  /** Heartbeats that may go over the watch until the leader hears a whole one again. */
  #shortBeats = 0;
  /** The watch was lost or a heartbeat was missed, and no heartbeat was answered since. */
  #isDoubted = false;
  /** Why the session was ended from this side, if it was. */
  #failure: Error | null = null;
  /** When the heartbeat in flight was sent. */
  #sentMs: number | null = null;

  constructor(
    connection: RpcConnection,
    request: SessionRequest,
    dependencies: SessionDependencies,
    signal: AbortSignal,
    onHeard: (contact: Liveness, heartbeatMs: number) => void,
    notices: LivenessNotices,
  ) {
    const { clock, log, openWatch } = dependencies;
    this.#onHeard = onHeard;
    this.#notices = notices;
    this.#contact = { heardMs: clock.monotonicMs(), restMs: 0 };
    this.#watch = new SessionKeepalive({
      open: (token, abort) =>
        openWatch?.(connection.remoteAddress, token, abort) ??
        Promise.reject(new Error('there are none here')),
      clock,
      log,
      onLost: (silentMs) => this.#watchLost(silentMs),
    });
    this.#connection = connection;
    this.stream = connection.openStream('dispatcher.session', request, { signal });
    this.#messages = this.stream[Symbol.asyncIterator]();
    this.#dependencies = dependencies;
    this.#signal = signal;
    this.#watchdog = dependencies.clock.setTimer(WELCOME_TIMEOUT_MS, () =>
      this.#fail(new SwarmdError('TIMEOUT', 'the manager did not begin the session in time')),
    );
  }

  /** The next message; null once the manager has ended the session. Rejects with the reason it failed for. */
  async next(): Promise<SessionMessage | null> {
    // A stream that was destroyed on this side reports only that; the reason is what counts.
    const next = await this.#messages.next().catch((error: unknown) => {
      throw this.#failure ?? error;
    });
    if (this.#failure !== null) throw this.#failure;
    if (next.done === true) return null;
    const message = parseSessionMessage(next.value);
    if (message.ok) return message.value;
    const { remoteAddress } = this.#connection;
    throw new SwarmdError('CORRUPT', `manager ${remoteAddress} sent nonsense: ${message.reason}`);
  }

  welcome(id: string, heartbeatMs: number): void {
    this.#watchdog?.cancel();
    this.#watchdog = null;
    this.id = id;
    this.#heartbeatMs = this.#beatMs = heartbeatMs;
    this.#onHeard(this.#contact, heartbeatMs);
    this.#heardMs = this.#dependencies.clock.monotonicMs();
    this.#scheduleBeat(heartbeatMs);
    this.reportIn(0);
  }

  /** Whether the network path to this session's manager seems to be lost. */
  get isPathLost(): boolean {
    return this.#isMachineSilent || this.#isReachedIndirectly;
  }

  get isHeard(): boolean {
    const silentMs = this.#dependencies.clock.monotonicMs() - this.#heardMs;
    return this.id !== undefined && silentMs <= this.#beatMs + SILENCE_MS;
  }

  /** This node's routes follow that withdrawal: the next heartbeat is brought forward to say so. */
  confirm(withdrawal: number): void {
    this.#withdrawal = Math.max(this.#withdrawal, withdrawal);
    if (this.#withdrawal !== this.#confirmed) this.#watch.stopBeat();
    if (this.#beat === null || this.#withdrawal === this.#confirmed) return;
    this.#beat.cancel();
    this.#scheduleBeat(Math.min(CONFIRM_DELAY_MS, this.#heartbeatMs));
  }

  reportIn(delayMs: number): void {
    if (this.#closed || this.id === undefined || this.#report !== null || this.#reporting) return;
    this.#report = this.#dependencies.clock.setTimer(delayMs, () => {
      this.#report = null;
      void this.#sendReports();
    });
  }

  async announceRestart(): Promise<void> {
    // A heartbeat would be refused from now on, and end the session before the answer.
    this.#close();
    const options = { signal: this.#signal, timeoutMs: RESTART_NOTICE_MS };
    await this.#connection.call('dispatcher.restart', { sessionId: this.id }, options);
  }

  destroy(): void {
    this.#close();
    this.stream.destroy();
  }

  #close(): void {
    if (this.#closed) return;
    this.#closed = true;
    if (this.#watch.stands) this.#withoutWatch(0);
    this.#watch.close();
    this.#beat?.cancel();
    this.#notice?.cancel();
    this.#report?.cancel();
    this.#watchdog?.cancel();
  }

  #fail(error: unknown): void {
    if (this.#closed) return;
    this.#failure ??= toSwarmdError(error);
    this.stream.destroy();
  }

  #withoutWatch(silentMs: number): void {
    this.#contact = withoutKeepalive(this.#contact, this.#dependencies.clock.monotonicMs() - silentMs);
    this.#beatMs = Math.min(this.#beatMs, this.#heartbeatMs);
    this.#onHeard(this.#contact, this.#heartbeatMs);
  }

  /** The leader may take this node for lost now, and this node the leader: a heartbeat shows whether they are. */
  #watchLost(silentMs: number): void {
    this.#withoutWatch(silentMs);
    this.#connection.allowSilence(0);
    this.#isDoubted = true;
    this.#isMachineSilent = silentMs > 0;
    if (this.#sentMs !== null && this.#isMachineSilent) this.#shortenTimeout(this.#sentMs);
    if (this.#beat === null) return;
    this.#beat.cancel();
    this.#scheduleBeat(0);
  }

  /** The heartbeat in flight gets no more time than one that is sent after the loss of the watch. */
  #shortenTimeout(sentMs: number): void {
    const { clock } = this.#dependencies;
    const leftMs = sentMs + heartbeatTimeoutMs(this.#heartbeatMs, true) - clock.monotonicMs();
    this.#watchdog?.cancel();
    this.#watchdog = clock.setTimer(Math.max(0, leftMs), () =>
      this.#fail(new SwarmdError('TIMEOUT', "the leader's machine does not respond")),
    );
  }

  #scheduleBeat(delayMs: number): void {
    if (this.#closed) return;
    this.#beat = this.#dependencies.clock.setTimer(delayMs, () => {
      this.#beat = null;
      void this.#sendBeat();
    });
  }

  /** Asks the leader over the watch instead, which costs it a tenth; false: a whole heartbeat is needed. */
  async #beatShortly(): Promise<boolean> {
    if (this.#shortBeats === 0) return false;
    const askedMs = this.#dependencies.clock.monotonicMs();
    const isAnswered = await this.#watch.beat(keepaliveTimeoutMs(this.#heartbeatMs));
    if (this.#closed) return true;
    if (this.#withdrawal !== this.#confirmed) return false;
    this.#isDoubted ||= !isAnswered;
    if (this.#isDoubted) return false;
    this.#shortBeats--;
    this.#answered(askedMs, this.#beatMs);
    this.#scheduleBeat(Math.max(1, askedMs + this.#beatMs - this.#heardMs));
    return true;
  }

  /** The leader answered what it was asked at `askedMs`, and need not be asked again for `delayMs`. */
  #answered(askedMs: number, delayMs: number): void {
    this.#notice?.cancel();
    this.#notice = null;
    this.#isReachedIndirectly = false;
    this.#beatMs = delayMs;
    this.#contact = { heardMs: askedMs, restMs: Math.max(0, delayMs - this.#heartbeatMs) };
    this.#onHeard(this.#contact, this.#heartbeatMs);
    this.#heardMs = this.#dependencies.clock.monotonicMs();
  }

  /** The leader's deadline is nearer than this session's timeouts, so a late response is reported long before they end. */
  #scheduleNotice(): void {
    if (this.#notice !== null) return;
    const delayMs = noticeDelayMs(this.#heartbeatMs, this.#shortBeats > 0 && this.#watch.stands);
    const notice = this.#dependencies.clock.setTimer(delayMs, () =>
      this.#notices.send(this.id ?? '', () => {
        if (this.#notice === notice) this.#isReachedIndirectly = true;
      }),
    );
    this.#notice = notice;
  }

  async #sendBeat(): Promise<void> {
    this.#scheduleNotice();
    if (await this.#beatShortly()) return;
    const timeoutMs = heartbeatTimeoutMs(this.#heartbeatMs, this.#isDoubted);
    const askedMs = this.#dependencies.clock.monotonicMs();
    try {
      const options = { signal: this.#signal, timeoutMs };
      const withdrawal = this.#withdrawal;
      const request: HeartbeatRequest = { sessionId: this.id ?? '', withdrawal };
      this.#sentMs = askedMs;
      const answer = await this.#connection.call('dispatcher.heartbeat', request, options);
      // A late response must not move the cut-off time that the next session has set.
      if (this.#closed) return;
      this.#sentMs = null;
      this.#watchdog?.cancel();
      const {
        heartbeatMs = this.#heartbeatMs,
        nextMs = heartbeatMs,
        watch,
        shortBeats = 0,
      } = readAnswer(answer);
      this.#heartbeatMs = heartbeatMs;
      this.#isDoubted = this.#isMachineSilent = false;
      const delayMs = this.#watch.stands ? nextMs : Math.min(nextMs, heartbeatMs);
      this.#shortBeats = this.#watch.stands ? shortBeats : 0;
      this.#connection.allowSilence(Math.max(0, silenceOf(delayMs, this.#shortBeats, heartbeatMs)));
      this.#answered(askedMs, delayMs);
      this.#confirmed = withdrawal;
      this.#scheduleBeat(this.#withdrawal === withdrawal ? delayMs : CONFIRM_DELAY_MS);
      if (watch !== undefined) this.#watch.ask(watch);
    } catch (error) {
      // After a stall of this process, timers fire before responses are read: the timeout says nothing about the leader.
      const wasStalled = this.#dependencies.clock.monotonicMs() - askedMs > timeoutMs + SILENCE_MS;
      const isTimeout = error instanceof SwarmdError && error.code === 'TIMEOUT';
      if (wasStalled && isTimeout && !this.#isDoubted) {
        this.#isDoubted = true;
        this.#scheduleBeat(0);
      } else this.#fail(error);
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
        await this.#connection.call('dispatcher.status', report, options);
        onAcknowledged(updates);
      }
    } catch (error) {
      retry = true;
      if (error instanceof SwarmdError && error.code === 'FAILED_PRECONDITION') this.#fail(error);
      else if (!this.#closed) log.debug('status report not taken yet', { error: errorMessage(error) });
    } finally {
      this.#reporting = false;
    }
    if (retry) this.reportIn(REPORT_RETRY_MS);
  }
}

/** What the leader wants of heartbeats now, as far as it says so. */
function readAnswer(answer: unknown): Partial<HeartbeatResponse> {
  const { heartbeatMs, nextMs, watch, shortBeats } = (answer ?? {}) as Readonly<Record<string, unknown>>;
  const isPositive = (value: unknown): value is number => typeof value === 'number' && value > 0;
  return {
    ...(isPositive(heartbeatMs) ? { heartbeatMs } : {}),
    ...(isPositive(nextMs) ? { nextMs } : {}),
    ...(typeof watch === 'string' ? { watch } : {}),
    ...(isPositive(shortBeats) ? { shortBeats: Math.floor(shortBeats) } : {}),
  };
}
