/**
 * The worker's link to the leader: finds it among the known managers, holds a session, beats, and reports.
 *
 * Data owned: the current connection and session, the list of managers in the order they are tried.
 * Invariants: at most one session at a time; whatever ends a session leads to another attempt after a jittered,
 * growing wait, until `stop`; reports are sent only within a session and leave the outbox only when acknowledged.
 */
import { sleep, type Timer } from '../base/clock.ts';
import { errorMessage, SwarmdError } from '../base/errors.ts';
import { type Random, randomBelow } from '../base/random.ts';
import { type Contact, heardUntil } from '../model/contact.ts';
import { CUT_OFF_HEARTBEATS } from '../model/defaults.ts';
import type { NodeDescription } from '../model/objects.ts';
import type { SessionMessage, SessionRequest } from '../model/wire.ts';
import type { RpcConnection, RpcHandlers } from '../rpc/types.ts';
import { parseSessionMessage } from './session-message.ts';
import { REPORT_DELAY_MS, RESTART_NOTICE_MS, Session, type SessionDependencies } from './session.ts';

export interface ManagerLinkDependencies extends SessionDependencies {
  connect(address: string, handlers: RpcHandlers, signal: AbortSignal): Promise<RpcConnection>;
  readonly handlers: RpcHandlers;
  readonly random: Random;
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
  /** No leader was heard of for {@link CUT_OFF_HEARTBEATS} periods; told once until one is. */
  onCutOff(): void;
}

/** Wait before the next attempt after a failed one: doubles from the base to the cap, half of it random. */
export const RECONNECT_BASE_MS = 100;
/** Longest wait before the same manager is tried again: within the time that a new leader waits for its nodes. */
export const RECONNECT_CAP_MS = 2_000;
export const CONNECT_TIMEOUT_MS = 3_000;
/** Time without a leader after which a worker counts as cut off at its start, when it does not know how long it was away. */
export const FIRST_CONTACT_MS = 10_000;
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
