/**
 * A container engine in memory behind the engine's HTTP API, with faults on demand: it hangs, refuses, is slow or full,
 * loses containers, dies and comes back.
 *
 * Containers run until they are stopped; their command plays no part.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { type AddressInfo, Server as NetServer } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';

interface FakeContainer {
  readonly id: string;
  name: string;
  readonly labels: Readonly<Record<string, string>>;
  status: 'created' | 'running' | 'exited';
  exitCode: number;
  finishedAt: string;
}

/** What a request is answered with instead of what it asks for. */
export interface EngineFault {
  /** Requests it is for, as `POST /containers/create`. */
  readonly on: RegExp;
  readonly status: number;
  readonly message: string;
  /** How many of them; absent: all. */
  times?: number;
}

/** A pull that a test lets go on. */
export interface SlowPull {
  /** Writes one line of progress. */
  tell(line: object): void;
  finish(): void;
  /** The client has disconnected. */
  isLeft: boolean;
}

export class FakeEngine {
  /** Images whose pulls go on only as the test says, and the newest pull of each. */
  readonly slowImages = new Set<string>();
  readonly slowPulls = new Map<string, SlowPull>();
  readonly containers = new Map<string, FakeContainer>();
  readonly images = new Set<string>();
  /** Volume plugins: plain sockets, and those that the engine manages, with whether they are enabled. */
  readonly socketPlugins: string[] = [];
  readonly managedPlugins = new Map<string, boolean>();
  readonly faults: EngineFault[] = [];
  /** Every request is held back this long. */
  delayMs = 0;
  /** Requests in flight now, and the maximum so far; event streams are not counted. */
  active = 0;
  activeMax = 0;
  /** The requests so far, as `POST /containers/create`. */
  readonly requests: string[] = [];
  pulls = 0;
  volumeLists = 0;
  #hanging: { promise: Promise<void>; resolve: () => void } | null = null;
  #server: Server | null = null;
  #port = 0;
  readonly #volumes = new Set<string>();
  #made = 0;
  readonly #listeners = new Set<ServerResponse>();

  get host(): string {
    return `tcp://127.0.0.1:${this.#port}`;
  }

