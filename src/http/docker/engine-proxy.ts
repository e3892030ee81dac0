/**
 * A reverse proxy to a container engine, for the requests that swarmd does not serve itself.
 *
 * - A request is never retried, except a failed lookup in a registry, with the node's own login.
 * - The client's token is never passed on.
 * - When one side closes, so does the other.
 * - The API version is lowered to the engine's if that is older.
 */
import { type IncomingMessage, request, type ServerResponse, STATUS_CODES } from 'node:http';
import { createConnection } from 'node:net';
import type { Duplex } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { errorMessage } from '../../base/errors.ts';
import { tryParseJson } from '../../base/json.ts';
import { readBounded } from '../../base/read-bounded.ts';
import type { AskHelper } from '../../model/image-origin.ts';
import { imageOfLookup, type Lookup, LookupCache } from '../../registry/lookup-cache.ts';
import { parseTarget, socketAddressOf, type Target } from '../target.ts';
import { DockerError } from './errors.ts';
import { VERSION_DEFAULT, VERSION_MAX } from './request.ts';
import { minorOf, versionOf } from './url.ts';

/** The error message for a request that needs an engine on a node without one. */
export const NO_ENGINE =
  'this node has no container engine: swarmd serves services, tasks, nodes, networks, secrets and configs here, but no containers, images or volumes';

/** How long to wait for the engine's part of a response that is merged with the cluster's. */
const MERGE_TIMEOUT_MS = 5_000;
/** The largest engine response that is buffered for merging. */
const MERGE_BYTES_MAX = 64 * 1024 * 1024;

/** Engine 29, whose first API is 1.52, refuses versions before 1.44, or 1.40 in its later releases. */
const ENGINE_29 = { version: 52, versionMin: 44 };

/** Hop-by-hop headers. */
const hopHeaders: readonly string[] = ['connection', 'keep-alive', 'proxy-connection', 'upgrade'];

/** Carries the caller's token, which is for swarmd alone. */
const OWN_HEADER = 'authorization';
/** Request headers that are meant for swarmd alone. */
const privateHeaders: readonly string[] = [OWN_HEADER, 'authorization'];

/** Rewrites the body of a successful response before it is sent to the client. */
export type ResponseHook = (body: string) => Promise<string>;

/** The engine of another node. */
export interface RemoteEngine {
  /** Where it is, for messages. */
  readonly name: string;
  readonly createConnection: () => Duplex;
}

export class EngineProxy {
  readonly #nodeLogin: AskHelper | undefined;
  readonly #target: Target | RemoteEngine;
  readonly #host: string;
  readonly #lookups = new LookupCache((signal) => this.json('/info', VERSION_DEFAULT, signal));
  /** The engine's minor API version, from its last ping response. */
  #version: number | null = null;

  constructor(host: string | RemoteEngine, nodeLogin?: AskHelper) {
    this.#nodeLogin = nodeLogin;
    this.#host = typeof host === 'string' ? host : host.name;
    this.#target = typeof host === 'string' ? parseTarget(host) : host;
  }

  /** The newest version to offer to clients, as of the last ping. */
  get versionOffered(): number {
    return Math.min(Math.max(this.#version ?? 0, VERSION_DEFAULT), VERSION_MAX);
  }

  /** Proxies a request and its response. `path` has no version prefix. */
  async forward(
    from: IncomingMessage,
    body: NodeJS.ReadableStream | Buffer,
    path: string,
    to: ServerResponse,
    version: number,
    hook?: ResponseHook,
  ): Promise<void> {
    const target = await this.#versioned(path, version);
    const image = from.method === 'GET' ? imageOfLookup(path) : null;
    if (image !== null) return await this.#lookUp(image, target, from, to);
    const response = await this.#send(from.method ?? 'GET', target, {
      // With `Connection: close`, the engine may close before our final empty write, which would then fail.
      headers: [...withoutHops(from.rawHeaders, privateHeaders), 'Connection', 'keep-alive'],
      body,
      onClose: (destroy) => to.once('close', destroy),
    });
    const status = response.statusCode ?? 502;
    if (hook !== undefined && status < 300) {
      const content = await readBounded(response as AsyncIterable<Buffer>, MERGE_BYTES_MAX);
      if (content === null)
        throw new DockerError(502, `the response of the engine at ${this.#host} is too large`);
      const text = await hook(content.toString());
      const headers = withoutHops(response.rawHeaders, ['content-length']);
      to.writeHead(status, response.statusMessage, headers).end(text);
      return;
    }
    to.writeHead(status, response.statusMessage, withoutHops(response.rawHeaders));
    // Logs and events can be silent for a long time, and the client waits for the headers.
    to.flushHeaders();
    // If either side disconnects, there is nobody to report the error to.
    await pipeline(response, to).catch(() => {});
  }

