/** Runs the probes or the health check of one container when they are due. Runs of one probe never overlap. */
import type { Clock, Timer } from '../../base/clock.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import { SwarmdError } from '../../base/errors.ts';
import type { Probe } from '../../model/spec.ts';
import {
  afterProbe,
  dueProbes,
  probeHealth,
  type ProbeKind,
  type ProbeResult,
  type ProbesState,
} from '../core/probes.ts';

interface Dependencies {
  readonly clock: Clock;
  /** Never rejects. */
  run(probe: Probe, signal: AbortSignal): Promise<ProbeResult>;
  /** Called when the health or its reason changes, and when the startup probe passes. */
  changed(): void;
}

export class ProbeScheduler {
  readonly #dependencies: Dependencies;
  readonly #abort = new AbortController();
  readonly #running = new Set<ProbeKind>();
  #state: ProbesState;
  #timer: Timer | null = null;

  constructor(state: ProbesState, dependencies: Dependencies) {
    this.#state = state;
    this.#dependencies = dependencies;
    this.#schedule();
  }

  get state(): ProbesState {
    return this.#state;
  }

  /** Also aborts the runs in progress. */
  stop(): void {
    this.#timer?.cancel();
    this.#abort.abort(new SwarmdError('CANCELLED', 'the task has ended'));
  }

  #schedule(): void {
    if (this.#abort.signal.aborted) return;
    const { clock } = this.#dependencies;
    const nowMs = clock.nowMs();
    const { due, nextAtMs } = dueProbes(this.#state, nowMs);
    for (const kind of due) if (!this.#running.has(kind)) void this.#run(kind);
    this.#timer?.cancel();
    this.#timer =
      nextAtMs === null ? null : clock.setTimer(Math.max(1, nextAtMs - nowMs), () => this.#schedule());
  }

  async #run(kind: ProbeKind): Promise<void> {
    const probe = this.#state.probes[kind];
    if (probe === undefined) return;
    const { clock, run, changed } = this.#dependencies;
    this.#running.add(kind);
    const startedAtMs = clock.nowMs();
    const result = await run(probe, this.#abort.signal);
    this.#running.delete(kind);
    if (this.#abort.signal.aborted) return;
    const before = probeHealth(this.#state);
    this.#state = afterProbe(this.#state, kind, result, { startedAtMs, nowMs: clock.nowMs() });
    const hasJustStarted = kind === 'startup' && this.#state.states.startup === undefined;
    if (hasJustStarted || !deepEqual(before, probeHealth(this.#state))) changed();
    this.#schedule();
  }
}
