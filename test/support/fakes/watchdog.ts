/** The watchdog of one boot of a simulated host. It outlives the agents, and kills as late as the real one may. */
import type { Clock, Timer } from '../../../src/base/clock.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import type { TaskId } from '../../../src/model/ids.ts';
import type { Task } from '../../../src/model/objects.ts';
import { stopTimeMs } from '../../../src/model/pod.ts';
import { type Watchdog, WATCHDOG_DELAY_MS } from '../../../src/worker/fence/types.ts';

export class FakeWatchdog implements Watchdog {
  readonly #clock: Clock;
  readonly #kill: (taskId: TaskId) => void;
  readonly #timers = new Map<TaskId, Timer>();
  readonly #fired = new Set<TaskId>();
  #leaseEndMs = 0;

  constructor(clock: Clock, kill: (taskId: TaskId) => void) {
    this.#clock = clock;
    this.#kill = kill;
  }

  /** Whether the task has lost its permit, so that an engine would refuse to start it. */
  hasFired(taskId: TaskId): boolean {
    return this.#fired.has(taskId);
  }

  get leaseLeftMs(): number {
    return this.#leaseEndMs - this.#clock.monotonicMs();
  }

  adopt(tasks: readonly Task[], firstLeaseEndMs: number): number {
    if (tasks.length === 0 || this.#timers.size === 0) this.#leaseEndMs = firstLeaseEndMs;
    for (const task of tasks) if (!this.#timers.has(task.id)) this.#watch(task);
    return this.#leaseEndMs;
  }

  renew(leaseEndMs: number): void {
    this.#leaseEndMs = leaseEndMs;
  }

  guard(task: Task): void {
    if (!this.#timers.has(task.id)) this.#watch(task);
    if (this.hasFired(task.id)) throw new SwarmdError('FAILED_PRECONDITION', 'the watchdog has fired');
  }

  /** This watchdog sends no stop signal. */
  stopping(): void {}

  release(taskId: TaskId): void {
    this.#timers.get(taskId)?.cancel();
    this.#timers.delete(taskId);
  }

  forget(taskId: TaskId): void {
    this.release(taskId);
    this.#fired.delete(taskId);
  }

  /** The machine stops. */
  close(): void {
    for (const taskId of this.#timers.keys()) this.release(taskId);
  }

  #watch(task: Task): void {
    const leftMs = this.#leaseEndMs + WATCHDOG_DELAY_MS - this.#clock.monotonicMs();
    if (leftMs <= 0) this.#fired.add(task.id);
    const timer =
      leftMs > 0
        ? this.#clock.setTimer(Math.ceil(leftMs), () => this.#watch(task))
        : this.#clock.setTimer(leftMs + stopTimeMs(task.spec), () => this.#kill(task.id));
    this.#timers.set(task.id, timer);
  }
}
