/** Drives the DNS server with plain data. */
import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import { type DnsListenerStatus, DnsServer } from '../dns/server.ts';
import type { RoutingState } from '../worker/types.ts';
import type { PlaneSettings } from './protocol.ts';
import { NO_ROUTING } from './routing-diff.ts';

export interface DnsSettings {
  readonly hasVirtualIps: boolean;
  readonly isPartitioned: boolean;
}

export class Names {
  readonly #server: DnsServer;
  #routing = NO_ROUTING;
  #settings: DnsSettings = { hasVirtualIps: false, isPartitioned: false };

  constructor({ dnsHost, overlay }: PlaneSettings, deps: { clock: Clock; random: Random; logger: Logger }) {
    this.#server = new DnsServer(
      { host: dnsHost, gateways: overlay },
      { ...deps, isCutOff: () => this.#settings.isPartitioned },
    );
  }

  start(): Promise<void> {
    return this.#server.start();
  }

  update(routing: RoutingState): void {
    const networks = new Map([...routing.networks].filter(([, { driver }]) => driver === undefined));
    this.#routing = { ...routing, networks };
    this.#server.update(this.#routing, this.#settings.hasVirtualIps);
  }

  async configure(settings: DnsSettings): Promise<void> {
    this.#settings = settings;
    this.#server.update(this.#routing, settings.hasVirtualIps);
    this.#server.retry();
  }

  status(): DnsListenerStatus[] {
    return this.#server.status();
  }
}