  /** Pins what the nodes can pull. If the helper fails, the refusal stands, and the task's error names the helper. */
  async #lookUp(image: string, target: string, from: IncomingMessage, to: ServerResponse): Promise<void> {
    const gone = new AbortController();
    to.once('close', () => gone.abort());
    const { signal } = gone;
    const omitted = [...privateHeaders, 'x-registry-auth', 'content-length', 'transfer-encoding'];
    const passed = withoutHops(from.rawHeaders, omitted);
    const askEngine = async (auth: string | null): Promise<Lookup> => {
      const headers = auth === null ? passed : [...passed, 'X-Registry-Auth', auth];
      const response = await this.#send('GET', target, { headers, signal });
      const text = (await readBounded(response as AsyncIterable<Buffer>, MERGE_BYTES_MAX))?.toString() ?? '';
      return { status: response.statusCode ?? 502, body: tryParseJson(text) ?? { message: text } };
    };
    const ask = (auth: string | null): Promise<Lookup> =>
      this.#lookups.lookUp(image, auth, () => askEngine(auth), signal);
    const first = await ask(from.headers['x-registry-auth']?.toString() ?? null);
    const login = first.status === 200 ? null : await this.#nodeLogin?.(image, signal).catch(() => null);
    const { status, body } = login ? await ask(login.registryAuth) : first;
    to.writeHead(status, { 'Content-Type': 'application/json' }).end(`${JSON.stringify(body)}\n`);
  }

  /** Proxies an upgraded connection: attach, exec and build sessions. `path` has no version prefix. */
  async upgrade(from: IncomingMessage, path: string, client: Duplex, head: Buffer): Promise<void> {
    let target: string;
    let engine: Duplex;
    try {
      target = await this.#versioned(path, versionOf(from.url ?? '/'));
      engine = await this.#connect();
    } catch (error) {
      rejectUpgrade(client, this.#unavailable(error));
      return;
    }
    engine.on('error', () => client.destroy());
    // The client may have lost access meanwhile.
    if (client.destroyed) {
      engine.destroy();
      return;
    }
    engine.write(requestHead(from, target));
    const isChunked = from.headers['transfer-encoding'] !== undefined;
    // The body is complete by now; what follows it belongs to the new protocol.
    for await (const chunk of from as AsyncIterable<Buffer>) {
      engine.write(isChunked ? `${chunk.length.toString(16)}\r\n` : '');
      engine.write(chunk);
      if (isChunked) engine.write('\r\n');
    }
    if (isChunked) engine.write('0\r\n\r\n');
    engine.write(head);
    joinStreams(client, engine);
  }

  /** GETs JSON from the engine. Returns null on any failure other than an abort of `signal`. */
  async json(path: string, version: number, signal: AbortSignal): Promise<unknown> {
    const bounded = AbortSignal.any([signal, AbortSignal.timeout(MERGE_TIMEOUT_MS)]);
    try {
      const response = await this.#send('GET', await this.#forReading(path, version), { signal: bounded });
      const content = await readBounded(response as AsyncIterable<Buffer>, MERGE_BYTES_MAX);
      if (content === null) return null;
      return response.statusCode === 200 ? JSON.parse(content.toString('utf8')) : null;
    } catch {
      signal.throwIfAborted();
      return null;
    }
  }

  /** Like `json`, but a slow engine is awaited, and an unreachable one throws: null means that it refused. */
  async find<T>(path: string, version: number, signal: AbortSignal): Promise<T | null> {
    const response = await this.stream(path, version, signal);
    const text = await readText(response);
    return response.statusCode === 200 ? (JSON.parse(text) as T) : null;
  }

  /**
   * POSTs JSON and returns the response, whatever its status. Throws {@link DockerError} if the engine is unreachable.
   */
  async post(
    path: string,
    body: object,
    version: number,
    signal: AbortSignal,
  ): Promise<{ readonly status: number; readonly body: unknown }> {
    const response = await this.#send('POST', await this.#versioned(path, version), {
      headers: ['Host', 'docker', 'Content-Type', 'application/json'],
      body: Buffer.from(JSON.stringify(body)),
      signal,
    });
    const text = await readText(response);
    return {
      status: response.statusCode ?? 502,
      body: text === '' ? undefined : (JSON.parse(text) as unknown),
    };
  }

  /** Sends a best-effort DELETE, and returns whether it succeeded. */
  async remove(path: string, version: number, signal: AbortSignal): Promise<boolean> {
    try {
      const response = await this.#send('DELETE', await this.#versioned(path, version), { signal });
      await readText(response);
      return response.statusCode === 204;
    } catch {
      return false;
    }
  }

  /** Opens a stream such as the engine's events. Throws {@link DockerError} if the engine is unreachable. */
  async stream(path: string, version: number, signal: AbortSignal): Promise<IncomingMessage> {
    return await this.#send('GET', await this.#forReading(path, version), { signal });
  }

  /**
   * Returns the ping headers, from which clients choose an API version and builder; null if the engine is unreachable.
   */
  async ping(signal: AbortSignal): Promise<IncomingMessage['headers'] | null> {
    try {
      const bounded = AbortSignal.any([signal, AbortSignal.timeout(MERGE_TIMEOUT_MS)]);
      const response = await this.#send('HEAD', '/_ping', { signal: bounded });
      response.resume();
      this.#version = minorOf(response.headers['api-version']);
      return response.headers;
    } catch {
      signal.throwIfAborted();
      return null;
    }
  }

  async #engineVersion(): Promise<number> {
    if (this.#version === null)
      await this.ping(AbortSignal.timeout(MERGE_TIMEOUT_MS)).catch((error: unknown) => {
        throw this.#unavailable(error);
      });
    return this.#version ?? VERSION_DEFAULT;
  }

  async #versioned(path: string, version: number): Promise<string> {
    return `/v1.${Math.min(version, await this.#engineVersion())}${path}`;
  }

  /** If the engine refused an old client's version, its part of a merged response would be missing in silence. */
  async #forReading(path: string, version: number): Promise<string> {
    const least = (await this.#engineVersion()) >= ENGINE_29.version ? ENGINE_29.versionMin : 0;
    return await this.#versioned(path, Math.max(version, least));
  }

  #send(
    method: string,
    path: string,
    options: {
      readonly headers?: readonly string[];
      readonly body?: NodeJS.ReadableStream | Buffer;
      readonly signal?: AbortSignal;
      readonly onClose?: (destroy: () => void) => void;
    },
  ): Promise<IncomingMessage> {
    const { headers, body, signal, onClose } = options;
    return new Promise((resolve, reject) => {
      const call = request(
        {
          ...this.#target,
          method,
          path,
          ...('createConnection' in this.#target ? {} : { agent: false }),
          ...(headers === undefined ? {} : { headers, setHost: false }),
          ...(signal === undefined ? {} : { signal }),
        },
        resolve,
      );
      call.on('error', (error) => reject(this.#unavailable(error)));
      onClose?.(() => call.destroy());
      if (body === undefined || Buffer.isBuffer(body)) call.end(body);
      else pipeline(body, call).catch((error: unknown) => reject(this.#unavailable(error)));
    });
  }

  #connect(): Promise<Duplex> {
    const to = this.#target;
    // The caller's listener for errors comes later.
    if ('createConnection' in to) return Promise.resolve(to.createConnection().on('error', () => {}));
    return new Promise((resolve, reject) => {
      // A client that has finished sending may still receive output.
      const socket = createConnection({ ...socketAddressOf(to), allowHalfOpen: true });
      socket.once('connect', () => {
        socket.off('error', reject);
        resolve(socket);
      });
      socket.once('error', reject);
    });
  }

  #unavailable(error: unknown): DockerError {
    if (error instanceof DockerError) return error;
    return new DockerError(
      503,
      'createConnection' in this.#target
        ? `cannot reach the engine on ${this.#host}: ${errorMessage(error)}`
        : `the container engine at ${this.#host} does not answer (${errorMessage(error)}); is it running?`,
      { cause: error },
    );
  }
}

function rejectUpgrade(client: Duplex, { status, message }: DockerError): void {
  const body = `${JSON.stringify({ message })}\n`;
  const lines = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    'Content-Type: application/json',
    `Content-Length: ${Buffer.byteLength(body)}`,
    'Connection: close',
  ];
  client.end(`${lines.join('\r\n')}\r\n\r\n${body}`);
}

function withoutHops(rawHeaders: readonly string[], others: readonly string[] = []): string[] {
  const dropped = [...hopHeaders, ...others];
  const kept: string[] = [];
  for (let at = 0; at + 1 < rawHeaders.length; at += 2) {
    const [name = '', value = ''] = rawHeaders.slice(at, at + 2);
    if (!dropped.includes(name.toLowerCase())) kept.push(name, value);
  }
  return kept;
}

/** The original request line and headers, with another path and without the client's token. */
function requestHead(from: IncomingMessage, path: string): string {
  const lines = [`${from.method} ${path} HTTP/1.1`];
  for (let at = 0; at + 1 < from.rawHeaders.length; at += 2) {
    if (privateHeaders.includes(from.rawHeaders[at]?.toLowerCase() ?? '')) continue;
    lines.push(`${from.rawHeaders[at]}: ${from.rawHeaders[at + 1]}`);
  }
  return `${lines.join('\r\n')}\r\n\r\n`;
}

/** Pipes both directions. Each can half-close on its own; an error destroys both. */
function joinStreams(one: Duplex, other: Duplex): void {
  for (const [from, to] of [
    [one, other],
    [other, one],
  ] as const) {
    from.pipe(to);
    from.once('error', () => to.destroy());
    from.once('close', () => {
      if (!from.readableEnded) to.destroy();
    });
  }
}
