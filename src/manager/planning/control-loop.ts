/**
 * The leader's control loop: after a change or a deadline, it runs every planner and proposes the result.
 * Invariants:
 * - Iterations do not overlap, and each planner sees the effects of the planners before it.
 * - An iteration examines only what changed since the last one. The loop repeats until nothing is left to do.
 * - Timers hold no state: the planners recompute their deadlines from the store.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { LogFields, Logger } from '../../base/log.ts';
import type { Random } from '../../base/random.ts';
import type { Proposer } from '../state/actions.ts';
import type { NamedPlanner } from './phases.ts';
import { type DirtySet, dirtySetOf } from '../state/dirty-set.ts';
import { byNode, gangsLast } from '../state/action-order.ts';
import { hasJumped, type LogClock, withReading } from '../state/log-clock.ts';
import type { PlanTime } from '../state/planner.ts';
import { proposeAll } from '../state/propose-all.ts';
import type { Step, Store } from '../state/store.ts';

export interface ControlLoopDependencies {
  readonly store: Store;
  readonly proposer: Proposer;
  readonly planners: readonly NamedPlanner[];
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** As of the previous leaders' entries; null if this manager has seen none. */
  readonly logClock: LogClock | null;
  /** Called once the whole plan for the state at `index` has been applied, but not during a sweep. */
  readonly onPlanned?: (index: number) => void;
  /** Overrides how many tasks an iteration examines. */
  readonly tasksPerIteration?: number | undefined;
}

/** Delay before planning again after a proposal failed. */
const RETRY_MS = 100;
/** Consecutive rejected plans before a delay, so that a plan that is always rejected cannot fill the log. */
const REJECTIONS_MAX = 10;
/** Longest sleep. It bounds how late a deadline fires if the wall clock is set or the machine suspends. */
const SLEEP_MAX_MS = 60_000;
/** Delay after a bug: a planner threw, or a plan is too large or rejected repeatedly. */
const DEFECT_RETRY_MS = 1_000;

/** Runs planners on the leader until stopped. */
export class ControlLoop {
  readonly #dependencies: ControlLoopDependencies;
  readonly #abort = new AbortController();
  #wakeTimer: Timer | null = null;
  #dirty = true;
  #rejections = 0;
  /** As of the last iteration. */
  #logClock: LogClock;
  #steadySinceMs: number;
  #wake: (() => void) | null = null;
  #running: Promise<void> | null = null;
  #iteration: Promise<unknown> | null = null;
  #held: Promise<unknown> | null = null;

  constructor(dependencies: ControlLoopDependencies) {
    this.#dependencies = dependencies;
    const { logClock, clock } = dependencies;
    const [nowMs, monotonicMs] = [clock.nowMs(), clock.monotonicMs()];
    this.#logClock = withReading(logClock, nowMs, monotonicMs);
    this.#steadySinceMs = nowMs - Math.floor(monotonicMs - this.#logClock.sinceMonotonicMs);
  }

  start(): void {
    this.#running ??= this.#run();
  }

  /** Schedules an iteration. Calls made before it starts are coalesced. */
  wake(): void {
    this.#dirty = true;
    this.#wake?.();
  }

