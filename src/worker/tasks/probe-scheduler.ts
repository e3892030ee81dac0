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
  /** As `Runtime.wasPaused`. */
  wasPaused?(sinceMs?: number): boolean;
  /** Called when the health or its reason changes, and when the startup probe passes. */
  changed(): void;
}

export class ProbeScheduler {
  readonly #dependencies: Dependencies;
  readonly #abort = new AbortController();
  readonly #running = new Set<ProbeKind>();
  readonly #originMs: number;
  #state: ProbesState;
  #timer: Timer | null = null;

  constructor(state: ProbesState, dependencies: Dependencies) {
    this.#state = state;
    this.#dependencies = dependencies;
    this.#originMs = dependencies.clock.nowMs() - Math.floor(dependencies.clock.monotonicMs());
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

  /** The wall clock without its later jumps, which would suspend the runs or end a start period. */
  #nowMs(): number {
    return this.#originMs + Math.floor(this.#dependencies.clock.monotonicMs());
  }

  #schedule(): void {
    if (this.#abort.signal.aborted) return;
    const { clock } = this.#dependencies;
    const nowMs = this.#nowMs();
    const { due, nextAtMs } = dueProbes(this.#state, nowMs);
    for (const kind of due) if (!this.#running.has(kind)) void this.#run(kind);
    this.#timer?.cancel();
    this.#timer =
      nextAtMs === null ? null : clock.setTimer(Math.max(1, nextAtMs - nowMs), () => this.#schedule());
  }

  async #resultOf(probe: Probe): Promise<ProbeResult> {
    const { clock, run, wasPaused } = this.#dependencies;
    if (wasPaused?.()) return { passed: false, output: '', wasPaused: true };
    const sinceMs = clock.monotonicMs();
    const result = await run(probe, this.#abort.signal);
    return !result.passed && wasPaused?.(sinceMs) ? { ...result, wasPaused: true } : result;
  }

  async #run(kind: ProbeKind): Promise<void> {
    const probe = this.#state.probes[kind];
    if (probe === undefined) return;
    const { changed } = this.#dependencies;
    this.#running.add(kind);
    const startedAtMs = this.#nowMs();
    const result = await this.#resultOf(probe);
    this.#running.delete(kind);
    if (this.#abort.signal.aborted) return;
    const before = probeHealth(this.#state);
    this.#state = afterProbe(this.#state, kind, result, { startedAtMs, nowMs: this.#nowMs() });
    const hasJustStarted = kind === 'startup' && this.#state.states.startup === undefined;
    if (hasJustStarted || !deepEqual(before, probeHealth(this.#state))) changed();
    this.#schedule();
  }
}
