/** Serves the files of backups. The manager reads the target itself, so the volume's node may be lost. */
import { SwarmdError } from '../base/errors.ts';
import type { ReadableBackup } from '../manager/api/volumes/files.ts';
import type { TaskChannel } from '../model/task-io.ts';
import type { BackupPurpose } from '../model/volumes/files.ts';
import { FrameChannel, unexpectedFrame } from '../worker/runtime/frame-channel.ts';
import { readFiles } from '../worker/volumes/restic/files.ts';
import type { Restic } from '../worker/volumes/restic/restic.ts';

/** Each runs a restic, which has its repository's index in memory. */
export const BACKUP_READERS_MAX = 4;

export class BackupFiles {
  readonly #restic: Restic;
  #readers = 0;

  constructor(restic: Restic) {
    this.#restic = restic;
  }

  open(
    { volume, backup, repository }: ReadableBackup,
    purpose: BackupPurpose,
    outer: AbortSignal,
  ): TaskChannel {
    outer.throwIfAborted();
    if (this.#readers >= BACKUP_READERS_MAX)
      throw new SwarmdError(
        'RESOURCE_EXHAUSTED',
        `this manager is already reading ${BACKUP_READERS_MAX} backups; try again later`,
      );
    this.#readers++;
    const abort = new AbortController();
    const signal = AbortSignal.any([outer, abort.signal]);
    signal.addEventListener('abort', () => this.#readers--, { once: true });
    const read = (args: readonly string[]): AsyncIterable<Uint8Array> =>
      this.#restic.output(repository, args, signal);
    return new FrameChannel({
      async *frames() {
        for await (const bytes of readFiles(read, backup.snapshot, volume.name, purpose))
          yield { kind: 'data', bytes };
      },
      write: (frame) => Promise.reject(unexpectedFrame(frame, 'a backup')),
      end() {},
      release: () => abort.abort(),
    });
  }
}
