/**
 * Reads a task's listening TCP sockets from /proc, without connecting to it.
 *
 * If the sockets cannot be read (a remote engine, no permission), the task counts as listening.
 */
import { readFile } from 'node:fs/promises';
import { backoffMs } from '../../base/backoff.ts';
import { type Clock, sleep } from '../../base/clock.ts';
import type { Task } from '../../model/objects.ts';
import { ownPortOf } from '../../model/variables/node-ports.ts';
import type { RuntimeTaskState } from '../types.ts';
import { mustListen } from '../../model/workload/safe-update.ts';

/** The accept queue length of each listening port in a process's network namespace; null if unknown. */
export type ReadListeners = (pid: number) => Promise<ReadonlyMap<number, number> | null>;

type ReadCpuWait = (pid: number) => Promise<number>;

/** How long to wait for a task to listen on its TCP ports. Routed ports and starved tasks get more rounds. */
export const LISTEN_WAIT_MS = 10_000;
/** A round for a port that is awaited without limit. The user learns of the wait only between rounds. */
const REPORT_WAIT_MS = 3_000;
/** How long a stopping task gets to drain its accept queues. */
export const ACCEPT_WAIT_MS = 5_000;
const POLL_MIN_MS = 10;
const POLL_MAX_MS = 250;
const LISTEN_STATE = '0A';

/** The listening sockets in /proc/PID/net/tcp or tcp6. `hex` is the address, and `waiting` the accept queue's length. */
export function listeningRows(text: string): { hex: string; port: number; waiting: number }[] {
  return text.split('\n').flatMap((line) => {
    const [, local = '', , state, queues = ''] = line.trim().split(/\s+/, 5);
    if (state !== LISTEN_STATE) return [];
    const [hex = '', port = ''] = local.split(':');
    const waiting = Number.parseInt(queues.slice(queues.indexOf(':') + 1), 16);
    return { hex, port: Number.parseInt(port, 16), waiting };
  });
}

/** The accept queue length of each listening port in such a text. */
export function parseListeners(text: string): Map<number, number> {
  const found = new Map<number, number>();
  for (const { port, waiting } of listeningRows(text)) found.set(port, (found.get(port) ?? 0) + waiting);
  return found;
}

/** The texts of /proc/PID/net/tcp and tcp6; '' for one that cannot be read. */
export function readTcpTables(pid: number): Promise<[string, string]> {
  const read = (file: string): Promise<string> =>
    readFile(`/proc/${pid}/net/${file}`, 'utf8').catch((): string => '');
  return Promise.all([read('tcp'), read('tcp6')]);
}

export const readListeners: ReadListeners = async (pid) => {
  const [four, six] = await readTcpTables(pid);
  return four === '' && six === '' ? null : parseListeners(`${four}\n${six}`);
};

/** The port on which a task should listen for a target port. A process task uses the host port allocated to it. */
export function listenPortOf(task: Task, { ports }: Pick<RuntimeTaskState, 'ports'>, target: number): number {
  if (task.spec.runtime !== 'process') return ownPortOf(task, ports, 'tcp', target);
  return (
    ports.find(({ protocol, targetPort }) => protocol === 'tcp' && targetPort === target)?.hostPort ?? target
  );
}

function portsOf(task: Task, state: RuntimeTaskState): number[] {
  return task.endpointPorts.flatMap(({ protocol, targetPort }) =>
    protocol === 'tcp' ? [listenPortOf(task, state, targetPort)] : [],
  );
}

/** Polls the sockets of running tasks. */
export class TaskSockets {
  readonly #read: ReadListeners;
  readonly #clock: Clock;
  readonly #cpuWaitMs: ReadCpuWait;

  constructor(read: ReadListeners, clock: Clock, cpuWaitMs: ReadCpuWait) {
    this.#cpuWaitMs = cpuWaitMs;
    this.#read = read;
    this.#clock = clock;
  }

  /**
   * Waits until the task listens on every published TCP port. On a timeout, returns the missing ports, and
   * whether the task spent most of the time waiting for a processor.
   */
  async listening(
    task: Task,
    state: RuntimeTaskState,
    signal: AbortSignal,
  ): Promise<{ readonly missing: number[]; readonly isStarved: boolean }> {
    const ports = portsOf(task, state);
    const { pid } = state.container;
    if (mustListen(task)) {
      const routed = task.endpointSpec?.routedPorts?.map((port) => listenPortOf(task, state, port)) ?? [];
      const closed = await this.#until(REPORT_WAIT_MS, state, signal, (found) =>
        routed.filter((port) => !found.has(port)),
      );
      if (closed.length > 0) return { missing: closed, isStarved: false };
    }
    const beforeMs = await this.#cpuWaitMs(pid);
    const missing = await this.#until(LISTEN_WAIT_MS, state, signal, (found) =>
      ports.filter((port) => !found.has(port)),
    );
    const isStarved = missing.length > 0 && (await this.#cpuWaitMs(pid)) - beforeMs > LISTEN_WAIT_MS / 2;
    return { missing, isStarved };
  }

  /** Waits until the accept queue of every published TCP port is empty. On a timeout, returns the other ports. */
  accepted(task: Task, state: RuntimeTaskState, signal: AbortSignal): Promise<number[]> {
    const ports = portsOf(task, state);
    return this.#until(ACCEPT_WAIT_MS, state, signal, (found) =>
      ports.filter((port) => (found.get(port) ?? 0) > 0),
    );
  }

  async #until(
    limitMs: number,
    { container: { pid }, phase }: RuntimeTaskState,
    signal: AbortSignal,
    missing: (found: ReadonlyMap<number, number>) => number[],
  ): Promise<number[]> {
    const deadlineMs = this.#clock.monotonicMs() + limitMs;
    for (let attempt = 1; ; attempt++) {
      const found = phase === 'running' && pid > 0 ? await this.#read(pid) : null;
      const left = found === null ? [] : missing(found);
      if (left.length === 0 || this.#clock.monotonicMs() >= deadlineMs) return left;
      await sleep(this.#clock, backoffMs(attempt, POLL_MIN_MS, POLL_MAX_MS), signal);
    }
  }
}
