/**
 * Takes the connections of this node's tasks to the router, and passes each to one, after an introduction (ADR 184).
 * That is the node's own router if it has one, so both cases take the same path.
 */
import { Buffer } from 'node:buffer';
import type { Clock, Timer } from '../../base/clock.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import { errorMessage, systemErrorCode } from '../../base/errors.ts';
import type { DnsClient, DnsSettings } from '../../dns/settings.ts';
import {
  INSIDE_ADDRESS,
  INSIDE_PORTS,
  type RouterAccess,
  routerAccessAmong,
} from '../../model/routes/inside.ts';
import { routerDefaults } from '../../model/routes/settings.ts';
import type { RoutingState } from '../../worker/types.ts';
import { PortBackends } from '../backends.ts';
import { AddressSet, readAddress } from '../routing/addresses.ts';
import { TcpPort } from '../tcp-port.ts';
import type { TcpSocket, TcpSockets } from '../tcp-sockets.ts';
import { callerAt } from './callers.ts';
import { introductionOf } from './introduction.ts';

type Scheme = keyof typeof INSIDE_PORTS;

const PORT_OPTIONS = { connectMs: 2_000, waitMs: 5_000, ejectMs: 2_000, connectionsMax: 20_000 };
const RETRY_MS = 250;
const NO_CLIENT = Buffer.from('PROXY UNKNOWN\r\n');

export interface EntranceDependencies {
  readonly clock: Clock;
  readonly sockets: TcpSockets;
}

interface Listener {
  readonly scheme: Scheme;
  readonly backends: PortBackends;
  readonly port: TcpPort;
  state: 'closed' | 'opening' | 'open';
  error: string;
}

/** Call `update` with every state. Once its ports are open they stay so: without the kernel's rules nothing reaches them. */
export class InsideEntrance {
  readonly #clock: Clock;
  readonly #listeners: readonly Listener[];
  #routing: RoutingState | undefined;
  #settings: DnsSettings | undefined;
  /** By address; built for the first connection after a change. */
  #clients: ReadonlyMap<string, DnsClient> | undefined;
  #access: RouterAccess | undefined;
  #balancers = new AddressSet([]);
  #timer: Timer | null = null;
  #isRetired = false;

  constructor(
    { clock, sockets }: EntranceDependencies,
    at: Readonly<Record<Scheme, number> & { address: string }> = { address: INSIDE_ADDRESS, ...INSIDE_PORTS },
  ) {
    this.#clock = clock;
    this.#listeners = (['http', 'https'] as const).map((scheme) => {
      const backends = new PortBackends(PORT_OPTIONS, { clock });
      const port = new TcpPort(
        { ...PORT_OPTIONS, address: at.address, port: at[scheme] },
        { backends, clock, sockets, preface: (client, router) => this.#introduce(scheme, client, router) },
      );
      return { scheme, backends, port, state: 'closed', error: '' };
    });
  }

  /** Inherited sockets are claimed before this returns. Resolves when the ports are open or have failed. */
  async update(routing: RoutingState, settings: DnsSettings): Promise<void> {
    const access = routerAccessAmong(routing.networks.values());
    if (settings !== this.#settings) this.#clients = undefined;
    this.#routing = routing;
    this.#settings = settings;
    if (!deepEqual(access, this.#access)) this.#setAccess(access);
    await this.#open();
  }

  /** The bound ports. */
  get ports(): readonly number[] {
    return this.#listeners.map(({ port }) => port.port);
  }

  get errors(): readonly string[] {
    return this.#access === undefined ? [] : this.#listeners.flatMap(({ error }) => error || []);
  }

  get hasConnections(): boolean {
    return this.#listeners.some(({ port }) => port.connections > 0);
  }

  /** Stops opening ports. A successor takes over those that are open. */
  retire(): void {
    this.#isRetired = true;
    this.#timer?.cancel();
  }

  /** Closes the ports and resets every connection. */
  async close(): Promise<void> {
    this.retire();
    await Promise.all(this.#listeners.map(({ port }) => port.close()));
  }

  #setAccess(access: RouterAccess | undefined): void {
    this.#access = access;
    this.#balancers = new AddressSet(access?.proxyProtocolFrom ?? []);
    for (const { scheme, backends } of this.#listeners) {
      const port = access?.[`${scheme}Port`] ?? 0;
      const routers = (access?.routers ?? []).map(({ address: host }) => {
        return { taskId: host, nodeId: host, host, port, local: false };
      });
      // A caller stays with one router, because each counts rate limits for itself.
      backends.set(routers, true);
    }
  }

  async #open(): Promise<void> {
    if (this.#access === undefined || this.#isRetired) return;
    const closed = this.#listeners.filter(({ state }) => state === 'closed');
    await Promise.all(closed.map((listener) => this.#listen(listener)));
    // The address appears with the node's rules, which some nodes never have.
    if (this.#settings?.hasVirtualIps !== true || closed.every(({ state }) => state === 'open')) return;
    this.#timer ??= this.#clock.setTimer(RETRY_MS, () => {
      this.#timer = null;
      void this.#open();
    });
  }

  async #listen(listener: Listener): Promise<void> {
    listener.state = 'opening';
    try {
      await listener.port.open();
      listener.state = 'open';
      listener.error = '';
    } catch (error) {
      listener.state = 'closed';
      listener.error =
        systemErrorCode(error) === 'EADDRNOTAVAIL'
          ? ''
          : `tasks cannot call the router by its name, which needs port ${listener.port.port}/tcp: ${errorMessage(error)}`;
    }
  }

  #introduce(scheme: Scheme, client: TcpSocket, router: TcpSocket): Buffer | null {
    const [access, routing] = [this.#access, this.#routing];
    if (access === undefined || routing === undefined) return null;
    this.#clients ??= new Map(
      this.#settings?.clients.flatMap((one) => one.addresses.map((address) => [address, one])),
    );
    const source = client.remote;
    const ports = [routerDefaults[`${scheme}Port`], access[`${scheme}Port`]] as const;
    const caller = callerAt(source, ports, this.#clients.get(source.address), routing);
    const reached = readAddress(router.remote.address).text;
    const contact = access.routers.find(({ address }) => readAddress(address).text === reached);
    const introduction = caller && contact ? introductionOf(caller, contact) : null;
    // A range of load balancers may include this node.
    const needsHeader = introduction !== null && this.#balancers.has(readAddress(router.local.address));
    return needsHeader ? Buffer.concat([NO_CLIENT, introduction]) : introduction;
  }
}
