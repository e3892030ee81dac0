/**
 * The connection to one container engine: calls with timeouts, its event stream and its availability.
 *
 * `facts` is null while the engine is unreachable. The event stream is reopened until `close`.
 */
import type Dockerode from 'dockerode';
import { abortable, onAbort, timeLimit } from '../../../base/abort.ts';
import { type Clock, sleep } from '../../../base/clock.ts';
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { NodeDescription } from '../../../model/objects.ts';
import { engineError, engineOutage } from './errors.ts';
import { engineClient } from './dockerode.ts';

/** Timeout of an ordinary call. */
export const ENGINE_CALL_MS = 15_000;
/** Timeout for creating, starting and removing containers, which is slow under load. */
export const ENGINE_SLOW_CALL_MS = 90_000;
/** An engine that exits closes its event stream; pings only detect one that hangs. */
export const ENGINE_PING_INTERVAL_MS = 10_000;
/** The same as for any call: a slow engine must not count as down. */
export const ENGINE_PING_TIMEOUT_MS = ENGINE_CALL_MS;
/** How often the engine's info is read again: no event announces a plugin that is a plain socket. */
const PINGS_PER_INFO = 3;
export const ENGINE_RECONNECT_MS = 500;
/** After this many attempts, reconnect less often: the host may have no engine. */
const RECONNECTS_SOON = 20;
const ENGINE_RECONNECT_LATER_MS = 2_000;
/** Containers that exited up to this long before an engine outage count as stopped by the engine's shutdown. */
export const ENGINE_SHUTDOWN_MS = 2_000;
export const ENGINE_EVENT_BYTES_MAX = 1024 * 1024;

/** The fields of a container event that the worker uses. */
export interface EngineEvent {
  readonly action: string;
  readonly labels: Readonly<Record<string, string>>;
}

export interface DockerEngineDependencies {
  readonly clock: Clock;
  readonly log: Logger;
  /** Only events of containers with these labels (`name=value` or `name`). */
  readonly labels: readonly string[];
  onEvent(event: EngineEvent): void;
  /** The event stream was opened or reopened; earlier events may have been missed. */
  onConnected(): void;
  /** The event stream ended, or could not be opened. */
  onDisconnected?(): void;
}

/** Converts `unix:///path`, `tcp://host:port` or `http://host:port` to dockerode's options. */
export function engineAddress(host: string): Dockerode.DockerOptions {
  // Set every option, or the client would take it from DOCKER_HOST and related environment variables.
  const closed = {
    protocol: 'http',
    host: undefined,
    port: undefined,
    ca: undefined,
    cert: undefined,
    key: undefined,
  };
  if (host.startsWith('unix://')) {
    return { ...closed, socketPath: host.slice('unix://'.length) } as Dockerode.DockerOptions;
  }
  const match = /^(?:tcp|http):\/\/(\[[^\]]+\]|[^:/]+):(\d+)\/?$/.exec(host);
  if (match === null) {
    throw invalidArgument(`engine address ${host} is neither unix:///path/to.sock nor tcp://host:port`);
  }
  const [, name = '', port = ''] = match;
  const address = { ...closed, host: name.replace(/^\[|\]$/g, ''), port: Number(port) };
  return address as Dockerode.DockerOptions;
}

export class DockerEngine {
  readonly host: string;
  readonly reads: Dockerode;
  /** For every request that changes something; see {@link engineClient}. */
  readonly changes: Dockerode;
  readonly #dependencies: DockerEngineDependencies;
  readonly #abort = new AbortController();
  #facts: Partial<NodeDescription> | null = null;
  #remapsUsers = false;
  #usesSelinux = false;
  #defaultRuntime: string | undefined;
  #directories: readonly string[] = [];
  /** Wall-clock start of the current outage; null while the engine is up, and before it was first reached. */
  #downSinceMs: number | null = null;
  #failures = 0;
  #outage: { readonly fromMs: number; readonly toMs: number } | null = null;
  #running: Promise<void> | null = null;
  #firstTry: Promise<void>;
  #tried = (): void => {};

  constructor(host: string, dependencies: DockerEngineDependencies) {
    this.host = host;
    this.reads = engineClient(engineAddress(host), 'reads');
    this.changes = engineClient(engineAddress(host), 'changes');
    this.#dependencies = dependencies;
    this.#firstTry = new Promise((resolve) => (this.#tried = resolve));
  }

