/**
 * Saves a task's logs before the node removes it, and gives their space back under disk pressure (ADR 186).
 *
 * Invariants:
 * - No failure to save a log keeps its task from being removed. Only the end of the worker does, and the next worker
 *   saves the log again.
 * - Tasks that start come first. A long log waits for them, and a container that is in its own task's way loses all but
 *   the end of its log.
 */
import { mkdir, open, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { abortable, timeLimit } from '../../base/abort.ts';
import { type Clock, sleep } from '../../base/clock.ts';
import { errorMessage, hasCode, SwarmdError, toSwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { Semaphore } from '../../base/semaphore.ts';
import { isDeleted } from '../../model/logs/retention.ts';
import { type LogSource, logSourceOf, mayHaveLogs } from '../../model/logs/search.ts';
import type { Task } from '../../model/objects.ts';
import { podContainers } from '../../model/pod.ts';
import { containerIdOf } from '../../model/slots/kept-container.ts';
import type { LogRequest } from '../../model/task-io.ts';
import { compareTaskStates, isDesired } from '../../model/task-state.ts';
import type { HostMonitor } from '../host-monitor.ts';
import type { Runtime } from '../types.ts';
import { LogWriter } from './file.ts';
import type { LogStore } from './store.ts';

/** How long the removal of a task waits for its logs at most, including the wait for other tasks' logs. */
export const SAVE_MS_MAX = 5 * 60_000;
/** How long a log driver may send nothing. */
export const SAVE_SILENCE_MS = 30_000;
/** How long a log gives way to tasks that start, because reading it takes a core of the engine and one of the daemon. */
export const SAVE_DEFERRAL_MS = 30_000;
/**
 * What is saved of a container whose task waits for its removal, and for how long it waits at most. A save that takes
 * longer keeps nothing, and an engine is slow after a reboot.
 */
export const HASTY_SAVE = { lines: 10_000, ms: 5_000 } as const;
/** So much of a log is read before each look at the other tasks. */
const TURN_CHARACTERS = 64 * 1024;
const DEFERRAL_POLL_MS = 250;
const SAVES_AT_ONCE = 4;
const TIDY_INTERVAL_MS = 60_000;
/** Under disk pressure, the disk is read again after this much was deleted. */
const RELIEF_STEP_BYTES = 32 * 2 ** 20;

export type LogRuntime = Pick<Runtime, 'kind' | 'logs' | 'isLogTrimmed'>;

export interface LogKeeperDependencies {
  readonly store: LogStore;
  readonly runtimes: readonly LogRuntime[];
  readonly clock: Clock;
  readonly log: Logger;
  readonly disk: Pick<HostMonitor, 'isDataDiskLow' | 'isDataDiskStillLow'>;
  /** All tasks on this node, also those that wait for their removal, each with the node's own status. */
  tasks(): readonly Task[];
}

/** Every line of a container. With a position, even an empty one, a pod's container has its previous run too. */
export function wholeLog({ taskId }: LogSource, container: string): LogRequest {
  return { taskId, follow: false, tail: null, sinceMs: null, after: '', ...(container && { container }) };
}

/** The saving of one container's log. */
interface Save {
  readonly task: Task;
  readonly source: LogSource;
  readonly container: string;
  readonly tail: number | null;
  /** On the monotonic clock. */
  readonly defersUntilMs: number;
}

/** Whether the task is on its way to running, or stops, as to make room for its successor. */
function isInTransition(task: Task): boolean {
  const order = compareTaskStates(task.status.state, 'running');
  return isDesired(task) ? order < 0 : order === 0;
}

export class LogKeeper {
  readonly dependencies: LogKeeperDependencies;
  readonly #saves = new Semaphore(SAVES_AT_ONCE);

  constructor(dependencies: LogKeeperDependencies) {
    this.dependencies = dependencies;
  }

  /** Loads the store, and deletes expired logs until `signal` aborts. Never rejects. */
  async run(hasPast: boolean, signal: AbortSignal): Promise<void> {
    const { store, clock } = this.dependencies;
    await store.load(hasPast);
    while (!signal.aborted) {
      await store.tidy();
      await sleep(clock, TIDY_INTERVAL_MS, signal).catch(() => {});
    }
    await store.settled;
  }

  /** Deletes logs while the disk of the data directory is low. */
  async freeSpace(): Promise<void> {
    const { store, disk, log } = this.dependencies;
    const bytes = disk.isDataDiskLow ? store.bytes : 0;
    for (let left = bytes; left > 0 && (await disk.isDataDiskStillLow()); left -= RELIEF_STEP_BYTES)
      await store.tidy(Math.max(0, left - RELIEF_STEP_BYTES));
    if (bytes > 0 && store.bytes < bytes)
      log.warn('the disk is low; deleted logs of removed tasks', { bytes: bytes - store.bytes });
  }

  /**
   * Call it before the task's containers are removed. It rejects only if `signal` aborts.
   * @param isAwaited whether the task goes on after the removal, as with a new container.
   */
  async save(taskId: string, signal: AbortSignal, isAwaited = false): Promise<void> {
    const { store, clock, log, tasks } = this.dependencies;
    const task = tasks().find(({ id }) => id === taskId);
    if (task === undefined || (!mayHaveLogs(task) && containerIdOf(task) === '')) return;
    // It was never meant to have a log, so the logs of its stack lack nothing.
    if (task.spec.logDriver?.name === 'none') return;
    const source = logSourceOf(task);
    const isPassedOn = tasks().some(
      (other) => containerIdOf(other) === source.containerId && other.meta.createdAt > source.createdAt,
    );
    if (isPassedOn) return;
    const pace = isAwaited
      ? { tail: HASTY_SAVE.lines, defersUntilMs: 0 }
      : { tail: null, defersUntilMs: clock.monotonicMs() + SAVE_DEFERRAL_MS };
    const limitMs = isAwaited ? HASTY_SAVE.ms : SAVE_MS_MAX;
    using limit = timeLimit(clock, limitMs, () => new SwarmdError('TIMEOUT', 'it took too long'), signal);
    for (const container of ['', ...podContainers(task.spec).map(({ name }) => name)]) {
      try {
        await abortable(limit.signal, (inner) => {
          const work = (): Promise<void> => this.#saveContainer({ task, source, container, ...pace }, inner);
          return isAwaited ? work() : this.#saves.run(inner, work);
        });
      } catch (error) {
        signal.throwIfAborted();
        // A pod may have ended before this container was created.
        if (hasCode(error, 'NOT_FOUND')) continue;
        log.info('the log of a removed task was not kept whole', {
          task: taskId,
          error: errorMessage(error),
        });
        void store.lose(source, clock.nowMs());
      }
    }
    signal.throwIfAborted();
  }

  /** Whether the log may be kept now. If not, its loss is recorded, unless a user has deleted it. */
  #isWanted(source: LogSource): boolean {
    const { store, disk, clock } = this.dependencies;
    const { maxAgeMs = 0, deletions = [] } = store.policy ?? {};
    if (isDeleted(source, source.createdAt, deletions)) return false;
    if (maxAgeMs > 0 && !disk.isDataDiskLow) return true;
    void store.lose(source, clock.nowMs());
    return false;
  }

  async #saveContainer(save: Save, signal: AbortSignal): Promise<void> {
    const { task, source, container } = save;
    const { store, clock, runtimes } = this.dependencies;
    const runtime = runtimes.find(({ kind }) => kind === task.spec.runtime);
    await store.settled;
    // A removal that has failed is tried again.
    const earlier = store.find(source.containerId, container);
    const isSaved = earlier?.source.taskId === task.id && earlier.savedAt > task.status.at;
    if (runtime === undefined || isSaved || !this.#isWanted(source)) return;
    const description = { source, container, savedAt: clock.nowMs() };
    const path = store.pathOf(source.containerId, container);
    const temporary = `${path}.${task.id}`;
    try {
      await mkdir(dirname(path), { recursive: true, mode: 0o700 });
      await using file = await open(temporary, 'w', 0o600);
      const writer = new LogWriter(file, description);
      const outcome = await this.#copy(runtime, save, writer, signal).catch((error: unknown) =>
        toSwarmdError(error, 'RUNTIME'),
      );
      signal.throwIfAborted();
      if (outcome === 'unwanted') return;
      // What a failing driver has sent is still worth keeping.
      await writer.finish();
      if (writer.span.lines > 0)
        await store.add(temporary, { ...description, ...writer.span, path, bytes: writer.bytes });
      if (outcome !== null) throw outcome;
    } finally {
      await rm(temporary, { force: true });
    }
  }

  async #copy(
    runtime: LogRuntime,
    save: Save,
    writer: LogWriter,
    signal: AbortSignal,
  ): Promise<'unwanted' | null> {
    const { source, container, tail } = save;
    const { store, clock } = this.dependencies;
    const stop = new AbortController();
    const either = AbortSignal.any([signal, stop.signal]);
    const promptly = async <T>(work: () => Promise<T>): Promise<T> => {
      const silent = (): Error => new SwarmdError('TIMEOUT', 'its log driver does not answer');
      using limit = timeLimit(clock, SAVE_SILENCE_MS, silent, signal);
      return await abortable(limit.signal, work);
    };
    const request = { ...wholeLog(source, container), tail, details: true };
    const batches = runtime.logs(request, either)[Symbol.asyncIterator]();
    try {
      const isTrimmed = await promptly(async () => await runtime.isLogTrimmed?.(request, either));
      let [firstMs, lines, characters] = [0, 0, 0];
      for (;;) {
        const next = await promptly(() => batches.next());
        if (next.done === true) break;
        if (!this.#isWanted(source)) return 'unwanted';
        const { records } = next.value;
        if (lines === 0) firstMs = records[0]?.atMs ?? 0;
        if (lines === 0 && isTrimmed === true) void store.lose(source, firstMs);
        lines += records.length;
        // One log must not take the whole budget, and its last lines are worth more than its first.
        if (writer.bytes > (store.policy?.maxBytes ?? 0) / 2) {
          void store.lose(source, writer.span.lastMs);
          await writer.discard();
        }
        await writer.add(records);
        characters += records.reduce((sum, { line }) => sum + line.length + 1, 0);
        if (characters < TURN_CHARACTERS) continue;
        characters = 0;
        await this.#giveWay(save, signal);
      }
      if (lines >= (tail ?? Infinity)) void store.lose(source, firstMs);
      return null;
    } finally {
      stop.abort();
      batches.return?.().catch(() => {});
    }
  }

  /** A log that nobody reads costs the engine nothing. */
  async #giveWay({ source, defersUntilMs }: Save, signal: AbortSignal): Promise<void> {
    const { clock, tasks } = this.dependencies;
    while (clock.monotonicMs() < defersUntilMs && tasks().some(isInTransition) && this.#isWanted(source))
      await sleep(clock, DEFERRAL_POLL_MS, signal);
  }
}
