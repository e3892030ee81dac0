/**
 * Keeps one DNS listener open: on a gateway, or on the address for programs of the host.
 *
 * Invariants: a failure is reported by `status` and retried; a bridge port that lost its bridge is replaced.
 */
import type { Clock, Timer } from '../base/clock.ts';
import { errorMessage, SwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import { BridgePort } from './bridge-port.ts';
import type { DnsGateway } from './settings.ts';
import { DnsListener, type MessageHandler } from './listener.ts';

/** One address the server listens on, or tries to. */
export interface DnsListenerStatus {
  readonly host: string;
  /** The bound port once it listens. */
  readonly port: number;
  /** Null: the host's own listener. */
  readonly networkId: string | null;
  /** `starting` includes waiting for the gateway address to be created with its network. */
  readonly state: 'listening' | 'failed' | 'starting';
  /** Why the last attempt failed; empty once it listens. */
  readonly error: string;
}

export interface BindingOptions {
  readonly host: string;
  readonly port: number;
  /** Null: the host's own listener. */
  readonly gateway: DnsGateway | null;
  /** Time between attempts, and between checks of a bridge port; milliseconds. */
  readonly retryMs: number;
  readonly handler: MessageHandler;
}

interface BindingDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

const MISSING_ADDRESS_RETRY_MS = 200;

export class Binding {
  readonly #options: BindingOptions;
  readonly #deps: BindingDependencies;
  #listener: DnsListener | null = null;
  #bridgePort: BridgePort | null = null;
  #error: SwarmdError | null = null;
  #attempt: Promise<void> | null = null;
  #timer: Timer | null = null;
  #isFrozen = false;

  constructor(options: BindingOptions, deps: BindingDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  /** Why the last attempt failed. */
  get error(): SwarmdError | null {
    return this.#error;
  }

  get status(): DnsListenerStatus {
    const { host, port, gateway } = this.#options;
    const isWaiting = this.#error === null || (gateway !== null && this.#error.code === 'UNAVAILABLE');
    return {
      host,
      port: this.#listener?.port ?? port,
      networkId: gateway?.networkId ?? null,
      state: this.#listener !== null ? 'listening' : isWaiting ? 'starting' : 'failed',
      error: this.#error?.message ?? '',
    };
  }

  /** Opens the listener unless it works. Never rejects. */
  ensure(): Promise<void> {
    this.#attempt ??= this.#check().finally(() => {
      this.#attempt = null;
    });
    return this.#attempt;
  }

  /** Keeps the open listener, but stops retrying and reopening. */
  freeze(): void {
    this.#isFrozen = true;
  }

  async close(): Promise<void> {
    this.freeze();
    await this.#attempt;
    this.#timer?.cancel();
    await this.#release();
  }

  async #check(): Promise<void> {
    if (this.#isFrozen) return;
    if (this.#bridgePort?.isIntact === false) await this.#release();
    if (this.#listener === null) await this.#open();
    this.#timer?.cancel();
    if (this.#listener !== null && this.#bridgePort === null) return;
    const delayMs = this.#error?.code === 'UNAVAILABLE' ? MISSING_ADDRESS_RETRY_MS : this.#options.retryMs;
    this.#timer = this.#deps.clock.setTimer(delayMs, () => void this.ensure());
  }

  async #open(): Promise<void> {
    const { host, port, gateway, handler } = this.#options;
    const { logger, random } = this.#deps;
    try {
      if (gateway?.port === undefined) {
        this.#listener = await DnsListener.open(host, port, handler);
      } else {
        this.#bridgePort = await BridgePort.create(gateway, gateway.port, random);
        this.#listener = await DnsListener.openIn(this.#bridgePort.namespace, host, port, handler);
        await this.#bridgePort.attach();
      }
      this.#error = null;
      logger.info('DNS server listens', { host, port: this.#listener.port });
    } catch (cause) {
      await this.#release();
      const message = `the DNS server cannot listen on ${host}: ${errorMessage(cause)}`;
      const error = cause instanceof SwarmdError ? cause : new SwarmdError('RUNTIME', message, { cause });
      if (error.code !== 'UNAVAILABLE' && this.#error?.message !== error.message)
        logger.warn('DNS server cannot listen', { host, port, code: error.code, error });
      this.#error = error;
    }
  }

  async #release(): Promise<void> {
    const [listener, bridgePort] = [this.#listener, this.#bridgePort];
    this.#listener = this.#bridgePort = null;
    await listener?.close();
    await bridgePort?.close();
  }
}
