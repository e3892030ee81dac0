/**
 * Carries out one attempt at a project's commit: it loads and builds the commit, backs up the data, and applies it.
 * Invariants:
 * - The deployment, the source and the record change in one log entry. Everything before that is safe to repeat, so
 *   a new leader starts the attempt again and the commit is deployed once.
 * - Every write holds the source's lock, and is dropped if the attempt was superseded or removed.
 */
import { assertDefined } from '../../../base/assert.ts';
import { type Clock, sleep, type Timer } from '../../../base/clock.ts';
import { escapeText } from '../../../base/control-characters.ts';
import { errorMessage, hasCode } from '../../../base/errors.ts';
import type { Semaphore } from '../../../base/semaphore.ts';
import { type AttemptLog, STORED_LOG_LENGTH_MAX, type StoredAttempt } from '../../../model/follow/attempt.ts';
import {
  type Commit,
  type FollowedSource,
  shortCommit,
  type SourceProblem,
} from '../../../model/follow/source.ts';
import type { StackChanges } from '../../../model/stack/api.ts';
import { stackRestoreCommand } from '../../../model/stack/backups.ts';
import { pinsOf } from '../../../model/stack/project.ts';
import { hasEnded } from '../../../model/volumes/objects.ts';
import { takeBackup } from '../../../projects/backup.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { FollowContext } from '../../calls/context.ts';
import type { LoadedCommit } from '../../calls/repositories.ts';
import { putAttempt, putProblem, putSource } from '../../records/stacks/attempts.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import type { Action } from '../../state/actions.ts';
import { isDue } from '../../state/deadline.ts';
import { runsOnce } from '../../state/dependency-index.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { unsettledOperations } from '../../state/stack-operations.ts';
import { stackInventory } from '../stacks/inventory.ts';
import { deploy, parseTarget, planStack } from '../stacks/methods.ts';
import {
  admittedRemote,
  appliedAttempt,
  appliedSource,
  isRefusal,
  type Prepared,
  prepareCommit,
  problemOf,
} from './commit-request.ts';
import { pullCommit } from './stack-images.ts';
import { appended, restarted, tailOf } from './core/attempt-log.ts';
import { failed, loadOptions } from './core/attempts.ts';
import { filesDigest } from './core/source.ts';
import { loadSource } from './project.ts';
import { findSource } from './source-view.ts';
import { requireSameValues } from './takeover.ts';

/** The leader keeps between this and twice as many characters, for clients that are watching. */
const LIVE_LOG_LENGTH = 131_072;
/** New output is stored after this time. */
const SAVE_MS = 10_000;
const CHECK_MS = 250;
/** After this time a commit replaces a running migration, because the commit may fix a hang. */
const MIGRATION_WAIT_MS = 120_000;

export class AttemptRun {
  readonly #context: FollowContext;
  readonly #clock: Clock;
  readonly #loads: Semaphore;
  readonly #signal: AbortSignal;
  /** Ahead of the stored record. */
  #attempt: StoredAttempt;
  /** By service name. A migration that keeps starting again gets no new time. */
  readonly #awaitedSinceMs = new Map<string, number>();
  #saving: Timer | null = null;
  #changes: StackChanges | null = null;

  /** @param signal must abort as soon as the stored attempt is not preparing any more. */
  constructor(
    context: FollowContext,
    clock: Clock,
    loads: Semaphore,
    { undo: _outdated, ...attempt }: StoredAttempt,
    signal: AbortSignal,
  ) {
    this.#context = context;
    this.#clock = clock;
    this.#loads = loads;
    this.#signal = signal;
    this.#attempt = { ...attempt, state: 'building', log: restarted(attempt.log) };
  }

  get log(): AttemptLog {
    return this.#attempt.log;
  }

  /** What its deployment changes, once that is proposed. */
  get changes(): StackChanges | null {
    return this.#changes;
  }

