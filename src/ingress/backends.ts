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
  readonly #ejectMs: number;
  #backends: readonly Backend[] = [];
  #state: BalancerState = initialBalancer;
  #sticky = false;
  readonly #waiting = new Set<() => void>();

  constructor(options: { readonly ejectMs: number }, deps: { readonly clock: Clock }) {
    this.#ejectMs = options.ejectMs;
    this.#clock = deps.clock;
  }

  get all(): readonly Backend[] {
    return this.#backends;
  }

  /** Replaces the backends and wakes the waiting clients. */
  set(backends: readonly Backend[], sticky = false): void {
    this.#backends = backends;
    this.#sticky = sticky;
    this.#state = retainBackends(this.#state, backends);
    this.wakeWaiting();
  }

  /** The next backend for `client` whose key is not in `tried`; null if none is left. */
  choose(tried: ReadonlySet<string>, client: { readonly remote: SocketEndpoint }): Backend | null {
    const nowMs = this.#clock.monotonicMs();
    const { backend, state } = this.#sticky
      ? chooseSticky(this.#state, this.#backends, tried, nowMs, client.remote.address)
      : chooseBackend(this.#state, this.#backends, tried, nowMs);
    const isTrial = backend !== null && state.ejectedUntilMs.has(backendKey(backend));
    // Half-open circuit: one connection tests a backend that failed before, and the others avoid it until that
    // succeeds.
    this.#state = isTrial ? ejectBackend(state, backend, nowMs + this.#ejectMs) : state;
    return backend;
  }

  failed(backend: Backend): void {
    this.#state = ejectBackend(this.#state, backend, this.#clock.monotonicMs() + this.#ejectMs);
  }

  succeeded(backend: Backend): void {
    this.#state = restoreBackend(this.#state, backend);
  }

  /** Resolves when the backends change or after `delayMs`. */
  waitForChange(delayMs: number): Promise<void> {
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
