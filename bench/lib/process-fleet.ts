/**
 * Simulated workers in several processes, so that neither their file descriptors nor their stalls add up in one.
 *
 * A benchmark names an observer: a module that exports an {@link Observer} as `observer`. Each process loads it, runs its
 * workers with the observer's options, and lets it answer the benchmark's questions. The processes end with this one.
 */
import { type ChildProcess, fork } from 'node:child_process';
import type { Daemon } from '../../test/e2e/lib/daemon.ts';
import { joinTargetOf } from './fleet.ts';
import { cpuSeconds } from './results.ts';
import type { JoinTarget, WorkerOptions } from './simulated-worker.ts';

/** What one process notes about its workers. Questions and answers are copied by structured cloning. */
export interface Observer<Question, Answer> extends WorkerOptions {
  answer(question: Question): Answer;
}

export type FleetRequest =
  | {
      readonly kind: 'join';
      readonly target: JoinTarget;
      readonly indexes: readonly number[];
      readonly atOnce: number;
    }
  | { readonly kind: 'ask'; readonly question: unknown };

export interface FleetResponse {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: string;
}

/** Workers that join at once, in all processes together. */
const JOINS_MAX = 16;

class FleetProcess {
  readonly child: ChildProcess;
  readonly #pending = new Map<number, PromiseWithResolvers<unknown>>();
  #lastId = 0;

  constructor(observer: URL) {
    this.child = fork(new URL('fleet-process.ts', import.meta.url), [observer.href], {
      serialization: 'advanced',
      // Thousands of workers decode messages here. With a larger young generation that garbage dies young.
      execArgv: [...process.execArgv, '--min-semi-space-size=64', '--max-semi-space-size=64'],
    });
    this.child.on('message', ({ id, value, error }: FleetResponse) => {
      if (error === undefined) this.#pending.get(id)?.resolve(value);
      else this.#pending.get(id)?.reject(new Error(error));
      this.#pending.delete(id);
    });
    this.child.on('exit', (code, signal) => {
      for (const { reject } of this.#pending.values())
        reject(new Error(`a process of simulated workers ended (${signal ?? code})`));
    });
  }

  call(request: FleetRequest): Promise<unknown> {
    const response = Promise.withResolvers<unknown>();
    this.#pending.set(++this.#lastId, response);
    this.child.send({ id: this.#lastId, request }, (error) => error !== null && response.reject(error));
    return response.promise;
  }
}

export class ProcessFleet<Question, Answer> {
  readonly #processes: readonly FleetProcess[];
  #workers = 0;
  readonly #atExit = (): void => this.kill();

  /** Starts the processes, without workers yet. */
  constructor(observer: URL, processes: number) {
    this.#processes = Array.from({ length: processes }, () => new FleetProcess(observer));
    process.on('exit', this.#atExit);
  }

  get pids(): number[] {
    return this.#processes.map(({ child }) => child.pid ?? 0);
  }

  /** CPU seconds that all processes have used. */
  cpuSeconds(): number {
    return this.pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  }

  /** Adds `count` workers, evenly spread. Resolves once all have their sessions. */
  async join(leader: Daemon, count: number): Promise<void> {
    const target = await joinTargetOf(leader);
    const { length } = this.#processes;
    const atOnce = Math.ceil(JOINS_MAX / length);
    const all = Array.from({ length: count }, () => this.#workers++);
    await Promise.all(
      this.#processes.map((one, at) =>
        one.call({ kind: 'join', target, indexes: all.filter((index) => index % length === at), atOnce }),
      ),
    );
  }

  /** The answer of each process's observer. */
  async ask(question: Question): Promise<Answer[]> {
    return (await Promise.all(this.#processes.map((one) => one.call({ kind: 'ask', question })))) as Answer[];
  }

  /** Ends all workers at once, without a word to the managers. */
  kill(): void {
    process.off('exit', this.#atExit);
    for (const { child } of this.#processes) child.kill('SIGKILL');
  }
}
