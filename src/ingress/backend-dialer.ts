/**
 * Connects one client to a backend, with hedged attempts and retries.
 *
 * It finishes exactly once, and then cancels its other attempts. It fails only if every backend was tried and `waitMs`
 * has passed, if the port is closed, or if this node lacks the resources to connect.
 */
import type { Clock, Timer } from '../base/clock.ts';
import { backendKey } from './balancer.ts';
import type { PortBackends } from './backends.ts';
import type { Backend } from './table.ts';
import type { DialOutcome, TcpSocket, TcpSockets } from './tcp-sockets.ts';

export interface BackendDialerOptions {
  /** Connect timeout for one backend. */
  readonly connectMs: number;
  /** How long a client waits for a reachable backend. */
  readonly waitMs: number;
}

export interface BackendDialerDependencies {
  readonly backends: PortBackends;
  readonly clock: Clock;
  readonly sockets: TcpSockets;
  /** Whether the port was closed, which stops further attempts. */
  readonly isClosed: () => boolean;
}

/** Delay after which the next backend is tried in parallel with a pending attempt. */
const HEDGE_MS = 250;
/** Delay between rounds when every backend has failed. */
const RETRY_MS = 100;
const NONE: ReadonlySet<string> = new Set();

/** A pending connection attempt. */
interface Dial {
  readonly backend: Backend;
  readonly socket: TcpSocket;
  readonly startedMs: number;
}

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

  /** Tries the next backend. The owner calls it once, to start. */
  next(): void {
    if (this.#ended) return;
    const { backends, isClosed } = this.#deps;
    const tried = this.#tried.length === 0 ? NONE : new Set(this.#tried.map(backendKey));
    const backend = isClosed() ? null : backends.choose(tried, this.#client);
    if (backend !== null) this.#dial(backend);
    if (this.#dials.length > 0) this.#scheduleHedge();
    else if (isClosed()) this.#end(null);
    else void this.#awaitBackends();
  }

  /** Cancels all attempts without calling `onEnd`. */
  stop(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#timer?.cancel();
    const nowMs = this.#deps.clock.monotonicMs();
    for (const { backend, socket, startedMs } of this.#dials) {
      // A backend that was this slow is ejected, so that the next client does not try it first.
      if (nowMs - startedMs >= HEDGE_MS) this.#deps.backends.failed(backend);
      socket.reset();
    }
  }

  /** Schedules a hedged attempt instead of waiting for the timeout, since the slow backend's node may be down. */
  #scheduleHedge(): void {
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
    await this.#deps.backends.waitForChange(this.#tried.length === 0 ? leftMs : Math.min(leftMs, RETRY_MS));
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
      this.#deps.backends.succeeded(dial.backend);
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
