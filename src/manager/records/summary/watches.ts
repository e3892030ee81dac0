/**
 * Serves `cluster.watch` from this manager's replica (ADR 78).
 * Invariant: while nobody watches, there is no listener, no timer and no row.
 */
import { onAbort, timeLimit } from '../../../base/abort.ts';
import { type Clock, sleep } from '../../../base/clock.ts';
import { SwarmdError, toSwarmdError } from '../../../base/errors.ts';
import { tally } from '../../../base/tally.ts';
import type { Caller } from '../../../model/access/caller.ts';
import { authorize } from '../../../model/access/permissions.ts';
import { WATCHES_MAX, type WatchMessage } from '../../../model/summary/api.ts';
import { parseWatchParams } from '../../../model/validation/api-params.ts';
import type { RaftStatus } from '../../../raft/types.ts';
import type { StoreStateMachine } from '../../state/state-machine.ts';
import { Broadcast } from './broadcast.ts';
import { hasAutoscaling, type Measurements } from './rows.ts';

/** How often the leader is asked for the autoscaler's measurements. */
export const MEASURE_MS = 5_000;
/** The longest wait for the leader, after which the replica is used as it is. */
export const LEADER_TIMEOUT_MS = 1_000;

export interface WatchesDependencies {
  readonly clock: Clock;
  readonly stateMachine: Pick<StoreStateMachine, 'store' | 'subscribe'>;
  status(): RaftStatus;
  /** Resolves once the replica has every change that was acknowledged before the call. */
  catchUp(signal: AbortSignal): Promise<unknown>;
  /** Calls `service.autoscaling`. */
  measure(signal: AbortSignal): Promise<unknown>;
}

/** What exists while someone watches. */
interface Session {
  readonly broadcast: Broadcast;
  readonly ended: AbortController;
  /** Settles when the first measurements have arrived, or will not. */
  readonly measured: Promise<void>;
  /** The function that wakes each watch. */
  readonly wakers: Set<() => void>;
}

export class Watches {
  readonly #dependencies: WatchesDependencies;
  readonly #counts = new Map<string, number>();
  #session: Session | null = null;
  #stopped: SwarmdError | null = null;

  constructor(dependencies: WatchesDependencies) {
    this.#dependencies = dependencies;
  }

  /** Ends only by throwing. Watchers of one audience get the same message objects. */
  async *watch(params: unknown, signal: AbortSignal, caller: Caller): AsyncGenerator<WatchMessage> {
    authorize(caller, 'cluster.watch');
    const selection = parseWatchParams(params);
    if (this.#stopped !== null) throw this.#stopped;
    let resume = (): void => {};
    const wake = (): void => resume();
    using cleanup = new DisposableStack();
    cleanup.defer(this.#count(caller));
    const session = (this.#session ??= this.#start());
    session.wakers.add(wake);
    cleanup.defer(() => this.#leave(session, wake));
    using _listener = onAbort(signal, wake);
    await Promise.all([this.#catchUp(), session.measured]);
    session.ended.signal.throwIfAborted();
    const watcher = session.broadcast.join(caller, selection, wake);
    cleanup.defer(() => watcher.leave());
    for (;;) {
      signal.throwIfAborted();
      session.ended.signal.throwIfAborted();
      const message = watcher.take();
      if (message !== undefined) yield message;
      else
        await new Promise<void>((resolve) => {
          resume = resolve;
        });
    }
  }

  /** The leader's measurements; null if it does not answer in time. */
  async measurements(): Promise<Measurements | null> {
    return (await this.#askLeader((signal) => this.#dependencies.measure(signal))) as Measurements | null;
  }

  stop(): void {
    this.#stopped = new SwarmdError('UNAVAILABLE', 'this manager is stopping; try another one');
    if (this.#session !== null) this.#end(this.#session, this.#stopped);
  }

  /** Returns the function that takes the watch off the count. */
  #count({ identityId, name }: Caller): () => void {
    const key = identityId ?? name;
    const count = this.#counts.get(key) ?? 0;
    if (count >= WATCHES_MAX)
      throw new SwarmdError(
        'RESOURCE_EXHAUSTED',
        `${name} has ${WATCHES_MAX} open watches on this manager, which is the limit; close some`,
      );
    this.#counts.set(key, count + 1);
    return () => {
      tally(this.#counts, key, -1);
    };
  }

  #start(): Session {
    const { clock, stateMachine, status } = this.#dependencies;
    const ended = new AbortController();
    const onFailure = (error: unknown): void => this.#end(session, toSwarmdError(error));
    const broadcast = new Broadcast({ clock, stateMachine, status, onFailure });
    const measure = async (): Promise<void> => {
      const measurements = hasAutoscaling(stateMachine.store) ? await this.measurements() : {};
      if (measurements !== null) broadcast.setMeasurements(measurements);
    };
    const session: Session = { broadcast, ended, measured: measure(), wakers: new Set() };
    const keepMeasuring = async (): Promise<never> => {
      for (;;) {
        await sleep(clock, MEASURE_MS, ended.signal);
        await measure();
      }
    };
    keepMeasuring().catch(onFailure);
    return session;
  }

  #leave(session: Session, wake: () => void): void {
    session.wakers.delete(wake);
    if (session.wakers.size === 0) this.#end(session, new SwarmdError('CANCELLED', 'nobody watches'));
  }

  #end(session: Session, reason: SwarmdError): void {
    if (this.#session === session) this.#session = null;
    session.broadcast.stop();
    session.ended.abort(reason);
    for (const wake of session.wakers) wake();
  }

  /** Without a leader the replica serves as it is, unless it is still empty. */
  async #catchUp(): Promise<void> {
    await this.#askLeader((signal) => this.#dependencies.catchUp(signal));
    if (this.#dependencies.stateMachine.store.count('cluster') === 0)
      throw new SwarmdError(
        'NO_LEADER',
        'this manager has no state yet, and no leader to get it from; try another one',
      );
  }

  /** Null on any failure. */
  async #askLeader(ask: (signal: AbortSignal) => Promise<unknown>): Promise<unknown> {
    const { clock, status } = this.#dependencies;
    if (status().leaderId === null) return null;
    const late = (): Error => new SwarmdError('TIMEOUT', 'the leader did not respond');
    using timeout = timeLimit(clock, LEADER_TIMEOUT_MS, late);
    try {
      return await ask(timeout.signal);
    } catch {
      return null;
    }
  }
}
