/**
 * Watches the sockets of routed tasks, and adds to their observations why routers cannot reach them. A health check
 * cannot show that, since it usually asks 127.0.0.1.
 *
 * A task is polled until it listens on all its routed ports, and not afterwards.
 */
import { readlink } from 'node:fs/promises';
import { endianness } from 'node:os';
import { backoffMs } from '../../base/backoff.ts';
import { type Clock, sleep } from '../../base/clock.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import type { TaskId } from '../../model/ids.ts';
import { formatIpAddress, isLoopback } from '../../model/network/ip-address.ts';
import type { Task } from '../../model/objects.ts';
import { PORT_FAULTS_MAX, type PortFault } from '../../model/routes/port-faults.ts';
import { unpublishedPorts } from '../../model/routes/task-ports.ts';
import type { Observation } from '../core/local-task.ts';
import { listeningRows, listenPortOf, readTcpTables } from './listening-sockets.ts';

export interface Bindings {
  readonly sockets: readonly { readonly address: string; readonly port: number }[];
  /** The network namespace is the daemon's, so most of the sockets are not the task's. */
  readonly isOnHost: boolean;
}

/** The listening TCP sockets in a process's network namespace; null if unknown. */
export type ReadBindings = (pid: number) => Promise<Bindings | null>;

const POLL_MIN_MS = 250;
const POLL_MAX_MS = 10_000;
/** An update must learn of a new task's fault within its monitor period. */
const STARTING_POLL_MAX_MS = 1_000;
/** A starting server may open another port first. */
const STARTING_MS = 5_000;
/** The resolver that Docker puts into a container. */
const EMBEDDED_DNS = '127.0.0.11';

export const readBindings: ReadBindings = async (pid) => {
  const namespaceOf = (of: number | 'self'): Promise<string> =>
    readlink(`/proc/${of}/ns/net`).catch(() => '');
  const [tables, own, theirs] = await Promise.all([
    readTcpTables(pid),
    namespaceOf('self'),
    namespaceOf(pid),
  ]);
  if (tables.join('') === '') return null;
  const sockets = tables.flatMap(listeningRows).map(({ hex, port }) => ({ address: addressOf(hex), port }));
  return { sockets, isOnHost: own === theirs };
};

/** The kernel prints an address as 32-bit words in the machine's byte order. */
function addressOf(hex: string): string {
  const bytes = Buffer.from(hex, 'hex');
  const value = BigInt(`0x${(endianness() === 'LE' ? bytes.swap32() : bytes).toString('hex')}`);
  const isIpv4 = bytes.length === 4 || value >> 32n === 0xffffn;
  return formatIpAddress(isIpv4 ? { version: 4, value: value & 0xffff_ffffn } : { version: 6, value });
}

/** For the target port `port`, at which the task should listen on `own`. Null if nothing is known to be wrong. */
function faultOf(port: number, own: number, { sockets, isOnHost }: Bindings): PortFault | null {
  const bound = sockets.filter((socket) => socket.port === own);
  const others = isOnHost ? [] : sockets.filter(({ address }) => address !== EMBEDDED_DNS);
  const named = bound.length > 0 ? bound : others;
  if (named.length === 0 || bound.some(({ address }) => !isLoopback(address))) return null;
  const texts = named.map(
    (one) => `${one.address.includes(':') ? `[${one.address}]` : one.address}:${one.port}`,
  );
  return {
    port,
    cause: bound.length > 0 ? 'loopback-only' : 'wrong-port',
    listensOn: [...new Set(texts)].sort().slice(0, PORT_FAULTS_MAX),
    ...(isOnHost && { isOnHost }),
  };
}

export interface PortWatcherDependencies {
  readonly clock: Clock;
  /** If omitted, nothing is watched. */
  readonly read: ReadBindings | undefined;
  taskOf(taskId: TaskId): Task | undefined;
  hasStarted(taskId: TaskId): boolean;
  changed(taskId: TaskId): void;
}

interface Watched {
  readonly abort: AbortController;
  faults: readonly PortFault[];
}

export class PortWatcher {
  readonly #dependencies: PortWatcherDependencies;
  readonly #watched = new Map<TaskId, Watched>();
  #isStopped = false;

  constructor(dependencies: PortWatcherDependencies) {
    this.#dependencies = dependencies;
  }

  /** Adds the faults to an observation. Also starts and stops watching as the task does. */
  apply(taskId: TaskId, seen: Observation | null): Observation | null {
    if (seen?.phase !== 'running') {
      this.#watched.get(taskId)?.abort.abort();
      this.#watched.delete(taskId);
      return seen;
    }
    const { faults = [] } = this.#watched.get(taskId) ?? this.#begin(seen) ?? {};
    return faults.length === 0 ? seen : { ...seen, portFaults: faults };
  }

  stop(): void {
    this.#isStopped = true;
    for (const { abort } of this.#watched.values()) abort.abort();
  }

  #begin(seen: Observation): Watched | null {
    const { read, taskOf } = this.#dependencies;
    const task = taskOf(seen.taskId);
    if (this.#isStopped || read === undefined || task?.endpointSpec === undefined) return null;
    const ports = unpublishedPorts(task.endpointSpec)
      .filter(({ protocol }) => protocol === 'tcp')
      .map(({ port }) => [port, listenPortOf(task, seen, port)] as const);
    const { pid } = seen.pause ?? seen.container;
    if (ports.length === 0 || !(pid > 0)) return null;
    const watched: Watched = { abort: new AbortController(), faults: [] };
    this.#watched.set(task.id, watched);
    // It fails only when it is aborted.
    this.#poll(task.id, watched, new Map(ports), () => read(pid)).catch(() => {});
    return watched;
  }

  async #poll(
    taskId: TaskId,
    watched: Watched,
    ports: ReadonlyMap<number, number>,
    read: () => Promise<Bindings | null>,
  ): Promise<void> {
    const { clock, hasStarted, changed } = this.#dependencies;
    const { signal } = watched.abort;
    const startMs = clock.monotonicMs();
    for (let attempt = 1; ; attempt++) {
      const found = await read();
      if (found === null || signal.aborted) return;
      const all = [...ports].flatMap(([port, own]) => faultOf(port, own, found) ?? []);
      const isLate = hasStarted(taskId) || clock.monotonicMs() - startMs >= STARTING_MS;
      const faults = all.filter(({ cause }) => isLate || cause !== 'wrong-port').slice(0, PORT_FAULTS_MAX);
      if (!deepEqual(faults, watched.faults)) {
        watched.faults = faults;
        changed(taskId);
      }
      const isOpen = (own: number): boolean => found.sockets.some(({ port }) => port === own);
      if (all.length === 0 && ports.values().every(isOpen)) return;
      const pauseMaxMs = hasStarted(taskId) ? POLL_MAX_MS : STARTING_POLL_MAX_MS;
      await sleep(clock, backoffMs(attempt, POLL_MIN_MS, pauseMaxMs), signal);
    }
  }
}
