/**
 * Sees to it that `post_backup` follows `pre_backup`, which may have put an application into a maintenance mode.
 * Invariant: from before the first hook until after the second, a file names the task for the next daemon.
 */
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { abortable } from '../../../base/abort.ts';
import { errorMessage, ignoreMissing } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { isId } from '../../../model/ids.ts';
import type { BackupHooks } from '../../tasks/hooks.ts';

export class OwedHooks {
  readonly #directory: string;
  readonly #runHooks: BackupHooks;
  readonly #log: Logger;
  readonly #abort = new AbortController();
  #caughtUp: Promise<unknown> = Promise.resolve();

  constructor(directory: string, runHooks: BackupHooks, log: Logger) {
    this.#directory = directory;
    this.#runHooks = runHooks;
    this.#log = log;
  }

  readonly run: BackupHooks = async (taskId, hook, signal) => {
    if (!isId(taskId)) return [];
    if (hook === 'postBackup') return await this.#finish(taskId);
    await abortable(signal, () => this.#caughtUp);
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    await writeFile(join(this.#directory, taskId), '');
    return await this.#runHooks(taskId, hook, signal);
  };

  /** Runs those that an earlier daemon left. The worker must know its tasks. */
  start(): void {
    this.#caughtUp = readdir(this.#directory)
      .then((taskIds) => Promise.all(taskIds.map((id) => this.#finish(id))), ignoreMissing)
      .catch((error: unknown) => this.#warn(error));
  }

  /** Leaves those that have not ended to the next daemon. */
  stop(): void {
    this.#abort.abort();
  }

  async #finish(taskId: string): Promise<string[]> {
    const { signal } = this.#abort;
    const failures = await this.#runHooks(taskId, 'postBackup', signal);
    if (signal.aborted) return failures;
    // No operation may be left to report them.
    for (const failure of failures) this.#warn(failure);
    await rm(join(this.#directory, taskId), { force: true }).catch((error: unknown) => this.#warn(error));
    return failures;
  }

  #warn(error: unknown): void {
    this.#log.warn('failed to finish the hooks of a backup', { error: errorMessage(error) });
  }
}
