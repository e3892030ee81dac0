/**
 * Drives volume operations for one term of leadership, and begins those that policies and drains ask for (ADR 101).
 * Invariants: without managed volumes, policies and such drains there is no timer; a volume is in one run at a time.
 */
import { backoffMs } from '../../../base/backoff.ts';
import { sleep } from '../../../base/clock.ts';
import { errorMessage, hasCode, toSwarmdError } from '../../../base/errors.ts';
import type { NodeId } from '../../../model/ids.ts';
import { deletedVolume } from '../../../model/volumes/checks.ts';
import {
  hasEnded,
  type ManagedVolume,
  type OperationKind,
  type VolumeOperation,
} from '../../../model/volumes/objects.ts';
import type { StepProgress } from '../../../model/volumes/steps.ts';
import { commitLatest } from '../../calls/commit.ts';
import { drainMoves, hasMovingNodes } from '../../planning/volumes/drain.ts';
import { withAudit } from '../../records/audit/changes.ts';
import type { Action, Change } from '../../state/actions.ts';
import {
  managedVolume,
  openOperationOf,
  openOperations,
  hasStatedPolicies,
} from '../../state/managed-volumes.ts';
import { isInDoubt } from '../../state/volume-holds.ts';
import { reportsVolume } from '../../state/volume-index.ts';
import { REPORTED_MS } from '../../state/volume-locations.ts';
import { Rounds } from '../rounds.ts';
import { planAdoptions, runningUser } from './core/adoption.ts';
import { backUpStack, dropSavedRevisions, restoreStack } from './stacks/flows.ts';
import { type Due, nextDue, RETRY_MAX_MS } from './core/due.ts';
import { obstacle, planFailure, planPruning } from './core/outcomes.ts';
import { mayBegin } from './core/queue.ts';
import { MESSAGE_LENGTH_MAX, nodeRefusal, put, refOf, withFailure } from './core/records.ts';
import { planRequest } from './core/requests.ts';
import { planForgetting } from './core/retention.ts';
import { type Chore, choresOf, planChoreEnd, planRefusedChore, planUpkeep } from './core/upkeep.ts';
import { Job, laterEpoch, type VolumeDependencies } from './job.ts';
import { Run } from './run.ts';
import { verify } from './checking.ts';
import { backUp, copy } from './saving.ts';
import { failOver, move, resolveDoubt, restore } from './switching.ts';
import { isRecovering } from '../../state/volume-doubts.ts';
import { defaultTarget } from '../../state/volume-policy.ts';
import { recoveryMove } from '../../planning/volumes/heirs.ts';
import { planNodeNamed } from './core/node-named.ts';

const flows: Readonly<Record<OperationKind, (run: Run) => Promise<void>>> = {
  backup: backUp,
  copy,
  verify,
  move,
  restore,
  failover: failOver,
};

/** Changes are planned together after this delay, since a plan reads every managed volume. */
const BATCH_MS = 1_000;
/** The longest sleep. A clock that was set is noticed then. */
const SLEEP_MAX_MS = 60_000;
/** Earlier failures of a chore are not shown: a node that returns has yet to stop its tasks. */
const SHOWN_FROM_FAILURES = 4;
const WATCHED: ReadonlySet<string> = new Set([
  'cluster',
  'node',
  'service',
  'task',
  'volume',
  'managedVolume',
  'backupTarget',
  'kubernetesObject',
]);

export class VolumeController {
  readonly #dependencies: VolumeDependencies;
  readonly #abort = new AbortController();
  /** By operation id. */
  readonly #runs = new Map<string, Run>();
  /** By node id: each tidies up after one volume at a time. */
  readonly #chores = new Map<string, { readonly job: Job; readonly name: string }>();
  /** By `VOLUME NODE`, the chores that failed, with monotonic times. */
  readonly #postponed = new Map<string, { readonly failures: number; readonly untilMs: number }>();
  readonly #pending = new Set<Promise<void>>();
  readonly #rounds: Rounds;

