/**
 * Runs the start hooks and probes of this node's containers, and merges their results into the runtimes' observations.
 *
 * Their state is kept in memory only. When a container stops running, or on `stop`, they are aborted.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';
import type { TaskId } from '../../model/ids.ts';
import type { HookAction, Probes, TaskSpec } from '../../model/spec.ts';
import type { Observation } from '../core/local-task.ts';
import { isSettled } from '../core/pod.ts';
import { type ContainerHealth, namedContainers, runningNames, withHealth } from '../core/pod-checks.ts';
import {
  afterProbe,
  dueProbes,
  initialProbes,
  probeHealth,
  type ProbeKind,
  type ProbesState,
} from '../core/probes.ts';
import { runStartHook } from './hooks.ts';
import { inContainer, type Probed, runProbe } from './probe-actions.ts';
import type { Runtime, TaskAddress } from '../types.ts';

export interface TaskProbesDependencies {
  readonly clock: Clock;
  specOf(taskId: TaskId): TaskSpec | undefined;
  /** Whether the task has reached RUNNING, which shows that its start hooks have passed. */
  hasStarted(taskId: TaskId): boolean;
  /** Called when a task's health or its reason changes. */
  changed(taskId: TaskId): void;
}

/** One running container. */
interface Watched {
  readonly taskId: TaskId;
  readonly name: string;
  readonly runtime: Probed;
  readonly abort: AbortController;
  readonly running: Set<ProbeKind>;
  /** Set until the start hook has passed; `failure` is empty while it runs. */
  hook: { readonly failure: string } | null;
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

function healthOf({ name, hook, state }: Watched): ContainerHealth {
  const base = { name, hasProbes: Object.keys(state.probes).length > 0 };
  if (hook === null) return { ...base, ...probeHealth(state), isStarted: state.states.startup === undefined };
  if (hook.failure === '') return { ...base, health: 'starting', reason: '', isStarted: false };
  return {
    ...base,
    health: 'unhealthy',
    reason: `post-start hook failed: ${hook.failure}`,
    isStarted: false,
  };
}

/** The start hooks and probes of all tasks of a worker. */
export class TaskProbes {
  readonly #dependencies: TaskProbesDependencies;
  readonly #watched = new Map<TaskId, Map<string, Watched>>();
  #stopped = false;

  constructor(dependencies: TaskProbesDependencies) {
    this.#dependencies = dependencies;
  }

  /** Adds their results to an observation. Also starts and stops them as the task's containers do. */
  apply(runtime: Runtime, taskId: TaskId, seen: Observation | null): Observation | null {
    const names =
      seen === null || seen.needs === 'stop'
        ? []
        : runningNames(seen).filter((name) => name !== '' || isSettled(seen));
    for (const watched of this.#watched.get(taskId)?.values() ?? [])
      if (!names.includes(watched.name)) this.#end(watched);
    const containers = names.flatMap(
      (name) => this.#watched.get(taskId)?.get(name) ?? this.#begin(runtime, taskId, name) ?? [],
    );
    return seen && withHealth(seen, containers.map(healthOf));
  }

  /** Aborts all hooks and probes. */
  stop(): void {
    this.#stopped = true;
    for (const containers of this.#watched.values())
      for (const watched of containers.values()) this.#end(watched);
  }

  #begin(runtime: Runtime, taskId: TaskId, name: string): Watched | null {
    const { clock, specOf, hasStarted } = this.#dependencies;
    const spec = this.#stopped ? undefined : specOf(taskId);
    const { probes = {}, hooks } = (spec && namedContainers(spec).get(name)) ?? {};
    const hook = hasStarted(taskId) ? undefined : hooks?.postStart;
    if (hook === undefined && Object.keys(probes).length === 0) return null;
    const watched: Watched = {
      taskId,
      name,
      runtime: inContainer(cachingAddresses(runtime), name),
      abort: new AbortController(),
      running: new Set(),
      hook: hook === undefined ? null : { failure: '' },
      state: initialProbes(probes, clock.nowMs()),
      timer: null,
    };
    this.#watched.getOrInsert(taskId, new Map()).set(name, watched);
    if (hook === undefined) this.#schedule(watched);
    else void this.#runHook(watched, hook, probes);
    return watched;
  }

  #end({ taskId, name, timer, abort }: Watched): void {
    const containers = this.#watched.get(taskId);
    containers?.delete(name);
    if (containers?.size === 0) this.#watched.delete(taskId);
    timer?.cancel();
    abort.abort(new SwarmdError('CANCELLED', 'the task has ended'));
  }

  async #runHook(watched: Watched, hook: HookAction, probes: Probes): Promise<void> {
    const { clock, changed } = this.#dependencies;
    const { runtime, taskId, abort } = watched;
    const { passed, output } = await runStartHook(hook, { runtime, taskId, clock, signal: abort.signal });
    if (abort.signal.aborted) return;
    watched.hook = passed ? null : { failure: output };
    watched.state = initialProbes(probes, clock.nowMs());
    if (passed) this.#schedule(watched);
    changed(taskId);
  }

  /** Starts the probes that are due, and sets a timer for the next. Runs of one probe never overlap. */
  #schedule(watched: Watched): void {
    const { clock } = this.#dependencies;
    const nowMs = clock.nowMs();
    const { due, nextAtMs } = dueProbes(watched.state, nowMs);
    for (const kind of due) if (!watched.running.has(kind)) void this.#run(watched, kind);
    watched.timer?.cancel();
    watched.timer =
      nextAtMs === null ? null : clock.setTimer(Math.max(1, nextAtMs - nowMs), () => this.#schedule(watched));
  }

  async #run(watched: Watched, kind: ProbeKind): Promise<void> {
    const probe = watched.state.probes[kind];
    if (probe === undefined) return;
    const { clock, changed } = this.#dependencies;
    const { taskId, abort } = watched;
    watched.running.add(kind);
    const startedAtMs = clock.nowMs();
    const result = await runProbe(watched.runtime, taskId, probe, clock, abort.signal);
    watched.running.delete(kind);
    if (abort.signal.aborted) return;
    const before = healthOf(watched);
    watched.state = afterProbe(watched.state, kind, result, { startedAtMs, nowMs: clock.nowMs() });
    const after = healthOf(watched);
    if (
      after.health !== before.health ||
      after.reason !== before.reason ||
      after.isStarted !== before.isStarted
    )
      changed(taskId);
    this.#schedule(watched);
  }
}
