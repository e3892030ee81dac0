/**
 * Pulls the images of tasks that are not assigned yet, so that the tasks that they replace can serve meanwhile.
 * Nothing is stored: the managers repeat a request in each session until they have its result.
 */
import { backoffMs } from '../../base/backoff.ts';
import { type Clock, sleep } from '../../base/clock.ts';
import { SwarmdError, toSwarmdError } from '../../base/errors.ts';
import type { TaskId } from '../../model/ids.ts';
import type { Task, TaskStatus } from '../../model/objects.ts';
import { isRetriable, PREPARE_ATTEMPTS_MAX, RETRY_BASE_MS, RETRY_CAP_MS } from '../core/local-task.ts';

interface PrepullDependencies {
  readonly clock: Clock;
  pull(task: Task, signal: AbortSignal, onProgress: () => void): Promise<void>;
  report(taskId: TaskId, status: TaskStatus): void;
}

export class Prepulls {
  readonly #dependencies: PrepullDependencies;
  readonly #running = new Map<string, AbortController>();

  constructor(dependencies: PrepullDependencies) {
    this.#dependencies = dependencies;
  }

  /** Starts the pulls for these tasks, and aborts all others. */
  update(tasks: ReadonlyMap<string, Task>): void {
    for (const [id, abort] of this.#running) {
      if (tasks.has(id)) continue;
      abort.abort(new SwarmdError('CANCELLED', 'the pull is no longer wanted'));
      this.#running.delete(id);
    }
    for (const [id, task] of tasks) {
      if (this.#running.has(id)) continue;
      const abort = new AbortController();
      this.#running.set(id, abort);
      void this.#run(task, abort.signal).then(() => abort.signal.aborted || this.#running.delete(id));
    }
  }

  async #run(task: Task, signal: AbortSignal): Promise<void> {
    const { clock } = this.#dependencies;
    const report = (state: TaskStatus['state'], error = ''): void => {
      const status = { state, at: clock.nowMs(), message: 'preparing', error, isPrepull: true } as const;
      if (!signal.aborted) this.#dependencies.report(task.id, status);
    };
    let attempts = 0;
    for (let failures = 1; !signal.aborted; failures++) {
      try {
        await this.#dependencies.pull(task, signal, () => report('preparing'));
        return report('ready');
      } catch (error) {
        const { code, message, details } = toSwarmdError(error, 'RUNTIME');
        // An engine that does not respond is not the task's failure.
        const mayRetry =
          details['waits'] === true || (isRetriable(code) && ++attempts < PREPARE_ATTEMPTS_MAX);
        if (!mayRetry) return report('rejected', message);
        await sleep(clock, backoffMs(failures, RETRY_BASE_MS, RETRY_CAP_MS), signal).catch(() => {});
      }
    }
  }
}
