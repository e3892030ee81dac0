import type { Clock } from '../../base/clock.ts';
import type { TaskId } from '../../model/ids.ts';

/** When the containers of a runtime were last paused, by the monotonic clock. */
export class PauseTimes {
  readonly #clock: Clock;
  /** Infinity while it is paused. */
  readonly #resumedAtMs = new Map<TaskId, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  observe(taskId: TaskId, isPaused: boolean): void {
    if (isPaused) this.#resumedAtMs.set(taskId, Infinity);
    else if (this.wasPaused(taskId)) this.#resumedAtMs.set(taskId, this.#clock.monotonicMs());
  }

  /** Without `sinceMs`: whether it is paused now. */
  wasPaused(taskId: TaskId, sinceMs = Infinity): boolean {
    const resumedAtMs = this.#resumedAtMs.get(taskId);
    return resumedAtMs !== undefined && resumedAtMs >= sinceMs;
  }

  forget(taskId: TaskId): void {
    this.#resumedAtMs.delete(taskId);
  }
}
