/**
 * Serves the dashboard to routers, which connect to the cluster port (ADR 162).
 * Invariant: a connection lasts only while this node is a manager and its peer serves the dashboard's host.
 */
import type { Socket } from 'node:net';
import type { Clock, Timer } from '../../base/clock.ts';
import { HttpServer, type HttpServerOptions } from '../../http/server.ts';
import type { WebSite } from '../../http/web/front.ts';
import { routerConfigOf } from '../../manager/state/ingress-nodes.ts';
import { currentRouterKey } from '../../manager/state/router-keys.ts';
import type { StateView } from '../../manager/state/view.ts';
import { dashboardOrigins } from '../../model/routes/dashboard.ts';
import { acceptRouter, type RouterConnection } from '../../rpc/router-connection.ts';

const CHECK_MS = 1_000;
/** Otherwise the quiet stream of a router that vanished would never end. */
const KEEP_ALIVE_MS = 60_000;

interface RoutedDashboardOptions {
  /** The replica, while this node is a running manager. */
  readonly view: () => StateView | undefined;
  readonly content: Pick<WebSite, 'files' | 'hooks'>;
  readonly http: HttpServerOptions;
  readonly clock: Clock;
}

export class RoutedDashboard {
  readonly #options: RoutedDashboardOptions;
  readonly #connections = new Set<RouterConnection>();
  /** Created for the first router. */
  #server: Promise<HttpServer> | null = null;
  #timer: Timer | null = null;
  #isStopped = false;

  constructor(options: RoutedDashboardOptions) {
    this.#options = options;
  }

  /** A refusal fails the handshake, so the router sends its request to another manager. */
  async accept(plain: Socket): Promise<boolean> {
    const connection = await acceptRouter(plain, (nodeId) => this.#keyOf(nodeId));
    if (connection === null || this.#isStopped) return false;
    const { socket } = connection;
    const server = await (this.#server ??= HttpServer.forRouters(this.#options.http, this.#site()));
    if (socket.destroyed || this.#isStopped) return false;
    this.#connections.add(connection);
    socket.setKeepAlive(true, KEEP_ALIVE_MS).once('close', () => this.#connections.delete(connection));
    server.takeRouter(socket);
    if (this.#timer === null) this.#check();
    return true;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    await (await this.#server)?.close();
    for (const { socket } of this.#connections) socket.destroy();
  }

  #keyOf(nodeId: string): string | null {
    const view = this.#options.view();
    return view === undefined || this.#isStopped ? null : currentRouterKey(view, nodeId);
  }

  #check(): void {
    for (const { nodeId, socket } of this.#connections) if (this.#keyOf(nodeId) === null) socket.destroy();
    this.#timer =
      this.#connections.size === 0 ? null : this.#options.clock.setTimer(CHECK_MS, () => this.#check());
  }

  #site(): WebSite {
    const { content, view } = this.#options;
    return {
      ...content,
      isBehindProxy: false,
      get origins(): string[] {
        const state = view();
        return state === undefined ? [] : dashboardOrigins(routerConfigOf(state));
      },
    };
  }
}
