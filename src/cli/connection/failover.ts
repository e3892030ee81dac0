/**
 * The client of a context with several managers (ADR 188).
 * Invariants:
 * - A change goes to a second manager only if the first has said that it did nothing. Otherwise it fails with
 *   OUTCOME_UNKNOWN, and `retryChanges` repeats it if it has an idempotency key.
 * - A channel is opened once.
 * - Once a command has connected to an engine, as for a build, it uses no other engine.
 */
import { errorMessage, hasCode, SwarmdError } from '../../base/errors.ts';
import { thenFollowed } from '../../base/then-followed.ts';
import { contracts } from '../../model/access/permissions.ts';
import type { ApiMethod, ApiParams, ApiResult, ServiceLogBatch, ServiceLogsParams } from '../../model/api.ts';
import { needsSearch } from '../../model/logs/follow.ts';
import type { DaemonConnection, Endpoint } from '../context.ts';
import { ANSWER_MS, type Candidate, PATIENT_ANSWER_MS } from './candidate.ts';
import {
  cannotVerify,
  type ChoiceDependencies,
  FRESH_MS,
  ManagerChoice,
  reasonOf,
} from './manager-choice.ts';

type Work<T> = (manager: Candidate, signal: AbortSignal) => T;
type Watch = NonNullable<DaemonConnection['watch']>;

/** Other methods that reveal a secret may also rotate it. */
function isRead(method: ApiMethod): boolean {
  return contracts[method].effect === 'read' || method === 'cluster.snapshot';
}

/** Whether the manager has refused the call before it did anything. */
function wasRefused(error: unknown): boolean {
  return hasCode(error, 'NO_LEADER', 'NOT_A_MANAGER') || cannotVerify(error);
}

/** Whether the connection broke. An error that a daemon has sent has no cause. */
function wasCutOff(error: unknown): boolean {
  return error instanceof SwarmdError && error.code === 'UNAVAILABLE' && error.cause !== undefined;
}

/** Whether another manager might not have failed. */
function mayBeLocal(error: unknown): boolean {
  return wasRefused(error) || hasCode(error, 'UNAVAILABLE', 'CANCELLED', 'OUTCOME_UNKNOWN');
}

export class Failover {
  readonly choice: ManagerChoice;
  #builder: Candidate | null = null;

  constructor(endpoint: Endpoint, dependencies: ChoiceDependencies) {
    this.choice = new ManagerChoice(endpoint, dependencies);
  }

  async call<M extends ApiMethod>(
    method: M,
    params: ApiParams<M>,
    signal: AbortSignal,
  ): Promise<ApiResult<M>> {
    const work: Work<Promise<ApiResult<M>>> = ({ api }, watched) =>
      api.call(method, params, { signal: watched });
    if (method !== 'image.push') return await this.#run(isRead(method), signal, work);
    const builder = await this.engine(signal);
    using watch = this.choice.watch(builder, PATIENT_ANSWER_MS, signal);
    return await work(builder, watch.signal);
  }

