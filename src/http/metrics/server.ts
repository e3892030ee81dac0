/**
 * A read-only plain HTTP server for `GET /metrics`.
 *
 * - Each connection serves one request and has a time limit, however slow the client.
 * - At the connection limit, the oldest connection is closed.
 * - No timer runs while there are no connections.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { METRICS_TYPE } from '../../model/metrics-text.ts';

/** The most concurrent connections. */
export const METRICS_CONNECTIONS_MAX = 64;
/** The maximum lifetime of a connection. */
export const METRICS_CONNECTION_MS = 30_000;
const HEADER_BYTES_MAX = 16 * 1024;
/** Disables Node's periodic check for slow connections, which would wake an idle daemon. */
const NEVER_MS = 2 ** 31 - 1;

export interface MetricsServerOptions {
  readonly host: string;
  readonly port: number;
  /** Returns the metrics text. */
  readonly read: () => Promise<Buffer>;
  readonly clock: Clock;
  readonly log: Logger;
}

export class MetricsServer {
  readonly #server: Server;
  readonly #clock: Clock;
  /** Oldest first. */
  readonly #sockets = new Set<Socket>();

  /** Starts listening. Rejects with the system error. */
  static async listen(options: MetricsServerOptions): Promise<MetricsServer> {
    const { host, port } = options;
    const metrics = new MetricsServer(options);
    await new Promise<void>((resolve, reject) => {
      metrics.#server.once('error', reject);
      metrics.#server.listen({ host, port }, resolve);
    });
    return metrics;
  }

  private constructor(options: MetricsServerOptions) {
    this.#clock = options.clock;
    this.#server = createServer(
      { maxHeaderSize: HEADER_BYTES_MAX, connectionsCheckingInterval: NEVER_MS },
      (request, response) => void handleRequest(request, response, options),
    );
    this.#server.on('connection', (socket) => this.#accept(socket));
    // A failed accept, such as EMFILE, must not crash the daemon.
    this.#server.on('error', () => {});
  }

  #accept(socket: Socket): void {
    if (this.#sockets.size >= METRICS_CONNECTIONS_MAX) {
      const [oldest] = this.#sockets;
      if (oldest !== undefined) this.#drop(oldest);
    }
    this.#sockets.add(socket);
    const timer = this.#clock.setTimer(METRICS_CONNECTION_MS, () => this.#drop(socket));
    socket.once('close', () => {
      timer.cancel();
      this.#sockets.delete(socket);
    });
  }

  #drop(socket: Socket): void {
    this.#sockets.delete(socket);
    socket.destroy();
  }

  /** Closes every connection and stops listening. */
  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const socket of [...this.#sockets]) this.#drop(socket);
    await closed;
  }
}

async function handleRequest(
  request: IncomingMessage,
  response: ServerResponse,
  { read, log }: MetricsServerOptions,
): Promise<void> {
  const respond = (status: number, body: Buffer | string, type = 'text/plain; charset=utf-8'): void => {
    const headers = { 'Content-Type': type, 'Content-Length': Buffer.byteLength(body), Connection: 'close' };
    response.writeHead(status, status === 405 ? { ...headers, Allow: 'GET, HEAD' } : headers).end(body);
  };
  if (request.url?.split('?')[0] !== '/metrics') return respond(404, 'There is only /metrics here.\n');
  if (request.method !== 'GET' && request.method !== 'HEAD')
    return respond(405, 'Metrics can only be read, with GET.\n');
  try {
    respond(200, await read(), METRICS_TYPE);
  } catch (error) {
    log.error('metrics cannot be read', { error: errorMessage(error) });
    respond(503, 'The metrics cannot be read now; see the log of the daemon.\n');
  }
}
