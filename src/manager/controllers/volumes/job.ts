/**
 * The waits, steps and writes of one piece of the volume controller's work.
 * Invariant: its guards are checked after every change of the state and before every write, and abort it for good.
 */
import { abortable, onAbort } from '../../../base/abort.ts';
import { type Clock, sleep } from '../../../base/clock.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { failedPrecondition, SwarmdError, toSwarmdError, hasCode } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { NodeId } from '../../../model/ids.ts';
import { formatDuration } from '../../../model/quantities.ts';
import type { StepName, StepProgress, Steps } from '../../../model/volumes/steps.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { StackContext } from '../../calls/context.ts';
import type { Action } from '../../state/actions.ts';
import type { PlanTime } from '../../state/planner.ts';
import { hostnameOf } from '../../state/hostname.ts';
import { callStep, type StepConnection } from './call-step.ts';
import { nodeRefusal } from './core/records.ts';
import { withPaths } from './core/paths.ts';

export interface VolumeDependencies extends StackContext {
  readonly clock: Clock;
  readonly log: Logger;
  connectionOf(nodeId: NodeId): StepConnection | null;
  planTime(): PlanTime;
  /** False until a forced cluster has recorded its recovery. */
  isReady?(): boolean;
}

/** A step fails if its node says nothing for this long. */
const SILENCE_MAX_MS = 120_000;
/** While others wait, it also fails if it reports the same progress for this long. */
const STALL_MAX_MS = 15 * 60_000;
/** How long a step waits for its node to connect, as after an election. */
const CONNECT_MAX_MS = 30_000;
/** What no change of the state announces, such as a connection, is noticed within this time. */
const POLL_MS = 250;

/** The delays before a step is repeated whose link was cut. */
const RETRY_DELAYS_MS = [1_000, 3_000, 9_000];

/** Says what is wrong, or null. */
type Check = () => string | null;

export class Job {
  progress: StepProgress | null = null;
  /** Whether tasks or operations wait for it, so that a step that makes no progress must end too. */
  isAwaited = false;
  readonly dependencies: VolumeDependencies;
  readonly #abort = new AbortController();
  readonly #listeners = new Set<() => void>();

  constructor(dependencies: VolumeDependencies) {
    this.dependencies = dependencies;
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  abort(reason: string): void {
    this.#abort.abort(failedPrecondition(reason));
  }

  changed(): void {
    try {
      for (const listener of this.#listeners) if (!this.signal.aborted) listener();
    } catch (error) {
      // This runs while the log is applied, which must go on.
      this.#abort.abort(error);
    }
  }

  /** Aborts the job as soon as `check` objects. */
  guard(check: Check, abort = this.#abort): Disposable {
    const listener = (): void => {
      const reason = check();
      if (reason !== null) abort.abort(failedPrecondition(reason));
    };
    listener();
    return this.#listen(listener);
  }

  /** Waits while `check` objects, and shows its reason after `prefix`. Fails after `limitMs`. */
  async until(check: Check, limitMs: number, prefix = 'waiting: '): Promise<void> {
    const { clock } = this.dependencies;
    const endMs = clock.monotonicMs() + limitMs;
    for (;;) {
      this.signal.throwIfAborted();
      const reason = check();
      if (reason === null) return;
      if (clock.monotonicMs() >= endMs)
        throw new SwarmdError('TIMEOUT', `${reason} (waited ${formatDuration(limitMs)})`);
      this.show(prefix + reason);
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = clock.setTimer(POLL_MS, resolve);
      using _change = this.#listen(resolve);
      using _abort = onAbort(this.signal, resolve);
      await promise;
      timer.cancel();
    }
  }

  show(activity: string): void {
    this.progress = { activity, doneBytes: 0, totalBytes: null };
  }

  /** An error names the node, and has its id in `details.nodeId`. */
  async step<N extends StepName>(
    nodeId: NodeId,
    step: N,
    params: Steps[N]['params'],
  ): Promise<Steps[N]['result']> {
    const { dependencies } = this;
    for (const delayMs of RETRY_DELAYS_MS) {
      const connection = dependencies.connectionOf(nodeId);
      try {
        return await this.#attempt(nodeId, step, params);
      } catch (error) {
        if (!hasCode(error, 'UNAVAILABLE')) throw error;
        await sleep(dependencies.clock, delayMs, this.signal);
        // Otherwise a target or an engine is away, and a capture would pause the tasks again in vain.
        if (step !== 'pull' && dependencies.connectionOf(nodeId) === connection) throw error;
      }
    }
    return await this.#attempt(nodeId, step, params);
  }

  async #attempt<N extends StepName>(
    nodeId: NodeId,
    step: N,
    params: Steps[N]['params'],
  ): Promise<Steps[N]['result']> {
    const { view, clock } = this.dependencies;
    const node = `node ${hostnameOf(view, nodeId)}`;
    const connected = (): StepConnection | null => this.dependencies.connectionOf(nodeId);
    await this.until(
      () => ((connected() ?? nodeRefusal(view, nodeId)) ? null : `${node} is not connected`),
      CONNECT_MAX_MS,
    );
    const abort = new AbortController();
    using _job = onAbort(this.signal, () => abort.abort(this.signal.reason));
    using _node = this.guard(() => nodeRefusal(view, nodeId), abort);
    const onSilence = (): void =>
      abort.abort(
        new SwarmdError('TIMEOUT', `${node} has not answered for ${formatDuration(SILENCE_MAX_MS)}`),
      );
    let timer = clock.setTimer(SILENCE_MAX_MS, onSilence);
    let advancedMs = clock.monotonicMs();
    this.show(`working on ${node}`);
    try {
      const connection = connected();
      if (connection === null) throw new SwarmdError('UNAVAILABLE', 'the connection was lost');
      return await abortable(abort.signal, (signal) =>
        callStep(connection, step, withPaths(view, nodeId, params), signal, (progress) => {
          if (signal.aborted) return;
          timer.cancel();
          timer = clock.setTimer(SILENCE_MAX_MS, onSilence);
          if (!deepEqual(progress, this.progress)) advancedMs = clock.monotonicMs();
          else if (this.isAwaited && clock.monotonicMs() - advancedMs >= STALL_MAX_MS)
            abort.abort(
              new SwarmdError('TIMEOUT', `${node} has made no progress for ${formatDuration(STALL_MAX_MS)}`),
            );
          this.progress = progress;
        }),
      );
    } catch (error) {
      abort.signal.throwIfAborted();
      const { code, message, details } = toSwarmdError(error);
      throw new SwarmdError(code, `${node}: ${message}`, { details: { ...details, nodeId } });
    } finally {
      timer.cancel();
    }
  }

  async write(build: () => readonly Action[]): Promise<void> {
    const checked = (): readonly Action[] => {
      this.changed();
      this.signal.throwIfAborted();
      return build();
    };
    await commitLatest(this.dependencies, checked, this.signal);
  }

  #listen(listener: () => void): Disposable {
    this.#listeners.add(listener);
    return { [Symbol.dispose]: () => void this.#listeners.delete(listener) };
  }
}

/** The epoch that the node has, if it refused a step for knowing a later one. */
export function laterEpoch(error: unknown, nodeId: NodeId): number | undefined {
  const { epoch, nodeId: from } = toSwarmdError(error).details;
  return from === nodeId && typeof epoch === 'number' && Number.isInteger(epoch) && epoch < 2 ** 48
    ? epoch
    : undefined;
}
