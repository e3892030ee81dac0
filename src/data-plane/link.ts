/**
 * The daemon's connection to one data-plane process: requests, and the health check that kills a process that hangs.
 *
 * Invariant: every pending request rejects once the connection is closed.
 */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Clock, Timer } from '../base/clock.ts';
import { SwarmdError, systemErrorCode } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { ServiceId } from '../model/ids.ts';
import { withSocketPath } from './files.ts';
import { readLines, sendLine } from './json-lines.ts';
import {
  type DaemonMessage,
  type Hello,
  type PlaneCommand,
  type PlaneMessage,
  type PlaneStatus,
  type PlaneUpdate,
  PROTOCOL_VERSION,
  type TrafficQuery,
  type TrafficReport,
} from './protocol.ts';
import { splitDiff } from './routing-diff.ts';

/** Time between two health checks of the data-plane process, milliseconds. */
export const HEALTH_INTERVAL_MS = 1_000;
/** Consecutive intervals without a response after which the process is killed. A pause of the daemon counts as one. */
export const SILENT_INTERVALS_MAX = 10;
/** Keeps lines short, and with them the memory that the process needs to read a complete state. */
const CHANGES_PER_MESSAGE = 200;

/** The process runs, but cannot serve its settings. */
export class SettingsError extends SwarmdError {}

export interface LinkDependencies {
  readonly clock: Clock;
  readonly log: Logger;
  onStatus(status: PlaneStatus): void;
  onWanted?: ((services: readonly ServiceId[]) => void) | undefined;
}

export class PlaneLink {
  /** Resolves when the connection is closed. */
  readonly closed: Promise<void>;
  readonly #socket: Socket;
  readonly #deps: LinkDependencies;
  /** Requests that wait for a message of that kind. */
  readonly #pending = new Map<PlaneMessage['kind'], PromiseWithResolvers<PlaneMessage>>();
  #failure = new SwarmdError('UNAVAILABLE', 'the data-plane process exited');
  #hello: Hello | null = null;
  #silentIntervals = 0;
  #counted: Promise<unknown> = Promise.resolve();
  #timer: Timer;

  /** Null if nothing listens on the socket `name`. Rejects if a process does, but sends no greeting. */
  static async open(dataDir: string, name: string, deps: LinkDependencies): Promise<PlaneLink | null> {
    let socket: Socket;
    try {
      socket = await withSocketPath(dataDir, name, async (path) => {
        const connecting = connect(path);
        await once(connecting, 'connect');
        return connecting;
      });
    } catch (error) {
      if (['ENOENT', 'ECONNREFUSED', 'ENOTSOCK'].includes(systemErrorCode(error) ?? '')) return null;
      throw error;
    }
    const link = new PlaneLink(socket, deps);
    await link.#expect('hello');
    return link;
  }

  private constructor(socket: Socket, deps: LinkDependencies) {
    this.#socket = socket;
    this.#deps = deps;
    this.#timer = deps.clock.setTimer(HEALTH_INTERVAL_MS, () => this.#checkHealth());
    readLines(socket, (message) => this.#receive(message as PlaneMessage));
    this.closed = new Promise((resolve) => {
      socket.once('close', () => {
        this.#timer.cancel();
        for (const { reject } of this.#pending.values()) reject(this.#failure);
        resolve();
      });
    });
  }

  get hello(): Hello {
    return this.#hello as Hello;
  }

  get isClosed(): boolean {
    return this.#socket.destroyed;
  }

  /** Why the connection is closed. */
  get failure(): SwarmdError {
    return this.#failure;
  }

  /** Whether the process understands the messages that depend on the version. */
  get isCompatible(): boolean {
    return this.#hello?.protocol === PROTOCOL_VERSION;
  }

  send(message: DaemonMessage): void {
    sendLine(this.#socket, message);
  }

  /** Resolves once the process serves the update. Calls must not overlap. */
  async update({ routing, ...others }: PlaneUpdate): Promise<void> {
    const parts = routing === undefined ? [] : splitDiff(routing, CHANGES_PER_MESSAGE);
    const last = parts.pop();
    for (const part of parts) this.send({ kind: 'records', routing: part });
    this.send({ kind: 'update', ...others, ...(last === undefined ? {} : { routing: last }) });
    await this.#expect('applied');
  }

  /** Reads the router's counters. Calls may overlap. */
  count(query: TrafficQuery): Promise<TrafficReport> {
    const counted = this.#counted.then(async () => {
      this.send({ kind: 'count', query });
      return (await this.#expect('traffic')).report;
    });
    this.#counted = counted.catch(() => {});
    return counted;
  }

  /** Makes the process start its successor; resolves with the successor's process id. */
  async spawn(command: PlaneCommand): Promise<number> {
    this.send({ kind: 'spawn', command });
    const { pid, error } = await this.#expect('spawned');
    if (pid === null) throw new SwarmdError('UNAVAILABLE', error);
    return pid;
  }

  /** Sends a last message, and resolves when the process has closed the connection or is found to hang. */
  async finish(kind: 'retire' | 'exit'): Promise<void> {
    this.send({ kind });
    this.#expect('failed').catch(() => {});
    await this.closed;
  }

  /** Disconnects; the process continues. */
  close(): void {
    this.#socket.destroy();
  }

  #expect<Kind extends PlaneMessage['kind']>(kind: Kind): Promise<PlaneMessage & { readonly kind: Kind }> {
    if (this.#socket.destroyed) return Promise.reject(this.#failure);
    const request = Promise.withResolvers<PlaneMessage>();
    this.#pending.set(kind, request);
    return request.promise as Promise<PlaneMessage & { readonly kind: Kind }>;
  }

  #receive(message: PlaneMessage): void {
    this.#silentIntervals = 0;
    if (message.kind === 'hello') this.#hello = message;
    else if (this.isCompatible) this.#observe(message);
    this.#pending.get(message.kind)?.resolve(message);
    this.#pending.delete(message.kind);
  }

  #observe(message: PlaneMessage): void {
    if (message.kind === 'log') this.#deps.log[message.level](message.message, message.fields);
    else if (message.kind === 'wanted') this.#deps.onWanted?.(message.services);
    else if (message.kind === 'failed') this.#failure = new SettingsError(message.code, message.message);
    else if (message.kind === 'status' || message.kind === 'applied') this.#deps.onStatus(message.status);
  }

  #checkHealth(): void {
    // A launch has its own, longer timeout.
    const isWaiting = this.#pending.keys().some((kind) => kind !== 'spawned');
    this.#silentIntervals = isWaiting ? this.#silentIntervals + 1 : 0;
    if (this.#silentIntervals < SILENT_INTERVALS_MAX) {
      this.#timer = this.#deps.clock.setTimer(HEALTH_INTERVAL_MS, () => this.#checkHealth());
      return;
    }
    this.#failure = new SwarmdError('TIMEOUT', 'the data-plane process does not respond');
    this.close();
  }
}
