/** Serves Kubernetes' API over TLS. */
import { once } from 'node:events';
import type { Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import {
  contextOf,
  type HttpServerOptions,
  secureServer,
  type TlsCredentials,
  type TlsOptions,
} from '../../http/server.ts';

export class KubernetesServer {
  readonly #server: Server;
  readonly #tls: TlsOptions;

  constructor(_options: HttpServerOptions, tls: TlsOptions) {
    this.#tls = tls;
    this.#server = secureServer({}, tls, ({ url }, response) => {
      if (url === '/livez') response.end('ok');
      else response.writeHead(404).end();
    }) as Server;
  }

  async listen(): Promise<void> {
    await once(this.#server.listen(this.#tls.port, this.#tls.host), 'listening');
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  setCredentials(credentials: TlsCredentials): void {
    this.#server.setSecureContext(contextOf(credentials));
  }

  async close(): Promise<void> {
    this.#server.close().closeAllConnections();
    await once(this.#server, 'close');
  }
}