  /** The engine's part of the node description; null while it is down. Waits for the first attempt to connect. */
  async facts(signal: AbortSignal): Promise<Partial<NodeDescription> | null> {
    this.start();
    await abortable(signal, () => this.#firstTry).catch(() => {});
    return this.#facts;
  }

  /** Whether the engine remaps user ids, so that host files cannot be given to a container's users. */
  get remapsUsers(): boolean {
    return this.#remapsUsers;
  }

  get defaultRuntime(): string | undefined {
    return this.#defaultRuntime;
  }

  get usesSelinux(): boolean {
    return this.#usesSelinux;
  }

  /** Where it last kept its images and containers. Empty for an engine on another machine. */
  get directories(): readonly string[] {
    return this.#directories;
  }

  /** Like {@link facts}, without waiting. */
  get factsNow(): Partial<NodeDescription> | null {
    return this.#facts;
  }

  /** Whether the last attempt to connect to the engine failed. */
  get isDown(): boolean {
    return this.#failures > 0;
  }

  /**
   * Whether the wall-clock time `atMs` is in the current or last outage. A container that exited then was stopped by
   * it.
   */
  wasDownAt(atMs: number): boolean {
    // The engine may answer calls before its event stream has been reopened.
    if (this.#downSinceMs !== null && atMs >= this.#downSinceMs - ENGINE_SHUTDOWN_MS) return true;
    return this.#outage !== null && atMs >= this.#outage.fromMs && atMs <= this.#outage.toMs;
  }

  /** Starts to monitor the engine. Idempotent. */
  start(): void {
    this.#running ??= this.#run(this.#abort.signal);
  }

  async close(): Promise<void> {
    this.#abort.abort(new SwarmdError('CANCELLED', 'the runtime is closing'));
    this.#tried();
    await this.#running;
  }

  /**
   * Runs an engine call with a timeout. `work` gets a signal that aborts with the caller's or after `limitMs`. `what`
   * describes the call in error messages.
   */
  async call<T>(
    what: string,
    signal: AbortSignal,
    work: (signal: AbortSignal) => Promise<T>,
    limitMs = ENGINE_CALL_MS,
  ): Promise<T> {
    signal.throwIfAborted();
    const late = (): Error => engineOutage(this.host, `${what}: no answer in ${limitMs} ms`);
    using limit = timeLimit(this.#dependencies.clock, limitMs, late, signal);
    try {
      return await abortable(limit.signal, work);
    } catch (error) {
      throw engineError(error, this.host, what);
    }
  }

  /** POSTs `body` as JSON and parses the response. For options that the client library does not expose. */
  post<T>(
    what: string,
    signal: AbortSignal,
    request: { readonly path: string; readonly query: object; readonly body: object },
    limitMs = ENGINE_CALL_MS,
  ): Promise<T> {
    const { path, query, body } = request;
    const work = (abortSignal: AbortSignal): Promise<T> =>
      this.#dial({ path: `${path}?`, method: 'POST', abortSignal, options: { _query: query, _body: body } });
    return this.call(what, signal, work, limitMs);
  }

  /** Opens a streaming response, which ends when `signal` aborts. With `hijack`, returns the raw duplex connection. */
  async stream(
    what: string,
    signal: AbortSignal,
    request: {
      readonly method: 'GET' | 'POST';
      readonly path: string;
      readonly query: Record<string, unknown>;
      readonly body?: object;
      readonly hijack?: boolean;
      readonly registryAuth?: string | undefined;
      /** Timeout until the response starts. */
      readonly limitMs?: number;
    },
  ): Promise<NodeJS.ReadableStream> {
    const { method, path, query, body = {}, hijack = false, registryAuth, limitMs } = request;
    const open = (): Promise<NodeJS.ReadableStream> =>
      this.#dial<NodeJS.ReadableStream>({
        path: `${path}?`,
        method,
        isStream: true,
        abortSignal: signal,
        hijack,
        openStdin: hijack,
        ...(registryAuth === undefined ? {} : { authconfig: { key: withPadding(registryAuth) } }),
        options: { _query: query, _body: body },
      });
    return this.call(what, signal, open, limitMs);
  }

  /** Calls an API path with a JSON body, and returns the JSON response. */
  json<T>(method: 'GET' | 'POST', path: string, signal: AbortSignal, body: object = {}): Promise<T> {
    // The library drops the last character of a query string that it did not build itself.
    const [base = '', query] = path.split('?');
    const options = { _query: Object.fromEntries(new URLSearchParams(query)), _body: body };
    return this.call(`${method} ${base}`, signal, (abortSignal) =>
      this.#dial<T>({ path: `${base}?`, method, abortSignal, allowEmpty: true, options }),
    );
  }

  /** PUTs a stream, and resolves when the engine has consumed it. There is no timeout. */
  upload(
    path: string,
    query: Record<string, unknown>,
    file: NodeJS.ReadableStream,
    abortSignal: AbortSignal,
  ): Promise<unknown> {
    return this.#dial({ path: `${path}?`, method: 'PUT', abortSignal, file, options: { _query: query } });
  }

  #dial<T>(options: { readonly method: string; readonly [name: string]: unknown }): Promise<T> {
    const modem = (options.method === 'GET' ? this.reads : this.changes).modem as {
      dial(options: object, callback: (error: unknown, response: T) => void): void;
    };
    const statusCodes = { 200: true, 201: true, 204: true };
    return new Promise((resolve, reject) => {
      modem.dial({ statusCodes, ...options }, (error, response) => {
        if (error !== null && error !== undefined) reject(error as Error);
        else resolve(response);
      });
    });
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#dependencies;
    while (!signal.aborted) {
      try {
        await this.#follow(signal, () => {
          if (this.isDown) log.info('engine is reachable again', { engine: this.host });
          this.#failures = 0;
        });
      } catch (error) {
        if (!signal.aborted && !this.isDown) {
          log.warn('engine is unreachable', { engine: this.host, error: (error as Error).message });
        }
        this.#failures += 1;
      }
      if (this.#facts !== null) this.#downSinceMs = clock.nowMs();
      this.#facts = null;
      this.#dependencies.onDisconnected?.();
      this.#tried();
      const waitMs = this.#failures > RECONNECTS_SOON ? ENGINE_RECONNECT_LATER_MS : ENGINE_RECONNECT_MS;
      await sleep(clock, waitMs, signal).catch(() => {});
    }
  }

  /** Fetches the engine's info, then follows its events until the stream breaks or a ping times out. */
  async #follow(signal: AbortSignal, connected: () => void): Promise<void> {
    const filters = JSON.stringify({ type: ['container'], label: [...this.#dependencies.labels] });
    const inner = new AbortController();
    using _listener = onAbort(signal, () => inner.abort(signal.reason));
    const info = await this.#info(inner.signal);
    const stream = await this.stream('events', inner.signal, {
      method: 'GET',
      path: '/events',
      query: { filters },
    });
    this.#facts = engineFacts(info);
    if (/^unix:|\/\/(localhost:|127\.|\[::1\])/.test(this.host)) this.#directories = engineDirectories(info);
    const { SecurityOptions: options } = info as { SecurityOptions?: readonly string[] | null };
    this.#remapsUsers = (options ?? []).some((option) => /name=(userns|rootless)/.test(option));
    this.#usesSelinux = (options ?? []).includes('name=selinux');
    this.#defaultRuntime = (info as { DefaultRuntime?: string }).DefaultRuntime;
    this.#tried();
    if (this.#downSinceMs !== null) {
      const toMs = this.#dependencies.clock.nowMs();
      this.#outage = { fromMs: this.#downSinceMs - ENGINE_SHUTDOWN_MS, toMs };
      this.#downSinceMs = null;
    }
    connected();
    this.#dependencies.onConnected();
    const pings = this.#ping(inner);
    try {
      await this.#read(stream);
    } finally {
      inner.abort(engineOutage(this.host, 'the event stream ended'));
      await pings;
    }
  }

  /** Adds the volume plugins of `docker plugin install`, which the engine leaves out of its info. */
  async #info(signal: AbortSignal): Promise<Readonly<Record<string, unknown>>> {
    const info = (await this.call('info', signal, (s) => this.#plain('info', s))) as {
      readonly Plugins?: Readonly<Record<string, readonly string[] | null>>;
    };
    if (info.Plugins === undefined) return info;
    const managed = await this.json<readonly Dockerode.PluginInfo[] | null>('GET', '/plugins', signal).catch(
      // A socket proxy may refuse this route.
      (error: SwarmdError) => (error.details['waits'] === true ? Promise.reject(error) : null),
    );
    const names = (managed ?? [])
      .filter(({ Enabled, Config }) => Enabled && String(Config.Interface.Types).includes('volumedriver'))
      .map(({ Name }) => Name);
    const Volume = [...new Set([...(info.Plugins['Volume'] ?? []), ...names])].sort();
    return { ...info, Plugins: { ...info.Plugins, Volume } };
  }

  /** The typings of these two methods lack the options argument, which carries the abort signal. */
  #plain(method: 'info' | 'ping', abortSignal: AbortSignal): Promise<unknown> {
    const docker = this.reads as unknown as Record<typeof method, (options: object) => Promise<unknown>>;
    return docker[method]({ abortSignal });
  }

  async #read(stream: NodeJS.ReadableStream): Promise<void> {
    let pending = '';
    for await (const chunk of stream) {
      pending += String(chunk);
      const lines = pending.split('\n');
      pending = lines.pop() ?? '';
      if (pending.length > ENGINE_EVENT_BYTES_MAX) {
        throw new SwarmdError('RUNTIME', `the engine at ${this.host} sent an event without an end`);
      }
      for (const line of lines) {
        const event = parseEvent(line);
        if (event !== null) this.#dependencies.onEvent(event);
      }
    }
  }

  /** A hung engine keeps its connections open, so only a ping detects it. */
  async #ping(inner: AbortController): Promise<void> {
    const { clock } = this.#dependencies;
    for (let count = 1; !inner.signal.aborted; count += 1) {
      await sleep(clock, ENGINE_PING_INTERVAL_MS, inner.signal).catch(() => {});
      if (inner.signal.aborted) return;
      try {
        await this.call('ping', inner.signal, (s) => this.#plain('ping', s), ENGINE_PING_TIMEOUT_MS);
        const info = count % PINGS_PER_INFO === 0 ? await this.#info(inner.signal).catch(() => null) : null;
        if (info !== null) this.#facts = engineFacts(info);
      } catch (error) {
        inner.abort(error);
      }
    }
  }
}

