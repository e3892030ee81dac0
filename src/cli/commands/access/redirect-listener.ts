/** Receives the browser's redirect from the identity provider on a loopback port (RFC 8252 §7.3). */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';

const PATH = '/callback';

export class RedirectListener {
  readonly uri: string;
  readonly #server: Server;

  private constructor(server: Server) {
    this.#server = server;
    this.uri = `http://127.0.0.1:${(server.address() as AddressInfo).port}${PATH}`;
  }

  static async open(port: number): Promise<RedirectListener> {
    const server = createServer().listen(port, '127.0.0.1');
    await once(server, 'listening').catch((cause: unknown) => {
      throw new SwarmdError('PORT_IN_USE', `cannot listen on port ${port}: ${errorMessage(cause)}`, {
        cause,
      });
    });
    return new RedirectListener(server);
  }

  /** The query of the redirect that has this state. Any web page can send other requests; they are ignored. */
  query(state: string, signal: AbortSignal): Promise<string> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
      this.#server.on('request', (request, response) => {
        const url = URL.parse(request.url ?? '', this.uri);
        const isAwaited = url?.pathname === PATH && url.searchParams.get('state') === state;
        response.writeHead(isAwaited ? 200 : 404, {
          'Content-Type': 'text/plain',
          'Cache-Control': 'no-store',
        });
        response.end(isAwaited ? 'You can close this page and return to the terminal.\n' : 'Not found.\n');
        if (isAwaited) response.once('close', () => resolve(url.search));
      });
    });
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }
}
