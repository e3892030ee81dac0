/**
 * Runs the stored attempts for one term of leadership, tries failed ones again, and records how rollouts end.
 * Invariant: a stack has at most one run, which is cancelled as soon as its record is not preparing any more.
 */
import { abortable } from '../../../base/abort.ts';
import { type Clock, sleep } from '../../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import type { AttemptLog, StoredAttempt } from '../../../model/follow/attempt.ts';
import type { StackChanges } from '../../../model/stack/api.ts';
import { withAdmission } from '../../admission/admission.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { FollowContext } from '../../calls/context.ts';
import { withOwnAudit } from '../../records/audit/changes.ts';
import { attemptsOf, putAttempt, putSource } from '../../records/stacks/attempts.ts';
import { deployedServices, objectsOf } from '../../records/stacks/snapshot.ts';
import type { Action, Change } from '../../state/actions.ts';
import { Rounds } from '../rounds.ts';
import { isSteady } from '../stacks/atomic.ts';
import { AttemptRun } from './attempt-run.ts';
import { nameBuiltImages, rebuildLostImages } from './built-images.ts';
import { isPreparing, retryDelayMs, rolloutOutcome } from './core/attempts.ts';

/** Each load has a clone, a process and its build contexts on the leader, until its builds end. */
const LOADS_MAX = 8;
/** The delay after a write that failed. */
const RETRY_MS = 1_000;
/** Changes of nodes and images, which may mean that a built image is lost, are checked together. */
const BATCH_MS = 1_000;
/** How often a failed deployment that was left running is checked. */
const RECOVERY_CHECK_MS = 15_000;
/** A new leader waits up to this long for the nodes, which plan and build with it, to connect. */
const RECONNECT_MS = 10_000;
const RECONNECT_CHECK_MS = 100;

interface Running {
  readonly run: AttemptRun;
  readonly abort: AbortController;
  readonly ended: Promise<void>;
}

interface Dependencies {
  readonly clock: Clock;
  readonly log: Logger;
  /** A push may have had to wait for the run. */
  onEnded(stack: string): void;
}

export class AttemptRunner {
  readonly #context: FollowContext;
  readonly #dependencies: Dependencies;
  readonly #abort = new AbortController();
  readonly #loads = new Semaphore(LOADS_MAX);
  readonly #rounds: Rounds;
  /** By the attempt's id. A cancelled run stays until it has wound down. */
  readonly #runs = new Map<string, Running>();
  readonly #connectedBy: number;

  constructor(context: FollowContext, dependencies: Dependencies) {
    this.#context = context;
    this.#dependencies = dependencies;
    this.#connectedBy = dependencies.clock.monotonicMs() + RECONNECT_MS;
    this.#rounds = new Rounds(dependencies.clock, () => this.#round());
    for (const { id } of context.view.all('attempt')) this.#reconcile(id);
    if (context.view.count('attempt') > 0) this.#rounds.runWithin(0);
  }