  /** Starts it, or starts it again at the same address. */
  async start(): Promise<void> {
    const server = createServer((request, response) => void this.#serve(request, response));
    await new Promise<void>((resolve) => server.listen(this.#port, '127.0.0.1', resolve));
    this.#server = server;
    this.#port = (server.address() as AddressInfo).port;
  }

  /** Begins a graceful shutdown: accepts no new connection, and serves the open ones until `kill`. */
  beginToEnd(): void {
    // The HTTP server's own `close` would end idle connections, too.
    NetServer.prototype.close.call(this.#server);
  }

  /** Ends it at once. Its containers end with it unless they live on (`--live-restore`). */
  async kill(options: { readonly containersLive: boolean } = { containersLive: false }): Promise<void> {
    const server = this.#server;
    this.#server = null;
    this.unhang();
    if (server === null) return;
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
    this.#listeners.clear();
    if (options.containersLive) return;
    for (const container of this.containers.values()) if (container.status === 'running') end(container, 0);
  }

  /** Accepts requests and answers none until `unhang`. */
  hang(): void {
    this.#hanging = Promise.withResolvers<void>();
  }

  unhang(): void {
    this.#hanging?.resolve();
    this.#hanging = null;
  }

  /** The container of a task ends by itself, or is killed by somebody. */
  exit(taskId: string, exitCode: number): void {
    const container = this.of(taskId);
    if (container === undefined) throw new Error(`no container of task ${taskId}`);
    end(container, exitCode);
    this.#tell('die', container);
  }

  /** Somebody removes the container of a task. */
  lose(taskId: string): void {
    const container = this.of(taskId);
    if (container === undefined) throw new Error(`no container of task ${taskId}`);
    this.#remove(container);
  }

  of(taskId: string): FakeContainer | undefined {
    return [...this.containers.values()].find(({ labels }) => labels['swarmd.task'] === taskId);
  }

  running(): string[] {
    return [...this.containers.values()].flatMap(({ status, labels }) =>
      status === 'running' ? [labels['swarmd.task'] ?? ''] : [],
    );
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url ?? '', 'http://engine');
    const what = `${request.method} ${url.pathname}`;
    this.requests.push(what);
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk as Buffer);
    if (what === 'GET /events') {
      if (this.#hanging !== null) await this.#hanging.promise;
      response.writeHead(200, { 'Content-Type': 'application/json' }).flushHeaders();
      this.#listeners.add(response);
      response.on('close', () => this.#listeners.delete(response));
      return;
    }
    const image = url.searchParams.get('fromImage') ?? '';
    if (what === 'POST /images/create' && this.slowImages.has(image)) {
      this.#pullSlowly(image, response);
      return;
    }
    this.active += 1;
    this.activeMax = Math.max(this.activeMax, this.active);
    try {
      if (this.#hanging !== null) await this.#hanging.promise;
      if (this.delayMs > 0) await delay(this.delayMs);
      const fault = this.faults.find(({ on, times }) => on.test(what) && times !== 0);
      if (fault?.times !== undefined) fault.times -= 1;
      const [status, body] =
        fault === undefined
          ? this.#answer(what, url.searchParams, Buffer.concat(chunks))
          : [fault.status, { message: fault.message }];
      response.writeHead(status, { 'Content-Type': 'application/json' });
      response.end(status === 204 || status === 304 ? undefined : JSON.stringify(body));
    } finally {
      this.active -= 1;
    }
  }

  #pullSlowly(image: string, response: ServerResponse): void {
    this.pulls += 1;
    // As engines do: the answer begins with the first progress.
    response.writeHead(200, { 'Content-Type': 'application/json' });
    const pull: SlowPull = {
      isLeft: false,
      tell: (line) => void response.write(`${JSON.stringify(line)}\n`),
      finish: () => {
        this.images.add(image);
        response.end();
      },
    };
    response.on('close', () => (pull.isLeft = !response.writableEnded));
    this.slowPulls.set(image, pull);
  }

  #answer(what: string, query: URLSearchParams, body: Buffer): [number, unknown] {
    const [, action = ''] = /^\S+ \/containers\/[^/]+\/?(.*)$/.exec(what) ?? [];
    switch (true) {
      case what === 'GET /_ping':
        return [200, 'OK'];
      case what === 'GET /info':
        return [
          200,
          {
            ServerVersion: '28.0.0',
            OSType: 'linux',
            Architecture: 'x86_64',
            NCPU: 8,
            MemTotal: 1e10,
            Plugins: { Volume: ['local', ...this.socketPlugins] },
          },
        ];
      case what === 'GET /plugins': {
        const Config = { Interface: { Types: ['docker.volumedriver/1.0'] } };
        return [200, [...this.managedPlugins].map(([Name, Enabled]) => ({ Name, Enabled, Config }))];
      }
      case what === 'GET /networks':
        return [200, []];
      case what === 'GET /volumes':
        this.volumeLists += 1;
        return [200, { Volumes: [...this.#volumes].map((Name) => ({ Name, Driver: 'local' })) }];
      case what.startsWith('GET /volumes/'): {
        const Name = what.slice('GET /volumes/'.length);
        return this.#volumes.has(Name)
          ? [200, { Name, Driver: 'local' }]
          : [404, { message: 'no such volume' }];
      }
      case what === 'GET /containers/json':
        return [200, this.#list(query)];
      case what === 'POST /containers/create':
        return this.#create(query.get('name') ?? '', JSON.parse(body.toString('utf8')) as CreateBody);
      case what === 'POST /images/create':
        this.pulls += 1;
        this.images.add(query.get('fromImage') ?? '');
        return [200, { status: 'done' }];
      case what.startsWith('GET /images/'): {
        const name = decodeURIComponent(what.slice('GET /images/'.length, -'/json'.length));
        return this.images.has(name) ? [200, { Id: name }] : [404, { message: `No such image: ${name}` }];
      }
      default:
        return this.#change(what, action, query);
    }
  }

  #change(what: string, action: string, query: URLSearchParams): [number, unknown] {
    const id = decodeURIComponent(/^\S+ \/containers\/([^/]+)/.exec(what)?.[1] ?? '');
    const container = this.containers.get(id);
    if (container === undefined) return [404, { message: `No such container: ${id}` }];
    if (what.startsWith('DELETE ')) {
      this.#remove(container);
      return [204, null];
    }
    switch (action) {
      case 'json':
        return [200, inspected(container)];
      case 'start':
        if (container.status === 'running') return [304, null];
        container.status = 'running';
        this.#tell('start', container);
        return [204, null];
      case 'stop':
        if (container.status !== 'running') return [304, null];
        end(container, 143);
        this.#tell('die', container);
        return [204, null];
      case 'rename':
        container.name = query.get('name') ?? '';
        return [204, null];
      default:
        return [200, {}];
    }
  }

  #create(name: string, { Labels, HostConfig }: CreateBody): [number, unknown] {
    const taken = [...this.containers.values()].some((container) => container.name === name);
    if (taken) return [409, { message: `The container name "/${name}" is already in use` }];
    for (const { Type, Source } of HostConfig?.Mounts ?? [])
      if (Type === 'volume' && Source) this.#volumes.add(Source);
    const id = `c${String(++this.#made).padStart(63, '0')}`;
    const container = { id, name, labels: Labels, exitCode: 0, finishedAt: '0001-01-01T00:00:00Z' };
    this.containers.set(id, { ...container, status: 'created' });
    return [201, { Id: id, Warnings: [] }];
  }

  #list(query: URLSearchParams): unknown[] {
    const { label = [] } = JSON.parse(query.get('filters') ?? '{}') as { label?: string[] };
    const matches = ({ labels }: FakeContainer): boolean =>
      label.every((text) => {
        const [key = '', value] = text.split(/=(.*)/s);
        return Object.hasOwn(labels, key) && (value === undefined || labels[key] === value);
      });
    return [...this.containers.values()]
      .filter(matches)
      .map(({ id, name, labels }) => ({ Id: id, Names: [`/${name}`], Labels: labels }));
  }

  #remove(container: FakeContainer): void {
    this.containers.delete(container.id);
    this.#tell('destroy', container);
  }

  #tell(action: string, { id, labels }: FakeContainer): void {
    const event = { Type: 'container', Action: action, Actor: { ID: id, Attributes: labels } };
    for (const listener of this.#listeners) listener.write(`${JSON.stringify(event)}\n`);
  }
}

interface CreateBody {
  readonly HostConfig?: { readonly Mounts?: readonly { readonly Type: string; readonly Source?: string }[] };
  readonly Labels: Record<string, string>;
}

function end(container: FakeContainer, exitCode: number): void {
  container.status = 'exited';
  container.exitCode = exitCode;
  container.finishedAt = new Date().toISOString();
}

function inspected({ id, status, exitCode, finishedAt, labels }: FakeContainer): unknown {
  const running = status === 'running';
  return {
    Id: id,
    State: {
      Status: status,
      Running: running,
      Paused: false,
      Restarting: false,
      Pid: running ? 4_242 : 0,
      ExitCode: exitCode,
      FinishedAt: finishedAt,
      Error: '',
      OOMKilled: false,
    },
    Config: { Tty: false, StopTimeout: 1, Labels: labels },
    HostConfig: { LogConfig: { Type: 'json-file', Config: {} } },
    NetworkSettings: { Ports: {} },
  };
}