  constructor(dependencies: VolumeDependencies) {
    this.#dependencies = dependencies;
    this.#rounds = new Rounds(dependencies.clock, () =>
      this.#plan().catch((error: unknown) => this.#onError(error)),
    );
    this.#planIn(0);
  }

  progressOf(operationId: string): StepProgress | null {
    return this.#runs.get(operationId)?.progress ?? null;
  }

  /** The change feed: call after each applied batch. */
  changed(changes: readonly Change[]): void {
    for (const job of this.#jobs()) job.changed();
    if (
      changes.some(
        (one) => one.table === 'volumeOperation' && one.before === null && one.after?.cause !== 'policy',
      )
    )
      this.#planIn(0);
    else if (changes.some(({ table }) => WATCHED.has(table))) this.#planIn(BATCH_MS);
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('no longer the leader'));
    for (const job of this.#jobs()) job.abort('no longer the leader');
    await this.#rounds.stop();
    await Promise.all(this.#pending);
  }

  #jobs(): Job[] {
    return [...this.#runs.values(), ...this.#chores.values().map(({ job }) => job)];
  }

  #planIn(delayMs: number): void {
    const { view } = this.#dependencies;
    const isUsed =
      view.count('managedVolume') + view.count('volumeOperation') > 0 ||
      hasStatedPolicies(view) ||
      defaultTarget(view) !== undefined ||
      isRecovering(view) ||
      hasMovingNodes(view);
    if (isUsed) this.#rounds.runWithin(delayMs);
  }

  #onError(error: unknown): void {
    if (this.#abort.signal.aborted) return;
    this.#dependencies.log.warn('failed to plan volumes', { error: errorMessage(error) });
    this.#planIn(BATCH_MS);
  }

  async #plan(): Promise<void> {
    const { view, clock, random } = this.#dependencies;
    this.#planIn(SLEEP_MAX_MS);
    if (this.#dependencies.isReady?.() === false) return;
    this.#beginRuns();
    for (const { id } of view.all('managedVolume'))
      await this.#writeVolume(id, (volume) => planUpkeep(view, volume, clock.nowMs()));
    for (const { id, recovered } of view.all('managedVolume'))
      if (recovered?.users)
        await this.#writeVolume(id, (volume) => planNodeNamed(view, volume, clock.nowMs(), random));
    await this.#write(() => planAdoptions(view, clock.nowMs(), random));
    await this.#write(() => planPruning(view, clock.nowMs()));
    await this.#write(() => planForgetting(view));
    await dropSavedRevisions(this.#dependencies, this.#abort.signal);
    await this.#request(
      () => drainMoves(view).map((one) => ({ ...one, kind: 'move', cause: 'drain' }) as const)[0],
    );
    for (const { id } of view.all('managedVolume')) {
      this.#beginChores(id);
      await this.#request(() => this.#dueRequest(id));
    }
    await this.#request(() => {
      const next = recoveryMove(view, clock.nowMs());
      return next && { ...next, kind: 'move', cause: 'recovery' };
    });
    this.#beginRuns();
  }

  #write(build: () => readonly Action[], context = this.#dependencies): Promise<void> {
    this.#abort.signal.throwIfAborted();
    return commitLatest(context, build, this.#abort.signal);
  }

  #writeVolume(id: string, build: (volume: ManagedVolume) => readonly Action[]): Promise<void> {
    return this.#write(() => {
      const volume = this.#dependencies.view.get('managedVolume', id);
      return volume === undefined ? [] : build(volume);
    });
  }

  #idleVolume(id: string): ManagedVolume | undefined {
    const { view } = this.#dependencies;
    return openOperationOf(view, id) === undefined ? view.get('managedVolume', id) : undefined;
  }

  #dueRequest(id: string): Due['request'] | undefined {
    const [volume, time] = [this.#idleVolume(id), this.#dependencies.planTime()];
    const due = volume === undefined ? null : nextDue(this.#dependencies.view, volume, time);
    if (due === null || due.at <= time.nowMs) return due?.request;
    this.#planIn(due.at - time.nowMs);
    return undefined;
  }

  /** A refusal is recorded as a failure, which shows it and delays the next attempt. */
  async #request(find: () => Due['request'] | undefined): Promise<void> {
    const { view, clock, random } = this.#dependencies;
    const kind = find()?.kind;
    if (kind === undefined) return;
    const isRoutine = kind === 'backup' || kind === 'copy' || kind === 'verify';
    const build = (): readonly Action[] => {
      const request = find();
      if (request?.kind !== kind) return [];
      const planned = planRequest(view, request, clock.nowMs(), random);
      if (planned.ok) return planned.value.actions;
      const volume = managedVolume(view, request.name, request.node ?? '');
      return volume
        ? [put('managedVolume', withFailure(volume, kind, planned.reason.message, clock.nowMs()))]
        : [];
    };
    await this.#write(
      build,
      isRoutine ? this.#dependencies : withAudit(this.#dependencies, `volume.${kind}`),
    );
  }

  #track(work: Promise<void>, onEnd: () => void, planInMs = 0): void {
    const { clock } = this.#dependencies;
    const pending = work
      .catch(async (error: unknown) => {
        this.#onError(error);
        await sleep(clock, BATCH_MS, this.#abort.signal).catch(() => {});
      })
      .finally(() => {
        this.#pending.delete(pending);
        onEnd();
        this.#beginRuns();
        this.#planIn(planInMs);
      });
    this.#pending.add(pending);
  }

  #beginRuns(): void {
    if (this.#abort.signal.aborted) return;
    const { view } = this.#dependencies;
    const rank = ({ phase, cause }: VolumeOperation): number =>
      phase === 'queued' ? 1 + Number(cause === 'policy') : 0;
    const running = Array.from(this.#runs.values(), (run) => run.operation);
    for (const operation of openOperations(view).sort(
      (a, b) => rank(a) - rank(b) || a.meta.version - b.meta.version || a.volumes.length - b.volumes.length,
    )) {
      const { kind, cause, fromNode, toNode, volumes } = operation;
      const isTidying = (kind === 'copy' ? [...this.#chores.keys()] : [fromNode, toNode]).some((nodeId) =>
        volumes.some(({ name }) => name === this.#chores.get(nodeId)?.name),
      );
      if (isTidying || !mayBegin(view, operation, running)) continue;
      const run = new Run(this.#dependencies, operation, this.#runs);
      running.push(operation);
      this.#runs.set(operation.id, run);
      this.#track(this.#drive(run), () => this.#runs.delete(operation.id), cause === 'policy' ? BATCH_MS : 0);
    }
  }

  /** If the operation is still open afterwards, another run continues it. */
  async #drive(run: Run): Promise<void> {
    const { view, clock, log } = this.#dependencies;
    const { id, kind, fromNode, volumes } = run.operation;
    const isOver = (): boolean => view.get('volumeOperation', id) === undefined || hasEnded(run.operation);
    try {
      run.guard(() => (isOver() ? 'it has ended' : obstacle(view, run.operation)));
      run.signal.throwIfAborted();
      if (run.operation.phase === 'queued') await run.enter('working');
      if (run.operation.whole !== undefined) await (kind === 'backup' ? backUpStack : restoreStack)(run);
      else await (isInDoubt(view, run.operation) ? resolveDoubt : flows[kind])(run);
    } catch (error) {
      const message = errorMessage(run.signal.aborted ? run.signal.reason : error);
      const hasData = run.volumes.every((one) => runningUser(view, one) !== undefined);
      const fault = {
        message,
        isUntouched: run.isUntouched,
        deletedVolume: deletedVolume(error),
        isPauseTooShort: toSwarmdError(error).details['isPauseTooShort'] === true,
        ownerEpoch: hasData ? laterEpoch(error, fromNode) : undefined,
      };
      await this.#write(() => {
        if (isOver()) return [];
        // The owner may have the new data, so the next run asks it again.
        if (run.operation.phase === 'switching' && !run.isUntouched && obstacle(view, run.operation) === null)
          throw error;
        return planFailure(view, run.operation, fault, clock.nowMs());
      });
    }
    const { error } = run.operation;
    const fields = { kind, volumes: volumes.map(({ name }) => name) };
    if (error !== '') log.warn('a volume operation failed', { ...fields, error });
    else if (kind !== 'copy') log.info('a volume operation is done', fields);
  }

  #beginChores(id: string): void {
    const { view, clock } = this.#dependencies;
    const volume = this.#idleVolume(id);
    if (volume === undefined || this.#abort.signal.aborted) return;
    for (const chore of choresOf(view, volume)) {
      const { nodeId } = chore;
      const leftMs = (this.#postponed.get(`${id} ${nodeId}`)?.untilMs ?? -Infinity) - clock.monotonicMs();
      if (leftMs > 0) this.#planIn(leftMs);
      else if (this.#dependencies.connectionOf(nodeId) === null) this.#planIn(BATCH_MS);
      else if (!this.#chores.has(nodeId)) {
        const job = new Job(this.#dependencies);
        job.isAwaited = true;
        this.#chores.set(nodeId, { job, name: volume.name });
        this.#track(this.#tidy(job, volume, chore), () => this.#chores.delete(nodeId));
      }
    }
  }

  async #tidy(job: Job, volume: ManagedVolume, chore: Chore): Promise<void> {
    const { view, clock, log } = this.#dependencies;
    const { nodeId, setsAside, keepsRepository } = chore;
    const key = `${volume.id} ${nodeId}`;
    let keptAs: readonly string[] = [];
    let nodeEpoch: number | undefined;
    try {
      if (setsAside) ({ keptAs } = await job.step(nodeId, 'setAside', { volume: refOf(volume) }));
      await job.step(nodeId, 'discard', { volume: refOf(volume), keepsRepository });
      if (setsAside) await untilUnreported(job, volume.name, nodeId);
    } catch (error) {
      this.#abort.signal.throwIfAborted();
      log.warn('failed to tidy up after a volume', { volume: volume.name, error: errorMessage(error) });
      nodeEpoch = laterEpoch(error, nodeId);
      if (nodeEpoch === undefined) {
        const failures = (this.#postponed.get(key)?.failures ?? 0) + 1;
        // Tasks may wait for data to be set aside.
        const delayMs = backoffMs(failures, BATCH_MS, setsAside ? SLEEP_MAX_MS : RETRY_MAX_MS);
        this.#postponed.set(key, { failures, untilMs: clock.monotonicMs() + delayMs });
        const message = errorMessage(error).slice(0, MESSAGE_LENGTH_MAX);
        if (failures >= SHOWN_FROM_FAILURES && volume.failures.cleanup?.message !== message)
          await this.#writeVolume(volume.id, (latest) => [
            put('managedVolume', withFailure(latest, 'cleanup', message, clock.nowMs())),
          ]);
        return;
      }
    }
    this.#postponed.delete(key);
    await this.#writeVolume(volume.id, (latest) =>
      nodeEpoch === undefined
        ? planChoreEnd(view, latest, chore, keptAs)
        : planRefusedChore(view, latest, chore, nodeEpoch),
    );
  }
}

/** Until then the node counts as a former one, so that nothing takes its last report for the data. */
async function untilUnreported(job: Job, name: string, nodeId: NodeId): Promise<void> {
  const { view } = job.dependencies;
  const isReported = (): boolean => {
    const node = view.get('node', nodeId);
    return node !== undefined && reportsVolume(node, name);
  };
  await job
    .until(() => (isReported() ? `the node still reports volume ${name}` : null), REPORTED_MS)
    .catch((error: unknown) => {
      // A node that is still in contact has another stack's volume of that name.
      const isInContact =
        job.dependencies.connectionOf(nodeId) !== null && nodeRefusal(view, nodeId) === null;
      if (!hasCode(error, 'TIMEOUT') || !isInContact) throw error;
    });
}
