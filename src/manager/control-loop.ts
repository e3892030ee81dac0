/**
 * The leader's control loop: a change or a wake-up lets every planner plan, and the result is proposed.
 *
 * Invariants: one turn at a time; planners of a turn see one another's effect; a turn looks only at what changed since
 * the last one, and the state is read again until nothing is left to do; no timer is state (deadlines come back from
 * the planners).
 */
import type { Clock, Timer } from '../base/clock.ts';
import { errorMessage } from '../base/errors.ts';
import type { LogFields, Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import type { Proposer } from './state/actions.ts';
import type { NamedPlanner } from './forecast/planner-chain.ts';
import { type DirtySet, dirtySetOf } from './state/dirty-set.ts';
import { byNode } from './state/action-order.ts';
import { proposeAll } from './api/propose-all.ts';
import type { Step, Store } from './state/store.ts';

export interface ControlLoopDependencies {
  readonly store: Store;
  readonly proposer: Proposer;
  readonly planners: readonly NamedPlanner[];
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** Wall clock of the last leader minus the monotonic clock here, as far as it was heard; null: it was not. */
  readonly lastClockOffsetMs: number | null;
}

/** Wait after a proposal that could not be made, before planning again, milliseconds. */
const RETRY_MS = 100;
/** Plans refused in a row before the next one waits: a plan that is always refused must not fill the log. */
const REFUSALS_MAX = 10;
/** How far wall clock and monotonic clock may part between two turns before it is a jump, milliseconds. */
const JUMP_MS = 1_000;
/**
 * Longest sleep, milliseconds. What is due at a time of the day is late by no more where the wall clock is set, or the
 * machine sleeps, meanwhile.
 */
const SLEEP_MAX_MS = 60_000;
/** Wait after a defect (a planner that threw, a plan that is refused here or too large), milliseconds. */
const DEFECT_RETRY_MS = 1_000;

/** Runs planners on the leader until stopped. */
export class ControlLoop {
  readonly #dependencies: ControlLoopDependencies;
  readonly #abort = new AbortController();
  #wakeTimer: Timer | null = null;
  #dirty = true;
  #refusals = 0;
  /** Wall clock minus monotonic clock at the last turn, whoever led. */
  #clockOffsetMs: number | null;
  #steadySinceMs = Number.NEGATIVE_INFINITY;
  #wake: (() => void) | null = null;
  #running: Promise<void> | null = null;

  constructor(dependencies: ControlLoopDependencies) {
    this.#dependencies = dependencies;
    this.#clockOffsetMs = dependencies.lastClockOffsetMs;
  }

  start(): void {
    this.#running ??= this.#run();
  }

  /** Plans soon. Cheap: many wake-ups before a turn count as one. */
  wake(): void {
    this.#dirty = true;
    this.#wake?.();
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('the control loop stops'));
    this.wake();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { signal } = this.#abort;
    while (!signal.aborted) {
      if (!this.#dirty) await this.#idle();
      if (signal.aborted) break;
      // Everything that arrives in this event-loop turn is planned together.
      await new Promise((resolve) => setImmediate(resolve));
      this.#dirty = false;
      this.#wakeTimer?.cancel();
      this.#wakeTimer = null;
      try {
        await this.#turn(signal);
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

  /** Plans at `wakeAt` by the wall clock, or as soon as that is seen to have jumped. */
  #wakeAt(wakeAt: number): void {
    const { clock } = this.#dependencies;
    const leftMs = Math.max(1, wakeAt - clock.nowMs());
    this.#wakeTimer?.cancel();
    this.#wakeTimer = clock.setTimer(Math.min(leftMs, SLEEP_MAX_MS), () => {
      if (leftMs <= SLEEP_MAX_MS || this.#movedBy(clock.nowMs()) > JUMP_MS) this.wake();
      else this.#wakeAt(wakeAt);
    });
  }

  async #turn(signal: AbortSignal): Promise<void> {
    const { store, clock, log, proposer } = this.#dependencies;
    const nowMs = clock.nowMs();
    const attention = store.derived(dirtySetOf);
    if (this.#hasJumped(nowMs)) {
      // Wake-up times of before may be days away.
      attention.lookAtEverything();
      this.#steadySinceMs = nowMs;
    }
    const actions = store.tentatively(nowMs, (apply, conclude) =>
      this.#plan(nowMs, attention, apply, conclude),
    );
    const plannedMs = clock.nowMs();
    const wakeAt = attention.nextWake;
    if (wakeAt !== null) this.#wakeAt(wakeAt);
    if (actions.length === 0) {
      this.#dirty ||= attention.isOpen;
      return;
    }
    const interruption = await proposeAll(proposer, byNode(actions), signal);
    const failed = interruption?.result;
    // Later batches build on earlier ones: a task must not carry a port that its service did not get.
    if (interruption !== null) attention.lookAgain(interruption.rest);
    this.#dirty = true;
    if (failed === undefined) {
      const times = { planningMs: plannedMs - nowMs, applyingMs: clock.nowMs() - plannedMs };
      log.debug('plan applied', { actions: actions.length, ...times });
      this.#refusals = 0;
      return;
    }
    // A refusal means the state moved on: plan again at once. Otherwise the log is not available.
    if (failed.kind === 'refused') {
      log.debug('plan refused', { refusal: failed.refusal });
      this.#refusals += 1;
      if (this.#refusals % REFUSALS_MAX !== 0) return;
      log.warn('plans are refused again and again', { refusal: failed.refusal, times: this.#refusals });
      this.#dirty = false;
      this.#wakeAfter(DEFECT_RETRY_MS);
      return;
    }
    this.#dirty = false;
    if (failed.kind === 'too-large') log.error('plan too large for the log', { bytes: failed.bytes });
    else log.debug('plan not applied', { outcome: failed });
    this.#wakeAfter(failed.kind === 'too-large' ? DEFECT_RETRY_MS : RETRY_MS);
  }

  /** Whether the wall clock was set, or the machine slept, since the last turn. */
  #hasJumped(nowMs: number): boolean {
    const offMs = this.#movedBy(nowMs);
    this.#clockOffsetMs = nowMs - this.#dependencies.clock.monotonicMs();
    return offMs > JUMP_MS;
  }

  /** How far the wall clock has moved against the monotonic one since the last turn. */
  #movedBy(nowMs: number): number {
    const offset = nowMs - this.#dependencies.clock.monotonicMs();
    return this.#clockOffsetMs === null ? 0 : Math.abs(offset - this.#clockOffsetMs);
  }

  /** Lets every planner plan on what those before it planned. */
  #plan(nowMs: number, attention: DirtySet, apply: Step, conclude: Step): void {
    const { store, planners, random, log } = this.#dependencies;
    const scope = attention.begin(nowMs);
    const clock = { nowMs, steadySinceMs: this.#steadySinceMs };
    const context = { ...clock, random, ...(scope === undefined ? {} : { scope }) };
    let isWhole = true;
    for (const planner of planners) {
      try {
        const plan = planner.plan(store, context);
        for (const note of plan.notes) log.info(note.message, { planner: planner.name, ...note.fields });
        if (plan.wakes !== undefined) attention.wake(plan.wakes);
        else if (plan.wakeAt !== null) attention.wake([['', plan.wakeAt]]);
        const step = planner.concludes ? conclude : apply;
        const refusal = plan.actions.length === 0 ? null : step(plan.actions);
        if (refusal !== null) log.error('plan does not apply', { planner: planner.name, refusal });
      } catch (error) {
        // One object that one planner cannot cope with must not stop the work of all the others.
        this.#logDefect('a planner failed', error, { planner: planner.name });
        attention.wake([['', nowMs + DEFECT_RETRY_MS]]);
        isWhole = false;
      }
    }
    attention.end();
    if (!isWhole) attention.lookAtEverything();
  }

  #logDefect(message: string, error: unknown, fields: LogFields): void {
    const stack = error instanceof Error ? error.stack : undefined;
    this.#dependencies.log.error(message, { error: errorMessage(error), stack, ...fields });
  }
}
