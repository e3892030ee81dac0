/**
 * Runs a container's health check soon after each start. The engine first runs it after a whole interval, and
 * routes and dependants would wait that long (ADR 98).
 *
 * Invariants:
 * - An early check can only turn `starting` into `healthy`. The engine alone counts failures.
 * - A result belongs to one run of one container.
 */
import type Dockerode from 'dockerode';
import { type Clock, sleep } from '../../../base/clock.ts';
import type { TaskId } from '../../../model/ids.ts';
import type { Probe } from '../../../model/spec.ts';
import { EARLY_PASSES, earlyDelayMs, HEALTH_TIMEOUT_MS, healthCommand } from '../../core/health.ts';
import type { ProbeResult } from '../../core/probes.ts';
import type { RuntimeTaskState } from '../../types.ts';

/** Marks the containers that get early checks. */
export const EARLY_CHECKS_LABEL = 'swarmd.early-checks';

interface Dependencies {
  readonly clock: Clock;
  /** Never rejects. */
  run(taskId: TaskId, probe: Probe, signal: AbortSignal): Promise<ProbeResult>;
  changed(taskId: TaskId): void;
}

interface CheckedRun {
  readonly startedAt: string;
  readonly abort: AbortController;
  hasPassed: boolean;
}

/** The engine has merged the image's settings into it. */
interface EngineConfig {
  readonly Healthcheck?:
    | (Dockerode.HealthConfig & { readonly StartInterval?: number | undefined })
    | undefined;
  readonly Shell?: readonly string[] | null;
}

export class EarlyChecks {
  readonly #dependencies: Dependencies;
  readonly #runs = new Map<TaskId, CheckedRun>();
  readonly #included = new Set<TaskId>();
  #isClosed = false;

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies;
  }

  /** Adds the result to a container's state. Also starts and ends the checks. */
  apply(state: RuntimeTaskState, { Config, State }: Dockerode.ContainerInspectInfo): RuntimeTaskState {
    const { taskId, health } = state;
    const isMarked = Config.Labels?.[EARLY_CHECKS_LABEL] === 'true' || this.#included.has(taskId);
    const isDue = health === 'starting' && isMarked;
    if (!isDue || this.#runs.get(taskId)?.startedAt !== State.StartedAt) this.#end(taskId);
    if (!isDue || this.#isClosed) return state;
    const { hasPassed } = this.#runs.getOrInsertComputed(taskId, () => {
      const run = { startedAt: State.StartedAt, abort: new AbortController(), hasPassed: false };
      // It rejects only when it is aborted.
      this.#check(taskId, run, Config).catch(() => {});
      return run;
    });
    return hasPassed ? { ...state, health: 'healthy' } : state;
  }

  /** Checks a container that an earlier release may have created, without the label. */
  include(taskId: TaskId): void {
    this.#included.add(taskId);
  }

  forget(taskId: TaskId): void {
    this.#included.delete(taskId);
    this.#end(taskId);
  }

  #end(taskId: TaskId): void {
    this.#runs.get(taskId)?.abort.abort();
    this.#runs.delete(taskId);
  }

  close(): void {
    this.#isClosed = true;
    for (const taskId of this.#runs.keys()) this.forget(taskId);
  }

  async #check(taskId: TaskId, checked: CheckedRun, config: EngineConfig): Promise<void> {
    const { clock, run, changed } = this.#dependencies;
    const { signal } = checked.abort;
    const { Test: test = [], Interval = 0, StartInterval = 0, Timeout = 0 } = config.Healthcheck ?? {};
    const check = { test, intervalMs: Interval / 1e6, startIntervalMs: StartInterval / 1e6 };
    const command = healthCommand(check, config.Shell ?? undefined);
    if (!command.ok || command.value === null) return;
    const probe: Probe = {
      action: { kind: 'exec', command: command.value },
      timeoutMs: Timeout / 1e6 || HEALTH_TIMEOUT_MS,
    };
    for (let passes = 0, waitedMs = 0; passes < EARLY_PASSES;) {
      const delayMs = earlyDelayMs(check, waitedMs);
      if (delayMs === null) return;
      await sleep(clock, delayMs, signal);
      waitedMs += delayMs;
      passes = (await run(taskId, probe, signal)).passed ? passes + 1 : 0;
      signal.throwIfAborted();
    }
    checked.hasPassed = true;
    changed(taskId);
  }
}
