/**
 * Enables `route_localnet` on the ingress bridge, so that published ports work on 127.0.0.1 without the proxy.
 *
 * It must be enabled only while the rules that protect the loopback address (`loopbackGuard`) are loaded.
 */
import type { KernelExecutor } from './kernel/executor.ts';
import type { KernelView } from './kernel/view.ts';

export class LoopbackRoute {
  readonly #executor: KernelExecutor;
  readonly #view: KernelView;
  /** The ingress bridge; '' if there is none. */
  #bridge = '';
  #isOpen = false;

  constructor(executor: KernelExecutor, view: KernelView) {
    this.#executor = executor;
    this.#view = view;
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /**
   * Selects `bridge` ('' for none). Reads the setting for a new bridge, where a previous daemon may have set it, and
   * with `check`.
   */
  async setBridge(bridge: string, check: boolean, signal: AbortSignal): Promise<void> {
    if (bridge === this.#bridge && !check) return;
    if (bridge !== this.#bridge) await this.close(signal);
    this.#bridge = bridge;
    if (bridge === '') return;
    const key = settingOf(bridge);
    this.#isOpen = (await this.#view.settings([key], signal)).get(key) === '1';
  }

  /** Enables the setting; call it after loading the rules. Returns whether the setting changed. */
  async open(signal: AbortSignal): Promise<boolean> {
    if (this.#isOpen || this.#bridge === '') return false;
    this.#isOpen = await this.#set('1', signal);
    return this.#isOpen;
  }

  /** Disables the setting; call it before removing the rules. */
  async close(signal: AbortSignal): Promise<void> {
    if (this.#isOpen) await this.#set('0', signal);
    this.#isOpen = false;
  }

  async #set(value: '0' | '1', signal: AbortSignal): Promise<boolean> {
    const key = settingOf(this.#bridge);
    return (await this.#executor.execute([{ kind: 'set-sysctl', key, value }], signal)).length === 0;
  }
}

function settingOf(bridge: string): string {
  return `net.ipv4.conf.${bridge}.route_localnet`;
}