/** Engines ignore credentials whose base64 lacks padding. */
function withPadding(base64: string): string {
  return base64.padEnd(Math.ceil(base64.length / 4) * 4, '=');
}

/** Parses one line of the event stream; null if it is not a container event. */
export function parseEvent(line: string): EngineEvent | null {
  if (line.trim() === '') return null;
  try {
    const value = JSON.parse(line) as { Action?: unknown; Actor?: { Attributes?: Record<string, string> } };
    const labels = value.Actor?.Attributes;
    return typeof value.Action === 'string' && labels !== undefined ? { action: value.Action, labels } : null;
  } catch {
    return null;
  }
}

/** Extracts the fields of a node description from `docker info`. */
export function engineFacts(info: Readonly<Record<string, unknown>>): Partial<NodeDescription> {
  const labels: Record<string, string> = {};
  for (const label of (info['Labels'] as string[] | null) ?? []) {
    const equals = label.indexOf('=');
    labels[equals < 0 ? label : label.slice(0, equals)] = equals < 0 ? '' : label.slice(equals + 1);
  }
  const plugins = Object.entries(
    (info['Plugins'] as Record<string, string[] | null> | undefined) ?? {},
  ).flatMap(([type, names]) => (names ?? []).map((name) => ({ type, name })));
  return {
    platform: { os: textOf(info['OSType']), architecture: textOf(info['Architecture']) },
    resources: {
      nanoCpus: Number(info['NCPU'] ?? 0) * 1e9,
      memoryBytes: Number(info['MemTotal'] ?? 0),
      ...genericResources(info['GenericResources']),
    },
    runtimes: ['docker'],
    engineVersion: textOf(info['ServerVersion']),
    engineRuntimes: Object.keys(info['Runtimes'] ?? {}).sort(),
    engineLabels: labels,
    plugins,
  };
}

