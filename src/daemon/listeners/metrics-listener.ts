/**
 * Serves metrics on a separate address.
 *
 * A newly configured address must work at once, so that a mistake is noticed. One that worked before never keeps the
 * daemon from starting, and is retried until it works.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { MetricsServer } from '../../http/metrics/server.ts';
import { isExposed, EXPOSED_METRICS_WARNING } from './metrics-warning.ts';
import { listenError } from './listen-error.ts';
import type { MetricsAddress } from '../../membership/options.ts';

/** Delay before retrying an address that worked before. */
const RETRY_MS = 5_000;

interface MetricsListenerOptions {
  readonly address: MetricsAddress;
  readonly read: () => Promise<Buffer>;
  readonly clock: Clock;
  readonly log: Logger;
}

export class MetricsListener {
  readonly #options: MetricsListenerOptions;
  #server: MetricsServer | null = null;
  #timer: Timer | null = null;
  #opening: Promise<void> = Promise.resolve();
  #isStopped = false;

  constructor(options: MetricsListenerOptions) {
    this.#options = options;
  }

  /** Starts listening. For a new address, throws PORT_IN_USE, PERMISSION_DENIED or INVALID_ARGUMENT. */
  async start(): Promise<void> {
    const { address, log } = this.#options;
    try {
      await this.#open();
    } catch (cause) {
      const error = await listenError('metrics', '--metrics-addr', address, cause);
      if (!address.isKnown) throw error;
      log.error('metrics are not served yet; retrying', { error: errorMessage(error) });
      this.#retryLater();
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#opening;
    await this.#server?.close();
  }

  #retryLater(): void {
    if (this.#isStopped) return;
    this.#timer = this.#options.clock.setTimer(RETRY_MS, () => {
      this.#opening = this.#open().catch(() => this.#retryLater());
    });
  }

  /** Rejects with the system's error. */
  async #open(): Promise<void> {
    const { address, ...others } = this.#options;
    const { host, port } = address;
    this.#server = await MetricsServer.listen({ host, port, ...others });
    others.log.info('metrics are served', { host, port });
    if (isExposed(address)) others.log.warn(EXPOSED_METRICS_WARNING, { host, port });
  }
}
