/**
 * The backends and balancer state of one published port, shared by its connections or sessions. A client can wait for
 * the backends to change; the wait has a timeout, and ends when the port closes.
 */
import type { Clock } from '../base/clock.ts';
import {
  backendKey,
  chooseBackend,
  chooseSticky,
  initialBalancer,
  retainBackends,
  ejectBackend,
  type BalancerState,
  restoreBackend,
} from './balancer.ts';
import type { SocketEndpoint } from './proxy-protocol.ts';
import type { Backend } from './table.ts';

export class PortBackends {
  readonly #clock: Clock;
  readonly #restMs: number;
  #backends: readonly Backend[] = [];
  #turn: BalancerState = initialBalancer;
  #sticky = false;
  readonly #waiting = new Set<() => void>();

  constructor(options: { readonly restMs: number }, deps: { readonly clock: Clock }) {
    this.#restMs = options.restMs;
    this.#clock = deps.clock;
  }

  get all(): readonly Backend[] {
    return this.#backends;
  }

  /** Replaces the backends and wakes the waiting clients. */
  set(backends: readonly Backend[], sticky = false): void {
    this.#backends = backends;
    this.#sticky = sticky;
    this.#turn = retainBackends(this.#turn, backends);
    this.wakeWaiting();
  }

  /** The next backend for `client` whose key is not in `tried`; null if none is left. */
  choose(tried: ReadonlySet<string>, client: { readonly remote: SocketEndpoint }): Backend | null {
    const nowMs = this.#clock.monotonicMs();
    const { backend, turn } = this.#sticky
      ? chooseSticky(this.#turn, this.#backends, tried, nowMs, client.remote.address)
      : chooseBackend(this.#turn, this.#backends, tried, nowMs);
    const isTrial = backend !== null && turn.restingUntilMs.has(backendKey(backend));
    // Half-open circuit: one connection tests a backend that failed before, and the others avoid it until that
    // succeeds.
    this.#turn = isTrial ? ejectBackend(turn, backend, nowMs + this.#restMs) : turn;
    return backend;
  }

  failed(backend: Backend): void {
    this.#turn = ejectBackend(this.#turn, backend, this.#clock.monotonicMs() + this.#restMs);
  }

  answered(backend: Backend): void {
    this.#turn = restoreBackend(this.#turn, backend);
  }

  /** Resolves when the backends change or after `delayMs`. */
  change(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel();
        this.#waiting.delete(wake);
        resolve();
      };
      const timer = this.#clock.setTimer(delayMs, wake);
      this.#waiting.add(wake);
    });
  }

  wakeWaiting(): void {
    for (const wake of this.#waiting) wake();
  }
}