  changed(changes: readonly Change[]): void {
    for (const { table, id } of changes) {
      if (table === 'attempt') this.#reconcile(id);
      const isFollowed = (table === 'stack' || table === 'source') && this.#context.view.get('source', id);
      if (isFollowed) this.#rounds.runWithin(0);
      else if ((table === 'node' || table === 'image') && this.#context.view.count('attempt') > 0)
        this.#rounds.runWithin(BATCH_MS);
    }
  }

  logOf(id: string): AttemptLog | undefined {
    const running = this.#runs.get(id);
    return running?.abort.signal.aborted === false ? running.run.log : undefined;
  }

  async changesOf(id: string, signal: AbortSignal): Promise<StackChanges | null> {
    const running = this.#runs.get(id);
    if (running === undefined) return null;
    await abortable(signal, () => running.ended);
    this.#abort.signal.throwIfAborted();
    return running.run.changes;
  }

  async stop(): Promise<void> {
    this.#abort.abort(
      new SwarmdError('NO_LEADER', 'the leader has changed; the next one continues the commit'),
    );
    for (const { abort } of this.#runs.values()) abort.abort(this.#abort.signal.reason);
    await Promise.all([this.#rounds.stop(), ...Array.from(this.#runs.values(), ({ ended }) => ended)]);
  }

  #reconcile(id: string): void {
    const attempt = this.#context.view.get('attempt', id);
    const running = this.#runs.get(id);
    if (attempt === undefined || !isPreparing(attempt))
      running?.abort.abort(new SwarmdError('CANCELLED', 'the attempt has ended'));
    else if (running === undefined && !this.#abort.signal.aborted) {
      const abort = new AbortController();
      const context = withAdmission(withOwnAudit(this.#context, 'git', 'source.sync'));
      const run = new AttemptRun(context, this.#dependencies.clock, this.#loads, attempt, abort.signal);
      this.#runs.set(id, { run, abort, ended: this.#run(attempt, run, abort.signal) });
    }
  }

  /** Never rejects. */
  async #run({ id, stack, number }: StoredAttempt, run: AttemptRun, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#dependencies;
    try {
      await this.#runs.get(`${stack}/${number - 1}`)?.ended;
      while (clock.monotonicMs() < this.#connectedBy && this.#lacksNodes())
        await sleep(clock, RECONNECT_CHECK_MS, signal);
      signal.throwIfAborted();
      await run.run();
    } catch (error) {
      if (!signal.aborted) log.warn('failed to record a commit', { stack, error: errorMessage(error) });
      await sleep(clock, RETRY_MS, signal).catch(() => {});
    }
    this.#runs.delete(id);
    this.#reconcile(id);
    this.#rounds.runWithin(0);
    this.#dependencies.onEnded(stack);
  }

  #lacksNodes(): boolean {
    const context = this.#context;
    return [...context.view.all('node')].some(
      ({ id, status }) => status.state !== 'down' && context.connectionOf(id) === null,
    );
  }

  /** Never rejects. */
  async #round(): Promise<void> {
    const [context, { signal }] = [this.#context, this.#abort];
    try {
      for (const { id } of Array.from(context.view.all('source')))
        if (this.#upkeep(id).length > 0)
          await context.withLocks([`source ${id}`], () =>
            commitLatest(context, () => this.#upkeep(id), signal),
          );
    } catch (error) {
      if (!signal.aborted)
        this.#dependencies.log.warn('failed to record a commit', { error: errorMessage(error) });
      this.#rounds.runWithin(RETRY_MS);
    }
  }

  /** What there is to write for a stack. Also schedules the next round. */
  #upkeep(stack: string): Action[] {
    const { view } = this.#context;
    const [source, attempts, nowMs] = [
      view.get('source', stack),
      attemptsOf(view, stack),
      this.#context.nowMs(),
    ];
    const [latest, atomic] = [attempts.at(-1), view.get('stack', stack)?.atomic];
    if (source === undefined || latest === undefined) return [];
    const ended = attempts.flatMap((one): StoredAttempt[] => {
      const outcome = one.state === 'deploying' ? rolloutOutcome(one, atomic) : null;
      return outcome === null ? [] : [{ ...one, ...outcome, endedAt: nowMs }];
    });
    const actions = ended.flatMap((one) => putAttempt(view, one));
    if (source.spec.project === undefined) return actions;
    const rebuild = ended.length === 0 ? rebuildLostImages(view, source, latest, nowMs) : [];
    if (rebuild.length > 0) return rebuild;
    if (ended.some(({ state }) => state === 'deployed')) actions.push(...nameBuiltImages(view, source));
    const failure = ended.findLast(({ revision }) => revision === source.applied.revision)?.problem;
    if (failure !== undefined) actions.push(putSource(view, { ...source, failure }));
    else if (source.failure !== undefined && atomic?.state === 'rollback-failed') {
      // A first deployment may still come up, for example once its database has initialized.
      const { failure: _over, ...recovered } = source;
      if (deployedServices(objectsOf(view, stack)).every((one) => isSteady(view, one, nowMs)))
        actions.push(putSource(view, recovered), ...nameBuiltImages(view, recovered));
      else this.#rounds.runWithin(RECOVERY_CHECK_MS);
    }
    const delayMs = retryDelayMs(source, latest, nowMs);
    if (delayMs > 0) this.#rounds.runWithin(delayMs);
    else {
      const { problem: _retried, endedAt: _open, ...attempt } = latest;
      actions.push(...putAttempt(view, { ...attempt, state: 'building' }));
    }
    return actions;
  }
}
