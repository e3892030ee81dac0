/**
 * The worker's link to the leader: finds it among the known managers, holds a session, beats, and reports.
 *
 * Data owned: the current connection and session, the list of managers in the order they are tried.
 * Invariants: at most one session at a time; whatever ends a session leads to another attempt after a jittered,
 * growing wait, until `stop`; reports are sent only within a session and leave the outbox only when acknowledged.
 */
import { type Clock, sleep, type Timer } from '../base/clock.ts';
import { errorMessage, SwarmdError, toSwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { type Random, randomBelow } from '../base/random.ts';
import { type Contact, heardUntil, silenceOf, withoutWatch } from '../model/contact.ts';
import { CUT_OFF_HEARTBEATS } from '../model/defaults.ts';
import type { NodeDescription } from '../model/objects.ts';
import type {
  HeartbeatAnswer,
  HeartbeatRequest,
  SessionMessage,
  SessionRequest,
  StatusReport,
} from '../model/wire.ts';
import type { RpcConnection, RpcHandlers, RpcStream, Watch } from '../rpc/types.ts';
import { parseSessionMessage } from './session-message.ts';
import { SessionWatch } from './session-watch.ts';

export interface ManagerLinkDependencies {
  connect(address: string, handlers: RpcHandlers, signal: AbortSignal): Promise<RpcConnection>;
  /** Opens a watch to the manager at `address`; left out, heartbeats do without. */
  openWatch?(address: string, token: string, signal: AbortSignal): Promise<Watch>;
  readonly handlers: RpcHandlers;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** Address the node is reached at; empty: as the manager sees it. */
  readonly nodeAddress: string;
  /** host:port of the node's own RPC server. */
  readonly rpcAddress: string;
  description(): NodeDescription;
  /**
   * Takes a message of the session; throws when the session must end because of it. Resolves once this node sends new
   * connections as the message says; it never rejects.
   */
  onMessage(message: SessionMessage): Promise<void>;
  /** The next statuses to report; empty: nothing to say. */
  nextReport(): StatusReport['updates'];
  onAcknowledged(updates: StatusReport['updates']): void;
  /** No leader was heard of for {@link CUT_OFF_HEARTBEATS} periods; told once until one is. */
  onCutOff(): void;
}

/** Wait before the next attempt after a failed one: doubles from the base to the cap, half of it random. */
export const RECONNECT_BASE_MS = 100;
/** Longest wait before the same manager is tried again: within the time that a new leader waits for its nodes. */
export const RECONNECT_CAP_MS = 2_000;
export const CONNECT_TIMEOUT_MS = 3_000;
/** Time for the first message of a session. */
export const WELCOME_TIMEOUT_MS = 5_000;
/** Statuses gather this long before they are reported. */
export const REPORT_DELAY_MS = 100;
/** Wait after a report that was not taken. */
export const REPORT_RETRY_MS = 500;
/** Confirmations of withdrawn routes gather this long before a heartbeat takes them along. */
export const CONFIRM_DELAY_MS = 20;
/** A manager that is this much late with its answer to a heartbeat counts as not heard. */
export const SILENCE_MS = 300;
export const REPORT_TIMEOUT_MS = 10_000;
/** The same at the start of a worker, which does not know how long it was away. */
export const FIRST_CONTACT_MS = 10_000;
/** Time for finding the leader before a restart, and again for its answer. */
export const RESTART_NOTICE_MS = 3_000;
/** A manager that sends on to another is followed at most this often in a row. */
const REDIRECTS_MAX = 3;
/** Failures in a row that are part of a normal change of leader, and not worth a warning. */
const FAILURES_UNTOLD = 4;

/** Keeps a session with the leader for as long as it runs. */
export class ManagerLink {
  readonly #dependencies: ManagerLinkDependencies;
  readonly #abort = new AbortController();
  #addresses: readonly string[];
  #running: Promise<void> | null = null;
  #session: Session | null = null;
  #leader: string | null = null;
  #previousSession = '';
  #reopen = false;
  #cutOff: Timer | null = null;

  constructor(dependencies: ManagerLinkDependencies, addresses: readonly string[]) {
    this.#dependencies = dependencies;
    this.#addresses = addresses;
  }

  start(): void {
    this.#cutOffIn(FIRST_CONTACT_MS);
    this.#running ??= this.#run(this.#abort.signal);
  }

  #cutOffIn(delayMs: number): void {
    const { clock, onCutOff } = this.#dependencies;
    this.#cutOff?.cancel();
    if (this.#abort.signal.aborted) return;
    this.#cutOff = clock.setTimer(Math.max(0, delayMs), onCutOff);
  }

  async stop(): Promise<void> {
    this.#abort.abort(new SwarmdError('CANCELLED', 'the worker is stopping'));
    this.#cutOff?.cancel();
    await this.#running;
  }

  /** Tells the leader that this daemon will be back, and stops. Never rejects: a leader that is not told waits as for any node. */
  async stopForRestart(): Promise<void> {
    const { clock, log } = this.#dependencies;
    const untilMs = clock.monotonicMs() + RESTART_NOTICE_MS;
    try {
      // The node that restarted before this one may have been the leader.
      while (!this.connected && clock.monotonicMs() < untilMs)
        await sleep(clock, RECONNECT_BASE_MS, this.#abort.signal);
      if (this.#session?.id === undefined)
        throw new SwarmdError('NO_LEADER', 'there is no session with a leader');
      await this.#session.announceRestart();
    } catch (error) {
      log.warn('the leader may not know of this restart, and replace the tasks of this node', {
        error: errorMessage(error),
      });
    }
    await this.stop();
  }

  /** Whether a manager answered within the time of a heartbeat and a little more. */
  get isHeard(): boolean {
    return this.#session?.isHeard ?? false;
  }

  /** Whether a session is open now. */
  get connected(): boolean {
    return this.#session?.id !== undefined;
  }

  /** Where to look for a manager from now on, in this order. */
  setAddresses(addresses: readonly string[]): void {
    if (addresses.length > 0) this.#addresses = addresses;
  }

  /** Tells the manager at once that the node's description changed: a new session on the same connection. */
  descriptionChanged(): void {
    if (this.#session === null) return;
    this.#reopen = true;
    this.#session.stream.destroy();
  }

  /** There is something to report. */
  reportSoon(): void {
    this.#session?.reportIn(REPORT_DELAY_MS);
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, random, log } = this.#dependencies;
    let turn = 0;
    let failures = 0;
    let redirects = 0;
    let redirect: string | null = null;
    /** Managers whose failure was told in this outage. */
    const told = new Set<string>();
    while (!signal.aborted) {
      const address: string | undefined =
        redirect ?? this.#leader ?? this.#addresses[turn % Math.max(1, this.#addresses.length)];
      redirect = null;
      try {
        if (address === undefined) throw new SwarmdError('NO_LEADER', 'no manager is known');
        const served = await this.#connectAndServe(address, signal);
        if (served) {
          failures = redirects = 0;
          told.clear();
        } else failures += 1;
      } catch (error) {
        if (signal.aborted) break;
        const leader = leaderOf(error);
        if (leader !== null && leader !== address && redirects < REDIRECTS_MAX) {
          redirects += 1;
          redirect = leader;
          continue;
        }
        redirects = 0;
        failures += 1;
        this.#leader = null;
        turn += 1;
        const fields = { address: address ?? '', error: errorMessage(error) };
        if (failures <= FAILURES_UNTOLD || told.has(fields.address)) {
          log.debug('no session with this manager', fields);
        } else {
          told.add(fields.address);
          log.warn('no session with this manager; the node keeps trying, its tasks go on', fields);
        }
      }
      const capMs = RECONNECT_CAP_MS / Math.max(1, this.#addresses.length);
      const ceiling = Math.min(capMs, RECONNECT_BASE_MS * 2 ** Math.min(10, failures));
      const wait = ceiling / 2 + randomBelow(random, Math.ceil(ceiling / 2) + 1);
      await sleep(clock, wait, signal).catch(() => {});
    }
  }

  /** One connection; true when at least one session was held on it. */
  async #connectAndServe(address: string, signal: AbortSignal): Promise<boolean> {
    const { clock, connect, handlers, log } = this.#dependencies;
    const abort = new AbortController();
    const onAbort = (): void => abort.abort(signal.reason);
    signal.addEventListener('abort', onAbort, { once: true });
    const timer = clock.setTimer(CONNECT_TIMEOUT_MS, () =>
      abort.abort(
        new SwarmdError('TIMEOUT', `manager ${address} did not answer in ${CONNECT_TIMEOUT_MS} ms`),
      ),
    );
    let connection: RpcConnection | null = null;
    let served = false;
    try {
      connection = await connect(address, handlers, abort.signal);
      timer.cancel();
      do {
        this.#reopen = false;
        served = (await this.#serve(connection, address, abort.signal)) || served;
      } while (this.#reopen && !signal.aborted);
      return served;
    } catch (error) {
      if (!served) throw error;
      if (!signal.aborted) log.warn('session with the leader ended', { address, error: errorMessage(error) });
      return true;
    } finally {
      timer.cancel();
      signal.removeEventListener('abort', onAbort);
      connection?.close('the session is over');
    }
  }

  async #serve(connection: RpcConnection, address: string, signal: AbortSignal): Promise<boolean> {
    const { nodeAddress, rpcAddress, description, log } = this.#dependencies;
    const request: SessionRequest = {
      description: description(),
      address: nodeAddress,
      rpcAddress,
      previousSession: this.#previousSession,
      takesPeers: true,
    };
    const stream = connection.openStream('dispatcher.session', request, { signal });
    const onHeard = (contact: Contact, heartbeatMs: number): void => {
      const nowMs = this.#dependencies.clock.monotonicMs();
      this.#cutOffIn(heardUntil(contact) + CUT_OFF_HEARTBEATS * heartbeatMs - nowMs);
    };
    const session = new Session(connection, stream, this.#dependencies, signal, onHeard);
    this.#session = session;
    try {
      for await (const value of stream) {
        const message = parseSessionMessage(value);
        if (!message.ok)
          throw new SwarmdError('CORRUPT', `manager ${address} sent nonsense: ${message.reason}`);
        if (message.value.kind === 'welcome') {
          session.welcome(message.value.sessionId, message.value.heartbeatMs);
          this.#previousSession = message.value.sessionId;
          this.#leader = address;
          log.info('session with the leader opened', { address });
        }
        const followed = this.#dependencies.onMessage(message.value);
        if (message.value.kind === 'assignments' && message.value.withdrawal !== undefined) {
          const { withdrawal } = message.value;
          void followed.then(() => session.confirm(withdrawal));
        }
      }
      if (session.failure !== null) throw session.failure;
      return session.id !== undefined;
    } catch (error) {
      if (this.#reopen) return session.id !== undefined;
      // Ending the stream from this side makes it say so; why it was ended is what counts.
      const reason = session.failure ?? error;
      if (session.id === undefined) throw reason;
      if (!signal.aborted) {
        log.warn('session with the leader ended', { address, error: errorMessage(reason) });
      }
      return true;
    } finally {
      session.close();
      stream.destroy();
      this.#session = null;
    }
  }
}

/** The leader's address as told by a manager that is not the leader. */
function leaderOf(error: unknown): string | null {
  if (!(error instanceof SwarmdError) || error.code !== 'FAILED_PRECONDITION') return null;
  const leader = error.details['leaderAddress'];
  return typeof leader === 'string' && leader !== '' ? leader : null;
}

/** Heartbeats and reports of one open session. */
class Session {
  readonly stream: RpcStream;
  id: string | undefined;
  readonly #connection: RpcConnection;
  readonly #dependencies: ManagerLinkDependencies;
  readonly #signal: AbortSignal;
  readonly #onHeard: (contact: Contact, heartbeatMs: number) => void;
  readonly #watch: SessionWatch;
  /** Since when the leader must have heard of this node: it did when it was asked what it answered, or later. */
  #contact: Contact;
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
  /** The watch was lost, and no heartbeat was answered since. */
  #isDoubted = false;
  /** Why the session was ended from this side, if it was. */
  failure: Error | null = null;

  constructor(
    connection: RpcConnection,
    stream: RpcStream,
    dependencies: ManagerLinkDependencies,
    signal: AbortSignal,
    onHeard: (contact: Contact, heartbeatMs: number) => void,
  ) {
    const { clock, log, openWatch } = dependencies;
    this.#onHeard = onHeard;
    this.#contact = { heardMs: clock.monotonicMs(), restMs: 0 };
    this.#watch = new SessionWatch({
      open: (token, abort) =>
        openWatch?.(connection.remoteAddress, token, abort) ??
        Promise.reject(new Error('there are none here')),
      clock,
      log,
      onLost: (silentMs) => this.#watchLost(silentMs),
    });
    this.#connection = connection;
    this.stream = stream;
    this.#dependencies = dependencies;
    this.#signal = signal;
    this.#watchdog = dependencies.clock.setTimer(WELCOME_TIMEOUT_MS, () =>
      this.#fail(new SwarmdError('TIMEOUT', 'the manager did not begin the session in time')),
    );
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
    this.close();
    const options = { signal: this.#signal, timeoutMs: RESTART_NOTICE_MS };
    await this.#connection.call('dispatcher.restart', { sessionId: this.id }, options);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    if (this.#watch.stands) this.#withoutWatch(0);
    this.#watch.close();
    this.#beat?.cancel();
    this.#report?.cancel();
    this.#watchdog?.cancel();
  }

  #fail(error: unknown): void {
    if (this.#closed) return;
    this.failure ??= toSwarmdError(error);
    this.stream.destroy();
  }

  #withoutWatch(silentMs: number): void {
    this.#contact = withoutWatch(this.#contact, this.#dependencies.clock.monotonicMs() - silentMs);
    this.#beatMs = Math.min(this.#beatMs, this.#heartbeatMs);
    this.#onHeard(this.#contact, this.#heartbeatMs);
  }

  /** The leader may take this node for lost now, and this node the leader: a heartbeat shows whether they are. */
  #watchLost(silentMs: number): void {
    this.#withoutWatch(silentMs);
    this.#connection.allowSilence(0);
    this.#isDoubted = true;
    if (this.#beat === null) return;
    this.#beat.cancel();
    this.#scheduleBeat(0);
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
    // The leader looks for questions once a period.
    const isAnswered = await this.#watch.beat(1.5 * this.#heartbeatMs);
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
    this.#beatMs = delayMs;
    this.#contact = { heardMs: askedMs, restMs: Math.max(0, delayMs - this.#heartbeatMs) };
    this.#onHeard(this.#contact, this.#heartbeatMs);
    this.#heardMs = this.#dependencies.clock.monotonicMs();
  }

  async #sendBeat(): Promise<void> {
    if (await this.#beatShortly()) return;
    try {
      const periods = this.#isDoubted ? 1 : 2;
      const options = { signal: this.#signal, timeoutMs: Math.max(1_000, periods * this.#heartbeatMs) };
      const withdrawal = this.#withdrawal;
      const request: HeartbeatRequest = { sessionId: this.id ?? '', withdrawal };
      const askedMs = this.#dependencies.clock.monotonicMs();
      const answer = await this.#connection.call('dispatcher.heartbeat', request, options);
      const {
        heartbeatMs = this.#heartbeatMs,
        nextMs = heartbeatMs,
        watch,
        shortBeats = 0,
      } = readAnswer(answer);
      this.#heartbeatMs = heartbeatMs;
      this.#isDoubted = false;
      const delayMs = this.#watch.stands ? nextMs : Math.min(nextMs, heartbeatMs);
      this.#shortBeats = this.#watch.stands ? shortBeats : 0;
      this.#connection.allowSilence(Math.max(0, silenceOf(delayMs, this.#shortBeats, heartbeatMs)));
      this.#answered(askedMs, delayMs);
      this.#confirmed = withdrawal;
      this.#scheduleBeat(this.#withdrawal === withdrawal ? delayMs : CONFIRM_DELAY_MS);
      if (watch !== undefined) this.#watch.ask(watch);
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
function readAnswer(answer: unknown): Partial<HeartbeatAnswer> {
  const { heartbeatMs, nextMs, watch, shortBeats } = (answer ?? {}) as Readonly<Record<string, unknown>>;
  const isPositive = (value: unknown): value is number => typeof value === 'number' && value > 0;
  return {
    ...(isPositive(heartbeatMs) ? { heartbeatMs } : {}),
    ...(isPositive(nextMs) ? { nextMs } : {}),
    ...(typeof watch === 'string' ? { watch } : {}),
    ...(isPositive(shortBeats) ? { shortBeats: Math.floor(shortBeats) } : {}),
  };
}
