/**
 * What the kernel says of a task's listening TCP sockets. Nothing is sent to the task, so no program notices.
 *
 * Invariants: a task counts as listening when that cannot be told (another machine's engine, no rights); waits are
 * bounded by the caller's signal and by the time given.
 */
import { readFile } from 'node:fs/promises';
import { backoffMs } from '../../base/backoff.ts';
import { type Clock, sleep } from '../../base/clock.ts';
import type { Task } from '../../model/objects.ts';
import type { RuntimeTaskState } from '../types.ts';

/** Connections that wait to be accepted, by listening port, in the network namespace of a process; null: unknown. */
export type ReadListeners = (pid: number) => Promise<ReadonlyMap<number, number> | null>;

/** Time a task has to listen on its published TCP ports before it counts as running all the same. */
export const LISTEN_WAIT_MS = 10_000;
/** Time a task that is to end has to accept what waits at its ports. */
export const ACCEPT_WAIT_MS = 5_000;
const LOOK_FIRST_MS = 10;
const LOOK_MAX_MS = 250;
const LISTEN_STATE = '0A';

/** Reads the lines of /proc/PID/net/tcp or tcp6. */
export function parseListeners(text: string): Map<number, number> {
  const found = new Map<number, number>();
  for (const line of text.split('\n').slice(1)) {
    const [, local = '', , state, queues = ''] = line.trim().split(/\s+/, 5);
    if (state !== LISTEN_STATE) continue;
    const port = Number.parseInt(local.slice(local.lastIndexOf(':') + 1), 16);
    const waiting = Number.parseInt(queues.slice(queues.indexOf(':') + 1), 16);
    found.set(port, (found.get(port) ?? 0) + waiting);
  }
  return found;
}

/** Reads them from this machine's kernel. */
export const readListeners: ReadListeners = async (pid) => {
  const read = (file: string): Promise<string> =>
    readFile(`/proc/${pid}/net/${file}`, 'utf8').catch((): string => '');
  const [four, six] = await Promise.all([read('tcp'), read('tcp6')]);
  return four === '' && six === '' ? null : parseListeners(`${four}\n${six}`);
};

/** The published TCP ports of a task as it sees them: a process listens on the port of the node it was given. */
function portsOf(task: Task, state: RuntimeTaskState): number[] {
  return task.endpointPorts.flatMap(({ protocol, targetPort }) => {
    if (protocol !== 'tcp') return [];
    const own = state.ports.find((port) => port.protocol === protocol && port.targetPort === targetPort);
    return [task.spec.runtime === 'process' ? (own?.hostPort ?? targetPort) : targetPort];
  });
}

/** Waits for the sockets of one running task. */
export class TaskSockets {
  readonly #read: ReadListeners;
  readonly #clock: Clock;

  constructor(read: ReadListeners, clock: Clock) {
    this.#read = read;
    this.#clock = clock;
  }

  /** Resolves when the task listens on every published TCP port, with those it still does not when time is up. */
  listening(task: Task, state: RuntimeTaskState, signal: AbortSignal): Promise<number[]> {
    const ports = portsOf(task, state);
    return this.#until(LISTEN_WAIT_MS, state, signal, (found) => ports.filter((port) => !found.has(port)));
  }

  /** Resolves when no connection waits at a published TCP port of the task, with those where one does otherwise. */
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
      await sleep(this.#clock, backoffMs(attempt, LOOK_FIRST_MS, LOOK_MAX_MS), signal);
    }
  }
}