  /** Runs `work` between two iterations. Calls must not overlap. */
  async hold<T>(work: () => Promise<T>): Promise<T> {
    const result = Promise.allSettled([this.#iteration]).then(work);
    this.#held = Promise.allSettled([result]);
    try {
      return await result;
    } finally {
      this.#held = null;
    }
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('the control loop is stopping'));
    this.wake();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { signal } = this.#abort;
    while (!signal.aborted) {
      if (!this.#dirty) await this.#idle();
      if (signal.aborted) break;
      // Yield, so that everything that arrives in this event loop iteration is planned together.
      await new Promise((resolve) => setImmediate(resolve));
      while (this.#held !== null) await this.#held;
      this.#dirty = false;
      this.#wakeTimer?.cancel();
      this.#wakeTimer = null;
      try {
        this.#iteration = this.#iterate(signal);
        await this.#iteration;
      } catch (error) {
        if (signal.aborted) break;
        this.#logDefect('planning failed', error, {});
        this.#wakeAfter(DEFECT_RETRY_MS);
      }
    }
    this.#wakeTimer?.cancel();
  }

  #idle(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = () => {
        this.#wake = null;
        resolve();
      };
    });
  }

  #wakeAfter(delayMs: number): void {
    this.#wakeTimer?.cancel();
    this.#wakeTimer = this.#dependencies.clock.setTimer(delayMs, () => this.wake());
  }

  /** Schedules an iteration at wall-clock time `wakeAt`, or as soon as a clock jump is detected. */
  #wakeAt(wakeAt: number): void {
    const { clock } = this.#dependencies;
    const leftMs = Math.max(1, wakeAt - clock.nowMs());
    this.#wakeTimer?.cancel();
    this.#wakeTimer = clock.setTimer(Math.min(leftMs, SLEEP_MAX_MS), () => {
      if (leftMs <= SLEEP_MAX_MS || this.#hasJumped(clock.nowMs())) this.wake();
      else this.#wakeAt(wakeAt);
    });
  }

  async #iterate(signal: AbortSignal): Promise<void> {
    const { store, clock, log, proposer } = this.#dependencies;
    const nowMs = clock.nowMs();
    const dirtySet = store.derived(dirtySetOf);
    const { index } = store;
    if (this.#hasJumped(nowMs)) {
      // Deadlines computed before the jump may be days away.
      dirtySet.markAll();
      this.#steadySinceMs = nowMs;
    }
    this.#logClock = withReading(this.#logClock, nowMs, clock.monotonicMs());
    const actions = store.tentatively(nowMs, (apply, conclude) =>
      this.#plan(nowMs, dirtySet, apply, conclude),
    );
    const plannedMs = clock.nowMs();
    const wakeAt = dirtySet.nextWake;
    if (wakeAt !== null) this.#wakeAt(wakeAt);
    if (actions.length === 0) {
      this.#dirty ||= dirtySet.hasBacklog;
      if (!dirtySet.isSweeping) this.#dependencies.onPlanned?.(index);
      return;
    }
    const { ordered, joined } = gangsLast(store, byNode(actions));
    const interruption = await proposeAll(proposer, ordered, signal, joined);
    const failed = interruption?.result;
    // Later batches build on earlier ones: a task must not carry a port that its service did not get.
    if (interruption !== null) dirtySet.markActions(interruption.rest);
    this.#dirty = true;
    if (failed === undefined) {
      const times = { planningMs: plannedMs - nowMs, applyingMs: clock.nowMs() - plannedMs };
      log.debug('plan applied', { actions: actions.length, ...times });
      this.#rejections = 0;
      if (!dirtySet.isSweeping) this.#dependencies.onPlanned?.(index);
      return;
    }
    // A rejection means that the state changed, so plan again at once. Other failures mean that the log is unavailable.
    if (failed.kind === 'refused') {
      log.debug('plan refused', { refusal: failed.refusal });
      this.#rejections += 1;
      if (this.#rejections % REJECTIONS_MAX !== 0) return;
      log.warn('plans are being rejected repeatedly', { refusal: failed.refusal, times: this.#rejections });
      this.#dirty = false;
      this.#wakeAfter(DEFECT_RETRY_MS);
      return;
    }
    this.#dirty = false;
    if (failed.kind === 'too-large') log.error('plan too large for the log', { bytes: failed.bytes });
    else log.debug('plan not applied', { outcome: failed });
    this.#wakeAfter(failed.kind === 'too-large' ? DEFECT_RETRY_MS : RETRY_MS);
  }

  /** The time as planners get it, for deadlines outside the loop. */
  time(): PlanTime {
    const nowMs = this.#dependencies.clock.nowMs();
    if (!this.#hasJumped(nowMs)) return { nowMs, steadySinceMs: this.#steadySinceMs };
    this.wake();
    return { nowMs, steadySinceMs: nowMs };
  }

  /** Whether the wall clock was set, or the machine was suspended, since the last iteration. */
  #hasJumped(nowMs: number): boolean {
    return hasJumped(this.#logClock, nowMs, this.#dependencies.clock.monotonicMs());
  }

  /** Runs the planners in order, each on the tentative result of those before it. */
  #plan(nowMs: number, dirtySet: DirtySet, apply: Step, conclude: Step): void {
    const { store, planners, random, log, tasksPerIteration } = this.#dependencies;
    const scope = dirtySet.begin(nowMs, tasksPerIteration);
    const clock = { nowMs, steadySinceMs: this.#steadySinceMs };
    const context = {
      ...clock,
      random,
      committedIndex: store.index,
      ...(scope === undefined ? {} : { scope }),
    };
    let isComplete = true;
    for (const planner of planners) {
      try {
        const plan = planner.plan(store, context);
        for (const note of plan.notes) log.info(note.message, { planner: planner.name, ...note.fields });
        dirtySet.planned(plan);
        const step = planner.concludes ? conclude : apply;
        const refusal = plan.actions.length === 0 ? null : step(plan.actions);
        if (refusal !== null) log.error('plan does not apply', { planner: planner.name, refusal });
      } catch (error) {
        // An object that breaks one planner must not stop the others.
        this.#logDefect('a planner failed', error, { planner: planner.name });
        isComplete = false;
      }
    }
    if (isComplete) dirtySet.end();
    else dirtySet.endFailed(scope, nowMs + DEFECT_RETRY_MS);
  }

  #logDefect(message: string, error: unknown, fields: LogFields): void {
    const stack = error instanceof Error ? error.stack : undefined;
    this.#dependencies.log.error(message, { error: errorMessage(error), stack, ...fields });
  }
}
