/**
 * Lets packets of the loopback address onto the bridge of the ingress network and back, so that published ports answer there
 * without the proxy.
 *
 * Invariant: open only while the rules are loaded that keep others from sending to the loopback address.
 */
import type { KernelExecutor } from './kernel/executor.ts';
import type { KernelView } from './kernel/view.ts';

export class LoopbackRoute {
  readonly #executor: KernelExecutor;
  readonly #view: KernelView;
  /** '': there is none. */
  #bridge = '';
  #isOpen = false;

  constructor(executor: KernelExecutor, view: KernelView) {
    this.#executor = executor;
    this.#view = view;
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Turns to `bridge`, '' for none. Looks how it is where that is not known, as a former process left it, and with `check`. */
  async turnTo(bridge: string, check: boolean, signal: AbortSignal): Promise<void> {
    if (bridge === this.#bridge && !check) return;
    if (bridge !== this.#bridge) await this.close(signal);
    this.#bridge = bridge;
    if (bridge === '') return;
    const key = settingOf(bridge);
    this.#isOpen = (await this.#view.settings([key], signal)).get(key) === '1';
  }

  /** Once the rules are loaded. Whether that changed anything. */
  async open(signal: AbortSignal): Promise<boolean> {
    if (this.#isOpen || this.#bridge === '') return false;
    this.#isOpen = await this.#set('1', signal);
    return this.#isOpen;
  }

  /** Before the rules go. */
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
