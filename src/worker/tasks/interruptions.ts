/**
 * Stops single containers of pods after a failed hook, probe or health check. It is no operation of the task, so the
 * pod's other containers are looked after during the grace period.
 */
import { type Clock, sleep } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';
import type { TaskId } from '../../model/ids.ts';
import type { TaskSpec } from '../../model/spec.ts';
import { namedContainers } from '../core/pod-checks.ts';
import type { Interruption, Runtime } from '../types.ts';
import { runStopHook } from './hooks.ts';
import { inContainer } from './probe-actions.ts';

const RETRY_MS = 1_000;

interface Dependencies {
  readonly clock: Clock;
  specOf(taskId: TaskId): TaskSpec | undefined;
  changed(taskId: TaskId): void;
}

export class Interruptions {
  readonly #dependencies: Dependencies;
  readonly #abort = new AbortController();
  readonly #running = new Set<string>();

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies;
  }

  /** Does nothing while that run is being stopped. `graceMs` replaces the container's grace period. */
  begin(runtime: Runtime, taskId: TaskId, run: Interruption, graceMs?: number): void {
    const { clock, specOf, changed } = this.#dependencies;
    const { signal } = this.#abort;
    const key = `${taskId}/${run.name}/${run.restarts}`;
    const spec = specOf(taskId);
    const container = spec && namedContainers(spec).get(run.name);
    if (container === undefined || signal.aborted || this.#running.has(key)) return;
    this.#running.add(key);
    const hook = { runtime: inContainer(runtime, run.name), taskId, clock, signal };
    const stopGraceMs = graceMs ?? container.stopGraceMs;
    void runtime
      .interrupt?.(taskId, run, signal, () => runStopHook({ ...container, stopGraceMs }, hook))
      .then(
        () => this.#running.delete(key),
        async () => {
          await sleep(clock, RETRY_MS, signal).catch(() => {});
          this.#running.delete(key);
          changed(taskId);
        },
      );
  }

  stop(): void {
    this.#abort.abort(new SwarmdError('CANCELLED', 'the worker is stopping'));
  }
}
