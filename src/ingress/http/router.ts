/**
 * The HTTP router: serves the routes of the routing state on two ports, and forwards each request to a task.
 *
 * `routing/` decides what becomes of a request; this directory does the I/O. `clients/` speaks to clients, `tasks/` to tasks,
 * and an `Exchange` joins the two for one request. Requests in progress survive every update.
 */
import type { Socket } from 'node:net';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Logger } from '../../base/log.ts';
import { Slab } from '../../base/slab.ts';
import { ROUTER_ID } from '../../model/routes/records.ts';
import { ROUTER_HOST } from '../../model/routes/settings.ts';
import type { RoutingState } from '../../worker/types.ts';
import { RouteTable, type RouteTableDependencies } from '../routing/table.ts';
import type { IngressView } from '../table.ts';
import type { Traffic } from '../traffic/traffic.ts';
import { AuthCalls } from './auth-calls.ts';
import { Balancers } from './clients/balancers.ts';
import type { Scheme } from './clients/connection.ts';
import { Frontend } from './clients/frontend.ts';
import type { CountedPeer } from './clients/peers.ts';
import { rotatingTicketKey } from './clients/ticket-keys.ts';
import { Exchange, type ExchangeContext } from './exchange.ts';
import { faultReporter } from './guard.ts';
import { type RouterLimits, routerLimits } from './limits.ts';
import { NodeCounts } from './node-counts.ts';
import { RouterPort } from './port.ts';
import { Upstreams } from './tasks/upstreams.ts';

/** The precision of the timeouts of requests. */
const CHECK_INTERVAL_MS = 100;

export interface RouterOptions extends IngressView {
  /** The only address to listen on. Default: all of them. */
  readonly address?: string;
  readonly limits?: Partial<RouterLimits>;
  /** False for a router that gets its connections from another, through `clients`. */
  readonly opensPorts?: boolean;
}

export interface RouterDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly traffic: Traffic;
  /** Called when a port has been bound, or has failed in a new way. */
  readonly onStatus?: () => void;
  /** What the routers of a node share. A router that is alone needs none of these. */
  readonly counts?: NodeCounts;
  readonly ticketKey?: () => Buffer;
  readonly guards?: RouteTableDependencies['guards'];
  readonly others?: OtherRouters;
}

/** The routers that serve connections from the ports of this one. */
export interface OtherRouters {
  /** Returns whether one of them has taken a new connection. */
  take(scheme: Scheme, socket: Socket): boolean;
  /** The port has closed. */
  dismiss(scheme: Scheme): void;
}

export interface RouterPortStatus {
  readonly scheme: Scheme;
  readonly port: number;
  readonly state: 'listening' | 'failed' | 'starting';
  /** Why it failed, with advice; otherwise empty. */
  readonly error: string;
  /** Whether another program has bound the port. */
  readonly isTaken: boolean;
  readonly connections: number;
}

/** Call `update` with every routing state, and finally `retire` or `close`. */
export class HttpRouter {
  readonly #address: string | undefined;
  readonly #opensPorts: boolean;
  readonly #deps: RouterDependencies;
  readonly #table: RouteTable;
  readonly #upstreams: Upstreams;
  readonly #balancers: Balancers;
  readonly #auth: AuthCalls;
  readonly #frontend: Frontend;
  readonly #context: ExchangeContext;
  readonly #ports = new Map<Scheme, RouterPort>();
  #certificates: RoutingState['certificates'];
  #timer: Timer | null = null;
  #isRetired = false;