  /** Reads from a manager's engine. */
  async queryEngine<T>(signal: AbortSignal, work: Work<Promise<T>>): Promise<T> {
    if (this.#builder === null) return await this.#run(true, signal, work);
    const builder = await this.engine(signal);
    using watch = this.choice.watch(builder, PATIENT_ANSWER_MS, signal);
    return await work(builder, watch.signal);
  }

  /** The manager whose engine the command uses from now on. Only that engine has what the command builds. */
  async engine(signal: AbortSignal): Promise<Candidate> {
    if (this.#builder === null) {
      const manager = await this.choice.current(signal);
      this.#builder ??= manager;
    }
    const builder = this.#builder;
    try {
      if (!builder.hasAnswered(FRESH_MS)) await builder.check(signal, PATIENT_ANSWER_MS);
      return builder;
    } catch (cause) {
      signal.throwIfAborted();
      const advice = "The command was using that server's engine. Run it again to use another manager";
      throw new SwarmdError('UNAVAILABLE', `${reasonOf(builder.endpoint.host, cause)}\n${advice}`, { cause });
    }
  }

  /** A search that has begun is not continued, because kept logs have no positions. What follows it is. */
  async *serviceLogs(params: ServiceLogsParams, signal: AbortSignal): AsyncGenerator<ServiceLogBatch> {
    const { kept: _kept, ordered: _ordered, ...live } = params;
    if (!needsSearch(params)) return yield* this.#resumedLogs(live, signal);
    const found = this.#stream(signal, ({ api }, watched) =>
      api.serviceLogs({ ...params, follow: false }, { signal: watched }),
    );
    yield* thenFollowed(found, live, (rest) => this.#resumedLogs(rest, signal));
  }

  /** A watch that has begun is not continued. Its reader opens a new one, which begins with the whole summary. */
  watch(params: Parameters<Watch>[0], signal: AbortSignal): ReturnType<Watch> {
    return this.#stream(signal, ({ api }, watched) => api.watch?.(params, { signal: watched }) ?? []);
  }

  /** At another manager, it continues after the last line of each task. */
  async *#resumedLogs(params: ServiceLogsParams, signal: AbortSignal): AsyncGenerator<ServiceLogBatch> {
    const after = { ...params.after };
    for (let failures = 0; ; failures++) {
      const manager = await this.choice.current(signal);
      try {
        using watch = this.choice.watch(manager, ANSWER_MS, signal);
        const resumed = Object.keys(after).length === 0 ? params : { ...params, after: { ...after } };
        for await (const batch of manager.api.serviceLogs(resumed, { signal: watch.signal })) {
          if (batch.kind === 'lines' && after[batch.taskId] !== batch.position) {
            after[batch.taskId] = batch.position;
            failures = 0;
          }
          yield batch;
        }
        return;
      } catch (error) {
        await this.#prepareRepeat(manager, error, failures, signal);
      }
    }
  }

  /** Moves to another manager only before the first message. */
  async *#stream<T>(signal: AbortSignal, open: Work<AsyncIterable<T> | readonly T[]>): AsyncGenerator<T> {
    for (let failures = 0; ; failures++) {
      const manager = await this.choice.current(signal);
      let hasBegun = false;
      try {
        using watch = this.choice.watch(manager, ANSWER_MS, signal);
        for await (const message of open(manager, watch.signal)) {
          hasBegun = true;
          yield message;
        }
        return;
      } catch (error) {
        await this.#prepareRepeat(manager, error, failures, signal);
        if (hasBegun) throw error;
      }
    }
  }

  async #run<T>(isRepeatable: boolean, signal: AbortSignal, work: Work<Promise<T>>): Promise<T> {
    for (let failures = 0; ; failures++) {
      const manager = await this.choice.current(signal);
      try {
        using watch = this.choice.watch(manager, isRepeatable ? ANSWER_MS : PATIENT_ANSWER_MS, signal);
        return await work(manager, watch.signal);
      } catch (error) {
        if (!isRepeatable && !wasRefused(error)) throw await this.#outcomeOf(manager, error, signal);
        await this.#prepareRepeat(manager, error, failures, signal);
      }
    }
  }

  /** Throws unless a repeat may do better. */
  async #prepareRepeat(
    manager: Candidate,
    error: unknown,
    failures: number,
    signal: AbortSignal,
  ): Promise<void> {
    if (signal.aborted || !mayBeLocal(error) || failures >= this.choice.hosts.length) throw error;
    const next = await this.choice.reconsider(manager, signal);
    if (next === manager && !wasCutOff(error) && !this.choice.mayAwaitElection) throw error;
  }

  /** The error for a change that may have been applied. */
  async #outcomeOf(manager: Candidate, error: unknown, signal: AbortSignal): Promise<unknown> {
    if (signal.aborted || !mayBeLocal(error)) return error;
    const next = await this.choice.reconsider(manager, signal).catch(() => null);
    if (hasCode(error, 'OUTCOME_UNKNOWN') || (next === manager && !wasCutOff(error))) return error;
    const message = `the outcome of the change is unknown: ${errorMessage(error)}`;
    return new SwarmdError('OUTCOME_UNKNOWN', message, { cause: error });
  }
}
