/**
 * Sees to it that `post_backup` follows `pre_backup`, which may have put an application into a maintenance mode. That mode
 * may be stored in the volume, so a task that ends leaves the hook to its replacement.
 * Invariants: from before the first hook until the second has passed, a file names the task and its slot for the next daemon;
 * no retry runs between the hooks of a later backup.
 */
import { mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { abortable } from '../../../base/abort.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import { writeFileAtomically } from '../../../base/durable-files.ts';
import { errorMessage, ignoreMissing } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { isId } from '../../../model/ids.ts';
import type { Task } from '../../../model/objects.ts';
import type { LocalTask } from '../../core/local-task.ts';
import { namedContainers } from '../../core/pod-checks.ts';
import type { BackupHooks } from '../../tasks/hooks.ts';

const RETRY_MS_MAX = 60_000;
const REPLACEMENT_WAIT_MS = 3_600_000;

export interface OwedHooksDependencies {
  readonly runHooks: BackupHooks;
  readonly clock: Clock;
  readonly log: Logger;
  tasks(): readonly Pick<LocalTask, 'task' | 'status'>[];
}

interface Owed {
  readonly taskId: string;
  readonly slot: string;
  failures: number;
  vacantSinceMs?: number | undefined;
  attempt?: Promise<string[]> | undefined;
  retry?: Timer;
}

const slotOf = ({ serviceId, slot }: Task): string => `${serviceId}.${slot}`;

export class OwedHooks {
  readonly #directory: string;
  readonly #dependencies: OwedHooksDependencies;
  readonly #owed = new Map<string, Owed>();
  /** The slots of the tasks that are between their hooks. */
  readonly #inBackup = new Map<string, string>();
  readonly #abort = new AbortController();
  #loaded: Promise<unknown> = Promise.resolve();

  constructor(directory: string, dependencies: OwedHooksDependencies) {
    this.#directory = directory;
    this.#dependencies = dependencies;
  }

  /** For the node's description, so without the hooks' output. */
  get warnings(): string[] {
    return [...this.#owed.values()]
      .filter(({ failures }) => failures > 0)
      .map(
        ({ taskId }) =>
          `the post_backup hook of task ${taskId} has not passed and is retried, so its application may still be locked; see the node's log`,
      );
  }

  readonly run: BackupHooks = async (taskId, hook, signal) => {
    if (hook === 'postBackup') {
      this.#inBackup.delete(taskId);
      const owed = this.#owed.get(taskId);
      return owed === undefined ? [] : await this.#finish(owed);
    }
    const task = this.#dependencies.tasks().find((one) => one.task?.id === taskId)?.task;
    if (task && [...namedContainers(task.spec)].some(([, { hooks }]) => hooks?.postBackup)) {
      const slot = slotOf(task);
      await this.#loaded;
      this.#inBackup.set(taskId, slot);
      for (const owed of this.#owed.values())
        if (owed.slot === slot) await abortable(signal, async () => await owed.attempt);
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      await writeFileAtomically(join(this.#directory, taskId), slot);
      this.#owed.getOrInsert(taskId, { taskId, slot, failures: 0 });
    }
    return await this.#dependencies.runHooks(taskId, hook, signal);
  };

  /** Runs those that an earlier daemon left. The worker must know its tasks. */
  start(): void {
    const load = async (taskId: string): Promise<void> => {
      const slot = await readFile(join(this.#directory, taskId), 'utf8');
      void this.#finish(this.#owed.getOrInsert(taskId, { taskId, slot, failures: 0 }));
    };
    this.#loaded = readdir(this.#directory)
      .then((names) => Promise.all(names.filter(isId).map(load)), ignoreMissing)
      .catch((error: unknown) => this.#warn(error));
  }

  /** Leaves those that have not passed to the next daemon. */
  stop(): void {
    this.#abort.abort();
    for (const { retry } of this.#owed.values()) retry?.cancel();
  }

  #finish(owed: Owed): Promise<string[]> {
    owed.retry?.cancel();
    return (owed.attempt ??= this.#attempt(owed).finally(() => (owed.attempt = undefined)));
  }

  async #attempt(owed: Owed): Promise<string[]> {
    const { runHooks, tasks, clock } = this.#dependencies;
    const { signal } = this.#abort;
    const running = tasks().flatMap(({ task, status }) =>
      task && slotOf(task) === owed.slot && ['starting', 'running'].includes(status.state) ? task.id : [],
    );
    const target = running.find((id) => id === owed.taskId) ?? running[0];
    const failures =
      target === undefined
        ? [`task ${owed.taskId} ended before its post_backup hook passed, and has no replacement on its node`]
        : await runHooks(target, 'postBackup', signal).catch((error: unknown) => [errorMessage(error)]);
    if (signal.aborted) return failures;
    // No operation may be left to report them.
    for (const failure of failures) this.#warn(failure);
    const nowMs = clock.monotonicMs();
    owed.vacantSinceMs = target === undefined ? (owed.vacantSinceMs ?? nowMs) : undefined;
    if (failures.length > 0 && nowMs - (owed.vacantSinceMs ?? nowMs) < REPLACEMENT_WAIT_MS) {
      owed.failures++;
      this.#retryLater(owed);
    } else {
      await rm(join(this.#directory, owed.taskId)).catch((error: unknown) => this.#warn(error));
      this.#owed.delete(owed.taskId);
    }
    return failures;
  }

  #retryLater(owed: Owed): void {
    owed.retry = this.#dependencies.clock.setTimer(Math.min(RETRY_MS_MAX, 500 * 2 ** owed.failures), () => {
      if ([...this.#inBackup.values()].includes(owed.slot)) this.#retryLater(owed);
      else void this.#finish(owed);
    });
  }

  #warn(error: unknown): void {
    this.#dependencies.log.warn('failed to finish the hooks of a backup', { error: errorMessage(error) });
  }
}
