/** A router on loopback with a manual clock, and tasks that are servers of the test's own process. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import {
  createServer,
  type IncomingMessage,
  request,
  type RequestListener,
  type RequestOptions,
} from 'node:http';
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2';
import { type AddressInfo, connect, type Server, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import type { TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ManualClock } from '../fakes/manual-clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import type { RouterLimits } from '../../../src/ingress/http/limits.ts';
import { HttpRouter } from '../../../src/ingress/http/router.ts';
import { type AccessEntry, Traffic } from '../../../src/ingress/traffic/traffic.ts';
import type { NodeId, ServiceId, TaskId } from '../../../src/model/ids.ts';
import {
  type CertificateRecord,
  ROUTER_ID,
  type RouteRecord,
  type RouterRecord,
} from '../../../src/model/routes/records.ts';
import type { EndpointRecord } from '../../../src/model/session/messages.ts';
import type { RoutingState } from '../../../src/worker/types.ts';

export const HOST = 'shop.test';
const SERVICE = 'shop' as ServiceId;
const NODE = 'node' as NodeId;

export interface Setup {
  /** The ports of the tasks. */
  readonly tasks?: readonly number[];
  /** The ports of the tasks whose stop the service waits for. */
  readonly stopping?: readonly number[];
  readonly hasSuccessor?: true;
  readonly routes?: readonly Partial<RouteRecord>[];
  readonly certificates?: Readonly<Record<string, CertificateRecord>>;
  readonly httpPort?: number;
  readonly router?: Partial<RouterRecord>;
  /** Where the router listens. Default: 127.0.0.1. */
  readonly address?: string;
}

export function routingOf({
  tasks = [],
  stopping,
  hasSuccessor,
  routes = [{}],
  certificates = {},
  httpPort = 0,
  router,
}: Setup): RoutingState {
  const endpoints = tasks.map(
    (hostPort, slot): EndpointRecord => ({
      taskId: `task-${hostPort}` as TaskId,
      serviceId: SERVICE,
      slot,
      nodeId: NODE,
      nodeAddress: '127.0.0.1',
      networks: [],
      ports: [{ protocol: 'tcp', targetPort: 80, hostPort }],
    }),
  );
  const records = routes.map(
    (route): RouteRecord => ({ scheme: 'http', host: HOST, path: '/', targetPort: 80, ...route }),
  );
  const awaited = stopping && {
    stopping: stopping.map((port) => `task-${port}`),
    ...(hasSuccessor && { hasSuccessor }),
  };
  return {
    networks: new Map(),
    services: new Map(),
    endpoints: new Map(endpoints.map((endpoint) => [endpoint.taskId, endpoint])),
    router: new Map([[ROUTER_ID, { httpPort, httpsPort: 0, trustedProxies: [], ...router }]]),
    routedServices: new Map([
      [SERVICE, { id: SERVICE, name: 'shop', stack: '', routes: records, wakes: true, ...awaited }],
    ]),
    certificates: new Map(Object.entries(certificates)),
  };
}

/** Resolves once `condition` holds. The test's timeout bounds it. */
export async function until(t: TestContext, condition: () => boolean): Promise<void> {
  while (!condition()) await setImmediate(undefined, { signal: t.signal });
}

/** Listens on loopback until the test ends, and returns the port. */
export async function listen(t: TestContext, server: Server, port = 0): Promise<number> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket) => sockets.add(socket.on('error', () => {})));
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

export function startTask(t: TestContext, handler: RequestListener, port = 0): Promise<number> {
  return listen(t, createServer({ maxHeaderSize: 128 * 1_024 }, handler), port);
}

/** A port that refuses connections: that of a connected socket, which nothing else is given until `release`. */
export async function refusingPort(t: TestContext): Promise<{ port: number; release(): void }> {
  const peer = await startTask(t, () => {});
  const socket = connect({ port: peer, host: '127.0.0.1', localAddress: '127.0.0.1' }).on('error', () => {});
  await once(socket, 'connect');
  return { port: socket.localPort as number, release: () => void socket.resetAndDestroy() };
}

