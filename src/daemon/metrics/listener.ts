/**
 * Serves metrics on a separate address.
 *
 * A newly configured address must work at once, so that a mistake is noticed. One that worked before never keeps the
 * daemon from starting, and is retried until it works.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { errorMessage, SwarmdError, systemErrorCode } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { MetricsServer } from '../../http/metrics-server.ts';
import { formatAddress } from '../../rpc/address.ts';
import { isExposed, EXPOSED_METRICS_WARNING } from './exposure-warning.ts';
import { portOwner } from '../../system/port-owner.ts';
import type { MetricsAddress } from '../types.ts';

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
      const error = await listenError(address, cause);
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

async function listenError({ host, port }: MetricsAddress, cause: unknown): Promise<SwarmdError> {
  const where = `metrics cannot be served on ${formatAddress(host, port)}`;
  switch (systemErrorCode(cause)) {
    case 'EADDRINUSE': {
      const owner = (await portOwner(port)) ?? 'another process';
      return new SwarmdError(
        'PORT_IN_USE',
        `${where}: ${owner} listens there; stop it, or choose another port with --metrics-addr`,
        { cause },
      );
    }
    case 'EADDRNOTAVAIL':
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return new SwarmdError(
        'INVALID_ARGUMENT',
        `${where}: the address does not belong to this machine; choose another one with --metrics-addr`,
        { cause },
      );
    case 'EACCES':
      return new SwarmdError(
        'PERMISSION_DENIED',
        `${where}: ports below 1024 need root; choose a higher one`,
        {
          cause,
        },
      );
    default:
      return new SwarmdError('UNAVAILABLE', `${where}: ${errorMessage(cause)}`, { cause });
  }
}