  constructor(options: RouterOptions, deps: RouterDependencies) {
    const {
      clock,
      logger,
      traffic,
      guards,
      counts = new NodeCounts(),
      ticketKey = rotatingTicketKey(clock),
    } = deps;
    const limits = { ...routerLimits, ...options.limits };
    const onFault = faultReporter(clock, logger);
    this.#address = options.address;
    this.#opensPorts = options.opensPorts ?? true;
    this.#deps = deps;
    this.#table = new RouteTable({
      clock,
      logger,
      guards,
      callAuthService: (service, request, peer) => {
        const response = this.#auth.call(service, request, peer as CountedPeer);
        // The call may be the only exchange, if its client has left during an earlier guard.
        this.#scheduleCheck();
        return response;
      },
    });
    this.#upstreams = new Upstreams(options, limits, clock, counts);
    this.#context = {
      clock,
      limits,
      traffic,
      onFault,
      counts,
      open: new Slab(),
      encoders: new Set(),
      decide: (request) => this.#table.decide(request),
      upstreamOf: ({ service, record }) => this.#upstreams.get(service.id, record.targetPort, record),
      awaitedStop: (serviceId, taskId) => this.#upstreams.awaitedStop(serviceId, taskId),
    };
    this.#balancers = new Balancers(deps);
    this.#auth = new AuthCalls(this.#context, this.#upstreams);
    this.#frontend = new Frontend({
      clock,
      logger,
      limits,
      onFault,
      counts,
      ticketKey,
      balancers: this.#balancers,
      ownCertificate: () => this.#certificates?.get(ROUTER_HOST),
      anyCertificate: () => this.#certificates?.values().next().value,
      hasPassthrough: () => this.#table.hasPassthrough,
      passthroughFor: (serverName) => this.#table.passthroughFor(serverName)?.record,
      certificateFor: (serverName) => this.#certificates?.get(this.#table.certificateIdFor(serverName) ?? ''),
      onRefused: ({ status, cause = 'bad-request' }) => traffic.refuse(status, cause),
      handle: (request) => {
        new Exchange(request, this.#context).start();
        this.#scheduleCheck();
      },
    });
  }

  /** New requests follow the state at once. Inherited sockets are claimed before this returns. */
  update(routing: RoutingState): void {
    if (this.#isRetired) return;
    this.#deps.traffic.update(routing);
    this.#table.update(routing);
    this.#certificates = routing.certificates;
    this.#auth.update(routing);
    // A service is down until its streams are closed, so they do not wait for the timer.
    if (this.#upstreams.update(routing, this.#auth.ports)) this.#check();
    const record = routing.router?.get(ROUTER_ID);
    this.#balancers.update(record);
    const wanted = { http: record?.httpPort, https: record?.httpsPort };
    // All are closed before any is opened, in case the two have swapped their numbers.
    for (const [scheme, { options }] of this.#ports)
      if (options.port !== wanted[scheme]) this.#closePort(scheme);
    for (const scheme of ['http', 'https'] as const) {
      const port = wanted[scheme];
      if (port !== undefined && this.#opensPorts && !this.#ports.has(scheme)) this.#openPort(scheme, port);
    }
  }

  /** Empty while this node serves no routes. */
  status(): RouterPortStatus[] {
    return [...this.#ports]
      .map(([scheme, { port, state, error, isTaken }]) => {
        return { scheme, port, state, error, isTaken, connections: this.#frontend.counts[scheme] };
      })
      .toSorted((a, b) => a.scheme.length - b.scheme.length);
  }

  get hasConnections(): boolean {
    const { http, https } = this.#frontend.counts;
    return http + https > 0;
  }

  /** The routes, with the limiters and the password queue that all routers of the node use. */
  get table(): Pick<RouteTable, 'routesOf' | 'passwords'> {
    return this.#table;
  }

  /** The connections, for a caller that moves clients between routers. */
  get clients(): Pick<Frontend, 'accept' | 'dismiss' | 'shed'> {
    return this.#frontend;
  }

  /** Hands over to a successor: ignores further updates, stops accepting, and has clients reconnect between requests. */
  retire(): void {
    this.#isRetired = true;
    for (const scheme of this.#ports.keys()) this.#closePort(scheme);
  }

  /** Closes the ports and cuts every connection. */
  close(): void {
    this.retire();
    this.#frontend.close();
    for (const exchange of this.#context.open.all()) exchange.onClientGone();
    this.#auth.close();
    this.#upstreams.close();
    this.#timer?.cancel();
  }

  #openPort(scheme: Scheme, port: number): void {
    const { clock, logger, onStatus = () => {} } = this.#deps;
    const options = { scheme, port, address: this.#address, retryMs: this.#context.limits.bindRetryMs };
    const onConnection = (socket: Socket): void => {
      if (this.#deps.others?.take(scheme, socket) !== true) this.#frontend.accept(scheme, socket);
    };
    this.#ports.set(scheme, new RouterPort(options, { clock, logger, onStatus, onConnection }));
  }

  #closePort(scheme: Scheme): void {
    this.#ports.get(scheme)?.close();
    this.#ports.delete(scheme);
    this.#frontend.dismiss(scheme);
    this.#deps.others?.dismiss(scheme);
  }

  #scheduleCheck(): void {
    const { clock, open } = this.#context;
    if (this.#timer !== null || open.size === 0) return;
    this.#timer = clock.setTimer(CHECK_INTERVAL_MS, () => {
      this.#timer = null;
      this.#check();
      this.#scheduleCheck();
    });
  }

  #check(): void {
    const nowMs = this.#context.clock.monotonicMs();
    for (const exchange of this.#context.open.all()) exchange.check(nowMs);
  }
}
