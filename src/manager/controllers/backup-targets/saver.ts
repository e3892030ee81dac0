/**
 * Saves the cluster to its backup targets, for one term of leadership.
 * Invariants: a target has one save at a time, and at most one waiting; without a target no timer is set.
 */
import type { Clock } from '../../../base/clock.ts';
import { errorMessage, failedPrecondition, hasCode, SwarmdError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { SnapshotInPieces } from '../../../model/api.ts';
import type { BackupTarget } from '../../../model/volumes/objects.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext } from '../../calls/context.ts';
import type { Action, Change } from '../../state/actions.ts';
import { Rounds } from '../rounds.ts';
import type { ClusterArchive } from './archive.ts';
import { isVerificationDue, saveDueAt, RETRY_MS } from './schedule.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { catalogueOf } from './catalogue.ts';
import { abortable, timeLimit } from '../../../base/abort.ts';

export interface SaverDependencies {
  readonly archive: ClusterArchive;
  checkpoint(): SnapshotInPieces;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Nodes, which have the images, need a moment to connect to a new leader. */
const SLEEP_MIN_MS = 1_000;
/** A clock that was set is noticed after this long. */
const SLEEP_MAX_MS = 600_000;
/** Pruning locks the repository, so it does not follow every save. */
const PRUNE_INTERVAL_MS = 3_600_000;
/** A target that does not answer delays its removal by this long. */
export const LAST_LIST_MS = 10_000;

export class ClusterSaver {
  readonly archive: ClusterArchive;
  readonly #context: ApiContext;
  readonly #dependencies: SaverDependencies;
  readonly #abort = new AbortController();
  /** By target: the end of its work, the save that has not begun, and the monotonic time of its last pruning. */
  readonly #busy = new Map<string, Promise<void>>();
  readonly #waiting = new Map<string, Promise<void>>();
  readonly #prunedAt = new Map<string, number>();
  /** The targets whose waiting save ends with a verification. */
  readonly #toVerify = new Set<string>();
  /** By target for volumes only: the log index of its catalogue, and the monotonic time of the last attempt. */
  readonly #catalogues = new Map<string, { readonly index: number; readonly triedAt: number }>();
  readonly #rounds: Rounds;

  constructor(context: ApiContext, dependencies: SaverDependencies) {
    this.archive = dependencies.archive;
    this.#context = context;
    this.#dependencies = dependencies;
    this.#rounds = new Rounds(dependencies.clock, () => this.#saveDue());
    this.#arm();
  }

  changed(changes: readonly Change[]): void {
    if (changes.some(({ table }) => table === 'backupTarget' || table === 'volumeBackup')) this.#arm();
  }

  async stop(): Promise<void> {
    this.#abort.abort(new SwarmdError('NO_LEADER', 'this manager is not the leader any more; try again'));
    await this.#rounds.stop();
    await Promise.all(this.#busy.values());
  }

  /** Resolves once the target has a state that is no older than this call. */
  save(name: string, { verifies = false } = {}): Promise<void> {
    if (verifies) this.#toVerify.add(name);
    return this.#waiting.getOrInsertComputed(name, () => {
      const saved = Promise.resolve(this.#busy.get(name)).then(async () => {
        this.#waiting.delete(name);
        const isAsked = this.#toVerify.delete(name);
        await this.#save(name);
        if (isAsked) await this.#verify(name, true);
      });
      const ended = saved
        .then(() => this.#verify(name, false))
        .then(() => this.#prune(name))
        .catch((error: unknown) => {
          if (this.#abort.signal.aborted) return;
          const fields = { target: name, error: errorMessage(error) };
          this.#dependencies.log.warn("failed to save or prune the cluster's backups", fields);
        });
      this.#occupy(name, ended);
      return saved;
    });
  }

  /** Resolves once a target for volumes only has the list of its present backups. */
  saveCatalogue(name: string): Promise<void> {
    const [{ view }, { clock, log }, { signal }] = [this.#context, this.#dependencies, this.#abort];
    const saved = Promise.resolve(this.#busy.get(name)).then(async () => {
      const target = view.get('backupTarget', name);
      if (target === undefined || this.#catalogueDueIn(name) === Infinity) return;
      const [{ index }, triedAt] = [view, clock.monotonicMs()];
      this.#catalogues.set(name, { index: 0, triedAt });
      await this.archive.writeCatalogue(target, catalogueOf(view, name), signal);
      this.#catalogues.set(name, { index, triedAt });
    });
    this.#occupy(
      name,
      saved.catch((error: unknown) => {
        if (!signal.aborted)
          log.warn('failed to save the list of backups', { target: name, error: errorMessage(error) });
      }),
    );
    return saved;
  }

  /** Before a removal: resolves once the target lists all its backups. */
  async completeList({ id, cluster, clusterBackup }: BackupTarget, signal: AbortSignal): Promise<void> {
    if (!this.#hasBackupsAfter(id, (cluster ? clusterBackup : this.#catalogues.get(id))?.index ?? 0)) return;
    const late = (): Error => failedPrecondition('the target did not take their list in time');
    using limit = timeLimit(this.#dependencies.clock, LAST_LIST_MS, late, signal);
    await abortable(limit.signal, () => (cluster ? this.save(id) : this.saveCatalogue(id)));
  }

  #hasBackupsAfter(name: string, index: number): boolean {
    const backups = [...this.#context.view.all('volumeBackup')];
    return backups.some(({ target, meta }) => target === name && meta.version > index);
  }

  #occupy(name: string, work: Promise<void>): void {
    const ended = work.finally(() => {
      if (this.#busy.get(name) === ended) this.#busy.delete(name);
      this.#arm();
    });
    this.#busy.set(name, ended);
  }

  #catalogueDueIn(name: string): number {
    const { index = 0, triedAt = -Infinity } = this.#catalogues.get(name) ?? {};
    if (!this.#hasBackupsAfter(name, index)) return Infinity;
    return triedAt + RETRY_MS - this.#dependencies.clock.monotonicMs();
  }

  /** The next save of each idle target. */
  #upcoming(): { readonly target: BackupTarget; readonly inMs: number }[] {
    const { view, nowMs } = this.#context;
    return [...view.all('backupTarget')]
      .filter(({ id }) => !this.#busy.has(id))
      .map((target) => ({
        target,
        inMs: target.cluster ? saveDueAt(view, target, nowMs()) - nowMs() : this.#catalogueDueIn(target.id),
      }))
      .filter(({ target, inMs }) => target.cluster !== undefined || inMs < Infinity);
  }

  #arm(): void {
    for (const { inMs } of this.#upcoming())
      this.#rounds.runWithin(Math.min(Math.max(inMs, SLEEP_MIN_MS), SLEEP_MAX_MS));
  }

  #saveDue(): void {
    for (const { target, inMs } of this.#upcoming())
      if (inMs <= 0) void (target.cluster ? this.save(target.id) : this.saveCatalogue(target.id));
    this.#arm();
  }

  async #save(name: string): Promise<void> {
    const { view, nowMs } = this.#context;
    const { signal } = this.#abort;
    signal.throwIfAborted();
    const target = view.get('backupTarget', name);
    if (target?.cluster === undefined)
      throw failedPrecondition(
        `backup target ${name} takes volumes only; to save the cluster there too, run "swarmd backup-target update ${name} --cluster-schedule @daily"`,
      );
    try {
      const [state, at, images] = [this.#dependencies.checkpoint(), nowMs(), [...view.all('image')]];
      const content = { state, at, images: images.map(({ id }) => id) };
      const { snapshot, missing, isRepaired } = await this.archive.save(target, content, signal);
      const missingImages = images.filter(({ id }) => missing.includes(id)).map(({ pushedAs }) => pushedAs);
      const clusterBackup = {
        at,
        index: state.index,
        snapshot,
        ...(missing.length > 0 && { missingImages }),
      };
      await this.#record(target, { clusterBackup, ...(isRepaired && this.#repaired()) });
    } catch (error) {
      signal.throwIfAborted();
      const [at, message] = [nowMs(), errorMessage(error)];
      const damage = hasCode(error, 'CORRUPT') && { clusterVerified: { at, error: message } };
      await this.#record(target, { clusterFailure: { at, message }, ...damage });
      throw error;
    }
  }

  #repaired(): Pick<BackupTarget, 'clusterRepairedAt'> {
    const { view, nowMs } = this.#context;
    return !clusterSupports(view, 'backupChecks') ? {} : { clusterRepairedAt: nowMs() };
  }

  #record({ id, meta, url }: BackupTarget, outcome: Partial<BackupTarget>): Promise<void> {
    const build = (): Action[] => {
      const current = this.#context.view.get('backupTarget', id);
      if (current?.meta.createdAt !== meta.createdAt || current.url !== url) return [];
      const { clusterFailure: _earlier, ...rest } = current;
      const object = { ...(outcome.clusterBackup ? rest : current), ...outcome };
      return [{ kind: 'update', table: 'backupTarget', object, expect: current.meta.version }];
    };
    return commitLatest(this.#context, build, this.#abort.signal);
  }

  async #verify(name: string, isAsked: boolean): Promise<void> {
    const [{ view, nowMs }, { signal }] = [this.#context, this.#abort];
    const target = view.get('backupTarget', name);
    if (target === undefined || !(isAsked || isVerificationDue(target, nowMs()))) return;
    const repair = async (cause: unknown): Promise<void> => {
      if (!hasCode(cause, 'CORRUPT')) throw cause;
      await this.#save(name);
      const saved = view.get('backupTarget', name) ?? target;
      await this.archive.verify(saved, signal, true);
      if (saved.clusterRepairedAt === target.clusterRepairedAt) await this.#record(target, this.#repaired());
    };
    const error = await this.archive
      .verify(target, signal)
      .catch(repair)
      .then(() => '', errorMessage);
    signal.throwIfAborted();
    await this.#record(target, { clusterVerified: { at: nowMs(), error } });
  }

  async #prune(name: string): Promise<void> {
    const target = this.#context.view.get('backupTarget', name);
    const nowMs = this.#dependencies.clock.monotonicMs();
    if (target === undefined || nowMs < (this.#prunedAt.get(name) ?? -Infinity) + PRUNE_INTERVAL_MS) return;
    // An old state may be the only intact one.
    if (target.clusterVerified?.error) return;
    this.#prunedAt.set(name, nowMs);
    await this.archive.prune(target, this.#abort.signal);
  }
}
