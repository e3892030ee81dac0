/**
 * Runs the probes of this node's tasks, and merges their results into the runtimes' observations.
 *
 * Probe state is kept in memory only. When a task stops running, or on `stop`, its probes are aborted.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';
import type { TaskId } from '../../model/ids.ts';
import type { Probes } from '../../model/spec.ts';
import type { Observation } from '../core/local-task.ts';
import { isSettled } from '../core/pod.ts';
import {
  afterProbe,
  dueProbes,
  initialProbes,
  probeHealth,
  type ProbeKind,
  type ProbesState,
} from '../core/probes.ts';
import { type Probed, runProbe } from './probe-actions.ts';
import type { Runtime, TaskAddress } from '../types.ts';

export interface TaskProbesDependencies {
  readonly clock: Clock;
  /** The probes in a task's spec, if any. */
  probesOf(taskId: TaskId): Probes | undefined;
  /** Called when a task's probe health or its reason changes. */
  changed(taskId: TaskId): void;
}

interface Watched {
  readonly runtime: Probed;
  readonly abort: AbortController;
  readonly running: Set<ProbeKind>;
  state: ProbesState;
  timer: Timer | null;
}

/** Caches addresses, which do not change while a task runs, to avoid an engine call per probe. */
function cachingAddresses(runtime: Runtime): Probed {
  const known = new Map<number, TaskAddress>();
  return {
    open: (taskId, purpose, signal) => runtime.open(taskId, purpose, signal),
    addressOf: async (taskId, port, signal) => {
      const address = known.get(port) ?? (await runtime.addressOf(taskId, port, signal));
      known.set(port, address);
      return address;
    },
  };
}

/** The probes of all tasks of a worker. */
export class TaskProbes {
  readonly #dependencies: TaskProbesDependencies;
  readonly #watched = new Map<TaskId, Watched>();
  #stopped = false;

  constructor(dependencies: TaskProbesDependencies) {
    this.#dependencies = dependencies;
  }

  /** Adds probe health to an observation. Also starts and stops the task's probes as its phase changes. */
  apply(runtime: Runtime, taskId: TaskId, seen: Observation | null): Observation | null {
    if (seen?.phase !== 'running' || !isSettled(seen)) {
      this.#end(taskId);
      return seen;
    }
    const watched = this.#watched.get(taskId) ?? this.#begin(runtime, taskId);
    if (watched === null) return seen;
    const { health, reason } = probeHealth(watched.state);
    // The runtime's own health check counts too; the worse result wins.
    if (seen.health === 'unhealthy' || (seen.health === 'starting' && health !== 'unhealthy')) return seen;
    return { ...seen, health, ...(reason === '' ? {} : { reason }) };
  }

  /** Aborts all probes. */
  stop(): void {
    this.#stopped = true;
    for (const taskId of [...this.#watched.keys()]) this.#end(taskId);
  }

  #begin(runtime: Runtime, taskId: TaskId): Watched | null {
    const probes = this.#stopped ? undefined : this.#dependencies.probesOf(taskId);
    if (probes === undefined || Object.keys(probes).length === 0) return null;
    const watched: Watched = {
      runtime: cachingAddresses(runtime),
      abort: new AbortController(),
      running: new Set(),
      state: initialProbes(probes, this.#dependencies.clock.nowMs()),
      timer: null,
    };
    this.#watched.set(taskId, watched);
    this.#schedule(taskId, watched);
    return watched;
  }

  #end(taskId: TaskId): void {
    const watched = this.#watched.get(taskId);
    if (watched === undefined) return;
    this.#watched.delete(taskId);
    watched.timer?.cancel();
    watched.abort.abort(new SwarmdError('CANCELLED', 'the task has ended'));
  }

  /** Starts the probes that are due, and sets a timer for the next. Runs of one probe never overlap. */
  #schedule(taskId: TaskId, watched: Watched): void {
    const { clock } = this.#dependencies;
    const nowMs = clock.nowMs();
    const { due, nextAtMs } = dueProbes(watched.state, nowMs);
    for (const kind of due) if (!watched.running.has(kind)) void this.#run(taskId, watched, kind);
    watched.timer?.cancel();
    watched.timer =
      nextAtMs === null
        ? null
        : clock.setTimer(Math.max(1, nextAtMs - nowMs), () => this.#schedule(taskId, watched));
  }

  async #run(taskId: TaskId, watched: Watched, kind: ProbeKind): Promise<void> {
    const probe = watched.state.probes[kind];
    if (probe === undefined) return;
    const { clock, changed } = this.#dependencies;
    watched.running.add(kind);
    const startedAtMs = clock.nowMs();
    const result = await runProbe(watched.runtime, taskId, probe, clock, watched.abort.signal);
    watched.running.delete(kind);
    if (this.#watched.get(taskId) !== watched) return;
    const before = probeHealth(watched.state);
    watched.state = afterProbe(watched.state, kind, result, { startedAtMs, nowMs: clock.nowMs() });
    const after = probeHealth(watched.state);
    if (after.health !== before.health || after.reason !== before.reason) changed(taskId);
    this.#schedule(taskId, watched);
  }
}
