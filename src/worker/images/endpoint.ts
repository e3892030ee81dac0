/**
 * A registry's endpoint on loopback, for one transfer between the store and the node's engine (ADR 129).
 * Invariants:
 * - Every local user can connect, so a request without the endpoint's random password reaches no handler.
 * - No handler runs once the endpoint is disposed of.
 */
import { hash, randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type BorrowedChunks, writeChunks } from '../verified-files.ts';
import type { RegistryLogin } from './engine.ts';

const CONNECTIONS_MAX = 512;

export interface RegistryRequest {
  readonly method: string;
  readonly kind: 'manifests' | 'blobs' | 'blobs/uploads';
  /** The end of the path: a digest, a tag, or the id of an upload. */
  readonly name: string;
  readonly url: URL;
  /** Null if it is empty. */
  readonly body: AsyncIterable<Buffer> | null;
}

export interface RegistryReply {
  readonly status: number;
  readonly headers?: OutgoingHttpHeaders;
  readonly body?: BorrowedChunks | Iterable<Buffer>;
}

export type RegistryHandler = (request: RegistryRequest) => Promise<RegistryReply>;

export interface Endpoint extends AsyncDisposable {
  readonly login: RegistryLogin;
  /** Aborts with the first failure of the handler. An engine would retry for a minute. */
  readonly failed: AbortSignal;
  /** Whether a request has had the password. */
  wasReached(): boolean;
}

function parseRequest(request: IncomingMessage): RegistryRequest | null {
  const { method = '', headers } = request;
  const url = new URL(request.url ?? '', `http://${headers.host}`);
  const [, kind, name = ''] =
    /^\/v2\/[^/]+\/(manifests|blobs\/uploads|blobs)\/([^/]*)$/.exec(url.pathname) ?? [];
  if (kind === undefined) return null;
  const hasBody = headers['transfer-encoding'] !== undefined || Number(headers['content-length']) > 0;
  return { method, kind: kind as RegistryRequest['kind'], name, url, body: hasBody ? request : null };
}

export async function openEndpoint(handle: RegistryHandler): Promise<Endpoint> {
  const [username, password] = ['swarmd', randomBytes(32).toString('hex')];
  const expected = hash('sha256', `Basic ${btoa(`${username}:${password}`)}`, 'buffer');
  const failure = new AbortController();
  const running = new Set<Promise<void>>();
  let wasReached = false;
  const replyTo = async (request: IncomingMessage): Promise<RegistryReply> => {
    if (!timingSafeEqual(hash('sha256', request.headers.authorization ?? '', 'buffer'), expected))
      return { status: 401, headers: { 'www-authenticate': 'Basic realm="swarmd"', connection: 'close' } };
    wasReached = true;
    const parsed = parseRequest(request);
    return parsed === null ? { status: request.url === '/v2/' ? 200 : 404 } : await handle(parsed);
  };
  const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { status, headers, body = [] } = await replyTo(request);
    response.writeHead(status, { 'content-length': 0, ...headers });
    await writeChunks(request.method === 'HEAD' ? [] : body, response);
  };
  // A layer's upload takes as long as the engine needs to compress it.
  const server = createServer({ requestTimeout: 0, headersTimeout: 60_000 }, (request, response) => {
    const served: Promise<void> = serve(request, response)
      .catch((error: unknown) => {
        failure.abort(error);
        response.destroy();
      })
      .finally(() => running.delete(served));
    running.add(served);
  });
  server.maxConnections = CONNECTIONS_MAX;
  await once(server.listen(0, '127.0.0.1'), 'listening');
  server.on('error', (error) => failure.abort(error));
  return {
    login: { username, password, serveraddress: `127.0.0.1:${(server.address() as AddressInfo).port}` },
    failed: failure.signal,
    wasReached: () => wasReached,
    async [Symbol.asyncDispose]() {
      server.close().closeAllConnections();
      await Promise.all(running);
    },
  };
}
