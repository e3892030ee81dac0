/**
 * Finds a task that answers for one connection of a client.
 *
 * Invariants: it ends once, with a connection or with null; null only after every backend was tried and the wait for
 * another one is over, or when this node itself cannot connect; whatever else was being connected then is given up.
 */
import type { Clock, Timer } from '../base/clock.ts';
import { backendKey } from './balancer.ts';
import type { PortBackends } from './backends.ts';
import type { Backend } from './table.ts';
import type { DialOutcome, TcpSocket, TcpSockets } from './tcp-sockets.ts';

/** Times are milliseconds. */
export interface BackendDialerOptions {
  /** Time a backend has to accept a connection. */
  readonly connectMs: number;
  /** Time a connection waits for a backend that answers. */
  readonly waitMs: number;
}

/** What {@link BackendDialer} works with. */
export interface BackendDialerDependencies {
  readonly backends: PortBackends;
  readonly clock: Clock;
  readonly sockets: TcpSockets;
  /** Whether the port was closed: nothing more is tried then. */
  readonly isClosed: () => boolean;
}

/** Time after which the next backend is tried beside one that has not answered, milliseconds. */
const HEDGE_MS = 250;
/** Time between tries when every backend refused, milliseconds. */
const RETRY_MS = 100;
const NONE: ReadonlySet<string> = new Set();

/** A connection being made. */
interface Dial {
  readonly backend: Backend;
  readonly socket: TcpSocket;
  readonly startedMs: number;
}

/** The search for one client. */
export class BackendDialer {
  readonly #client: TcpSocket;
  readonly #options: BackendDialerOptions;
  readonly #deps: BackendDialerDependencies;
  readonly #onEnd: (upstream: TcpSocket | null) => void;
  readonly #startedMs: number;
  #tried: Backend[] = [];
  #dials: Dial[] = [];
  #timer: Timer | null = null;
  #ended = false;

  constructor(
    client: TcpSocket,
    options: BackendDialerOptions,
    deps: BackendDialerDependencies,
    onEnd: (upstream: TcpSocket | null) => void,
  ) {
    this.#client = client;
    this.#options = options;
    this.#deps = deps;
    this.#onEnd = onEnd;
    this.#startedMs = deps.clock.monotonicMs();
  }

  /** Tries the next backend; to be called once from outside. */
  next(): void {
    if (this.#ended) return;
    const { backends, isClosed } = this.#deps;
    const tried = this.#tried.length === 0 ? NONE : new Set(this.#tried.map(backendKey));
    const backend = isClosed() ? null : backends.choose(tried, this.#client);
    if (backend !== null) this.#dial(backend);
    if (this.#dials.length > 0) this.#lookAgain();
    else if (isClosed()) this.#end(null);
    else void this.#awaitBackends();
  }

  /** Gives up, without a word to who asked. */
  stop(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#timer?.cancel();
    const nowMs = this.#deps.clock.monotonicMs();
    for (const { backend, socket, startedMs } of this.#dials) {
      // Given up for another one that was quicker: what took so long is not asked first again.
      if (nowMs - startedMs >= HEDGE_MS) this.#deps.backends.failed(backend);
      socket.reset();
    }
  }

  /** One that does not answer at once is given company, not time: its node may be dead. */
  #lookAgain(): void {
    this.#timer?.cancel();
    const { clock, backends } = this.#deps;
    this.#timer = clock.setTimer(Math.min(HEDGE_MS, this.#options.connectMs), () => {
      const sinceMs = clock.monotonicMs() - this.#options.connectMs;
      for (const { backend, socket } of this.#dials.filter(({ startedMs }) => startedMs <= sinceMs)) {
        backends.failed(backend);
        socket.reset();
      }
      this.#dials = this.#dials.filter(({ startedMs }) => startedMs > sinceMs);
      this.next();
    });
  }

  async #awaitBackends(): Promise<void> {
    const leftMs = this.#startedMs + this.#options.waitMs - this.#deps.clock.monotonicMs();
    if (leftMs <= 0) {
      this.#end(null);
      return;
    }
    await this.#deps.backends.change(this.#tried.length === 0 ? leftMs : Math.min(leftMs, RETRY_MS));
    this.#tried = [];
    this.next();
  }

  #dial(backend: Backend): void {
    this.#tried.push(backend);
    const socket = this.#deps.sockets.connect(backend, (outcome) => this.#onOutcome(dial, outcome));
    const dial: Dial = { backend, socket, startedMs: this.#deps.clock.monotonicMs() };
    this.#dials.push(dial);
  }

  #onOutcome(dial: Dial, outcome: DialOutcome): void {
    this.#dials = this.#dials.filter((other) => other !== dial);
    if (outcome === 'connected') {
      this.#deps.backends.answered(dial.backend);
      this.#end(dial.socket);
    } else if (outcome === 'own-failure') {
      this.#end(null);
    } else {
      this.#deps.backends.failed(dial.backend);
      this.next();
    }
  }

  #end(upstream: TcpSocket | null): void {
    this.stop();
    this.#onEnd(upstream);
  }
}