export interface Reply {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly body: string;
}

export class Rig {
  readonly clock = new ManualClock(1_000);
  /** The requests of routes with `accessLog`. */
  readonly logged: AccessEntry[] = [];
  readonly traffic = new Traffic({
    clock: this.clock,
    accessLog: { write: (entry) => void this.logged.push(entry) },
  });
  readonly router: HttpRouter;
  readonly warnings: string[] = [];
  port = 0;
  tlsPort = 0;
  readonly #t: TestContext;
  #setup: Setup = {};

  static async start(t: TestContext, setup: Setup, limits: Partial<RouterLimits> = {}): Promise<Rig> {
    const rig = new Rig(t, limits, setup.address);
    rig.update(setup);
    await until(t, () => rig.router.status().every(({ state }) => state !== 'starting'));
    [rig.port = 0, rig.tlsPort = 0] = rig.router.status().map(({ port }) => port);
    return rig;
  }

  private constructor(t: TestContext, limits: Partial<RouterLimits>, address = '127.0.0.1') {
    this.#t = t;
    const faults: unknown[] = [];
    const logger = {
      ...silentLogger,
      warn: (message: string) => void this.warnings.push(message),
      error: (_: string, fields?: unknown) => void faults.push(fields),
    };
    const options = { nodeId: NODE, overlay: false, address, limits };
    this.router = new HttpRouter(options, { clock: this.clock, logger, traffic: this.traffic });
    t.after(() => {
      this.router.close();
      assert.deepEqual(faults, []);
      assert.equal(this.inFlight, 0);
    });
  }

  get inFlight(): number {
    return this.traffic.routes().reduce((sum, route) => sum + route.inFlight, 0);
  }

  get held(): number {
    return this.traffic.routes().reduce((sum, route) => sum + route.waiting, 0);
  }

  update(change: Setup): void {
    this.#setup = { ...this.#setup, ...change };
    this.router.update(routingOf(this.#setup));
  }

  /** An HTTP/1.1 request that the caller ends. */
  open(options: RequestOptions = {}): ReturnType<typeof request> {
    const headers = { host: HOST, ...options.headers };
    return request({ host: '127.0.0.1', port: this.port, agent: false, ...options, headers }).on(
      'error',
      () => {},
    );
  }

  fetch(options: RequestOptions = {}, body?: string | Buffer): Promise<Reply> {
    return replyTo(this.open(options).end(body));
  }

  /** A connection that has sent `bytes`, and what it has received so far. */
  raw(bytes: string, port = this.port): { socket: Socket; received(): string; closed: Promise<string> } {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    this.#t.after(() => socket.destroy());
    let received = '';
    socket.on('data', (chunk: Buffer) => (received += chunk.toString('latin1'))).write(bytes, 'latin1');
    const closed = new Promise<string>((resolve) => socket.on('close', () => resolve(received)));
    return { socket, received: () => received, closed };
  }

  /** HTTP/2 with prior knowledge. */
  session(localAddress = '127.0.0.1'): ClientHttp2Session {
    const createConnection = (): Socket => connect({ port: this.port, host: '127.0.0.1', localAddress });
    const session = connectHttp2(`http://${HOST}`, {
      createConnection,
      maxSendHeaderBlockLength: 1 << 20,
    }).on('error', () => {});
    this.#t.after(() => session.destroy());
    return session;
  }

  /** Lets time pass in steps of `stepMs` until `work` settles. */
  async advanceUntil<T>(work: Promise<T>, stepMs: number): Promise<T> {
    let isSettled = false;
    const settle = (): void => void (isSettled = true);
    work.then(settle, settle);
    await until(this.#t, () => {
      if (!isSettled) this.clock.advance(stepMs);
      return isSettled;
    });
    return await work;
  }
}

export async function replyTo(sent: ReturnType<typeof request>): Promise<Reply> {
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return { status: response.statusCode ?? 0, headers: response.headers, body: await text(response) };
}