/** With containerd's image store, the layers are outside the engine's root, at a path that it does not report. */
export function engineDirectories(info: Readonly<Record<string, unknown>>): string[] {
  const usesContainerd = String(info['DriverStatus']).includes('io.containerd.snapshotter');
  return [textOf(info['DockerRootDir']), ...(usesContainerd ? ['/var/lib/containerd'] : [])];
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : '';
}

type Resources = NodeDescription['resources'];

function genericResources(value: unknown): Pick<Resources, 'generic' | 'genericNames'> {
  const counts: Record<string, number> = {};
  const names: Record<string, string[]> = {};
  if (!Array.isArray(value)) return { generic: counts };
  for (const item of value as {
    DiscreteResourceSpec?: { Kind: string; Value: number };
    NamedResourceSpec?: { Kind: string; Value: string };
  }[]) {
    if (item.DiscreteResourceSpec !== undefined) {
      counts[item.DiscreteResourceSpec.Kind] = item.DiscreteResourceSpec.Value;
    } else if (item.NamedResourceSpec !== undefined) {
      const { Kind, Value } = item.NamedResourceSpec;
      counts[Kind] = (counts[Kind] ?? 0) + 1;
      (names[Kind] ??= []).push(Value);
    }
  }
  return Object.keys(names).length === 0 ? { generic: counts } : { generic: counts, genericNames: names };
}