  /** Rejects if it could not record an outcome. */
  async run(): Promise<void> {
    try {
      const found = await this.#deploy().catch((error: unknown) => this.#problemOf(error));
      if (found === null) return;
      const problem = problemOf(found.reason, found.message, found.commit || this.#attempt.commit.id);
      const { view, nowMs } = this.#context;
      await this.#write(() => [
        ...putProblem(view, this.#source(), problem),
        ...putAttempt(view, failed(this.#record(), problem, nowMs())),
      ]);
    } finally {
      this.#saving?.cancel();
    }
  }

  async #deploy(): Promise<SourceProblem | null> {
    const [context, signal, source] = [this.#context, this.#signal, this.#source()];
    const remote = admittedRemote(context, source);
    if (!remote.ok) return remote.reason;
    if (this.log.end > 0) this.#printLine('Trying again');
    const { undone, commit: at } = this.#attempt;
    if (this.#staysUndone())
      this.#printLine(
        `Commit ${shortCommit(undone ?? '')} was undone, so the values go to commit ${shortCommit(at.id)}, which runs`,
      );
    const places = this.#places();
    const options = loadOptions(source, this.#attempt);
    if (this.#loads.isFull) this.#printLine('Waiting for the builds of other stacks');
    const load = await this.#loads.run(signal, () =>
      loadSource(
        context,
        source,
        { ...remote.value, ...(undone !== undefined && { at }) },
        { ...options, onCommit: (commit) => this.#fetched(commit), onLog: (text) => this.#print(text) },
        signal,
      ),
    );
    if (!load.ok) return load.reason;
    const loaded = load.value;
    this.#attempt = { ...this.#attempt, commit: loaded.commit };
    this.#warnOfValues(loaded);
    // Deploying the same files again would pin newer images, and undo changes by hand.
    if (filesDigest(loaded) === options.appliedDigest)
      return await this.#write(() => this.#passed(loaded.commit));
    const asOwner = { ...context, caller: source.by ?? context.caller };
    await requireSameValues(context.view, source, loaded, (query) => stackInventory(asOwner, query, signal));
    const prepared = await prepareCommit(context, source, loaded, signal);
    await this.#waitForOperations();
    await pullCommit(context, source, prepared.request, signal);
    // A backup may have begun during a long pull.
    await this.#waitForOperations();
    const plan = await planStack(asOwner, prepared.request);
    for (const warning of [...prepared.warnings, ...plan.warnings]) this.#printLine(`warning: ${warning}`);
    const isRetry = source.forcedCommit !== undefined || loaded.commit.id === source.applied.id;
    const hasWork = plan.changes.some(
      ({ action, restarts = [] }) => action !== 'keep' || (isRetry && restarts.length > 0),
    );
    if (hasWork) await this.#backUp(loaded);
    return await context.withLocks('all', async () => {
      signal.throwIfAborted();
      const admitted = admittedRemote(context, this.#source());
      if (!admitted.ok) return admitted.reason;
      if ([...this.#places()].some(([name, nodes]) => (places.get(name) ?? nodes) !== nodes))
        return problemOf(
          'BuildInterrupted',
          'a service moved to another node meanwhile, so the commit will be planned again',
          '',
        );
      const request = parseTarget({ ...prepared.request, retry: hasWork, isRollback: this.#staysUndone() });
      await deploy(context, request, null, signal, (changes) => this.#applied(loaded, prepared, changes));
      return null;
    });
  }

  /** Whether it deploys an earlier commit than the applied one, so that the stack remains rolled back. */
  #staysUndone(): boolean {
    const { undone, commit } = this.#attempt;
    return undone !== undefined && undone !== commit.id;
  }

  /** The nodes to which the services are pinned. A drain moves them with their data, which outdates a plan. */
  #places(): Map<string, string> {
    const { services } = objectsOf(this.#context.view, this.#attempt.stack);
    return new Map(services.map(({ spec }) => [spec.name, pinsOf(spec).join()]));
  }

  async #fetched(commit: Commit): Promise<void> {
    this.#attempt = { ...this.#attempt, commit };
    this.#printLine(`Fetched commit ${shortCommit(commit.id)}: ${commit.subject}`);
    await this.#save();
  }

  #warnOfValues({ valueWarnings }: LoadedCommit): void {
    for (const warning of valueWarnings ?? []) this.#printLine(`warning: ${warning}`);
    if (valueWarnings !== undefined && clusterSupports(this.#context.view, 'followedValues'))
      this.#attempt = { ...this.#attempt, valueWarnings };
  }

  /** Waits for a backup or restore of the stack, and for a migration that the previous commit has started. */
  async #waitForOperations(): Promise<void> {
    const { view, nowMs } = this.#context;
    const { stack } = this.#attempt;
    const migration = (): string | undefined =>
      objectsOf(view, stack).services.find(
        (service) =>
          service.spec.schedule === undefined &&
          runsOnce(view, service) &&
          [...view.tasksOfService(service.id)].some(
            ({ status, meta }) =>
              status.state === 'running' &&
              !isDue(
                Math.min(meta.updatedAt, this.#awaitedSinceMs.get(service.spec.name) ?? Infinity),
                MIGRATION_WAIT_MS,
                nowMs(),
              ),
          ),
      )?.spec.name;
    for (let announced = ''; ; await sleep(this.#clock, CHECK_MS, this.#signal)) {
      const operation = unsettledOperations(view, stack).find((one) => !hasEnded(one));
      const awaited = operation ? `the stack's ${operation.kind}` : migration();
      if (awaited === undefined) return;
      if (operation === undefined) this.#awaitedSinceMs.getOrInsert(awaited, nowMs());
      if (awaited !== announced) this.#printLine(`Waiting for ${awaited} to end`);
      announced = awaited;
    }
  }

  async #backUp({ backup }: LoadedCommit): Promise<void> {
    if (backup === undefined) return;
    this.#attempt = { ...this.#attempt, state: 'backing-up' };
    await this.#save();
    const callAs = assertDefined(this.#context.callAs, 'a leader can call the API');
    const caller = this.#source().by ?? this.#context.caller;
    const id = await takeBackup(
      {
        api: { call: (method, params) => callAs(caller, method, params, this.#signal) as never },
        clock: this.#clock,
        interrupt: this.#signal,
        report: (_kind, text) => this.#printLine(text),
      },
      backup,
    );
    const undo = id === null ? {} : { undo: stackRestoreCommand(backup.stack, id) };
    this.#attempt = { ...this.#attempt, state: 'building', ...undo };
  }

  #passed(commit: Commit): Action[] {
    const { view, nowMs } = this.#context;
    const { problem: _over, ...source } = this.#source();
    return [
      putSource(view, { ...source, applied: { ...source.applied, ...commit, at: nowMs() } }),
      ...putAttempt(view, appliedAttempt(this.#context, this.#record(), null)),
    ];
  }

  /** Sees the state after the deployment. */
  #applied(loaded: LoadedCommit, prepared: Prepared, changes: StackChanges): Action[] {
    const [context, former] = [this.#context, this.#source()];
    const { view } = context;
    const warnings = [...prepared.warnings, ...changes.warnings];
    this.#changes = { ...changes, warnings };
    const source = appliedSource(context, former, loaded, warnings);
    const attempt = appliedAttempt(context, this.#record(), changes);
    if (this.#staysUndone()) return [...putProblem(view, former, undefined), ...putAttempt(view, attempt)];
    // Without a new watch, a failed version that could not be rolled back is still deployed.
    const failure = view.get('stack', source.id)?.atomic?.state === 'rollback-failed' && former.failure;
    return [putSource(view, { ...source, ...(failure && { failure }) }), ...putAttempt(view, attempt)];
  }

  #problemOf(error: unknown): SourceProblem {
    if (this.#signal.aborted || hasCode(error, 'NO_LEADER', 'OUTCOME_UNKNOWN')) throw error;
    const reason =
      this.#attempt.state === 'backing-up'
        ? 'BackupFailed'
        : isRefusal(error)
          ? ((error.details['sourceProblem'] as SourceProblem['reason'] | undefined) ?? 'Refused')
          : 'BuildInterrupted';
    return problemOf(reason, errorMessage(error), '');
  }

  #source(): FollowedSource {
    return findSource(this.#context.view, this.#attempt.stack);
  }

  #printLine(line: string): void {
    this.#print(`${/(?:^|\n)$/.test(this.log.text.slice(-1)) ? '' : '\n'}${line}\n`);
  }

  #print(text: string): void {
    if (this.#signal.aborted) return;
    const log = appended(this.log, escapeText(text).toWellFormed());
    this.#attempt = {
      ...this.#attempt,
      log: log.text.length > 2 * LIVE_LOG_LENGTH ? tailOf(log, LIVE_LOG_LENGTH) : log,
    };
    // If this fails, the next write stores the output.
    this.#saving ??= this.#clock.setTimer(SAVE_MS, () => void this.#save().catch(() => {}));
  }

  #record(): StoredAttempt {
    return { ...this.#attempt, log: tailOf(this.log, STORED_LOG_LENGTH_MAX) };
  }

  #save(): Promise<null> {
    this.#saving?.cancel();
    this.#saving = null;
    return this.#write(() => putAttempt(this.#context.view, this.#record()));
  }

  async #write(build: () => Action[]): Promise<null> {
    const [context, signal] = [this.#context, this.#signal];
    await context.withLocks([`source ${this.#attempt.stack}`], () =>
      commitLatest(context, () => (signal.aborted ? [] : build()), signal),
    );
    return null;
  }
}
