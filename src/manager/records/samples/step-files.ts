/**
 * Mirrors a store on disk, one file for each step.
 * Invariants:
 * - No method throws, and nothing is synced: a damaged file or a full disk costs samples only.
 * - A file of another format has another suffix, and is neither read nor deleted.
 * - While autolock is on, files are encrypted with the keys of the Raft log.
 */
import { mkdir, readdir, readFile, rm, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorMessage } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { Cipher } from '../history/frames.ts';
import { decodeStep, encodeStep, STEP_FORMAT } from './codec.ts';
import type { Step } from './core/step.ts';
import type { StepId, StepStore } from './core/store.ts';

export interface StepFilesOptions {
  readonly directory: string;
  readonly cipher: Cipher;
  /** The space that is left to the Raft log. */
  readonly freeBytes?: number;
}

export const FREE_BYTES = 256 * 1024 * 1024;
const FILE_NAME = new RegExp(`^(\\d)-(\\d+)\\.v${STEP_FORMAT}$`);
/** The first byte of a file. */
const [PLAIN, SEALED] = [0, 1];

export class StepFiles {
  isStored = true;
  readonly #options: StepFilesOptions;
  readonly #store: StepStore;
  readonly #log: Logger;
  /** The steps whose files are out of date, by file name. */
  readonly #stale = new Map<string, StepId>();
  #writing: Promise<void> | null = null;

  constructor(options: StepFilesOptions, store: StepStore, log: Logger) {
    this.#options = options;
    this.#store = store;
    this.#log = log;
  }

  /** Adds the stored steps to the store, and deletes damaged files. */
  async load(nowMs: number, signal: AbortSignal): Promise<void> {
    const { directory, cipher } = this.#options;
    const stale: StepId[] = [];
    let damaged = 0;
    for (const name of (await readdir(directory).catch((): string[] => [])).toSorted()) {
      const match = FILE_NAME.exec(name);
      if (signal.aborted) return;
      if (match === null) continue;
      const id: StepId = [Number(match[1]), Number(match[2])];
      const bytes = await readFile(join(directory, name)).catch(() => null);
      if (bytes === null) continue;
      const [isSealed, body] = [bytes[0] === SEALED, bytes.subarray(1)];
      const plain = isSealed ? cipher.open(body, id[1]) : body;
      const step = plain === null ? null : decodeStep(plain);
      const isIntact = step !== null && step.tier === id[0] && step.startMs === id[1];
      if (isIntact) stale.push(...this.#store.add(step, nowMs).slice(1));
      else damaged++;
      const hasCurrentKey = cipher.isSealing ? isSealed && cipher.isCurrent(body) : !isSealed;
      if (!hasCurrentKey || this.#store.get(id) !== step) stale.push(id);
    }
    if (damaged > 0) this.#log.warn('damaged files of samples were dropped', { files: damaged });
    this.update(stale);
  }

  /** Writes or deletes the files of these steps in the background, and retries those that failed before. */
  update(ids: readonly StepId[]): void {
    for (const id of ids) this.#stale.set(`${id[0]}-${id[1]}.v${STEP_FORMAT}`, id);
    if (this.#stale.size > 0) this.#writing ??= this.#write();
  }

  async flushed(): Promise<void> {
    await this.#writing;
  }

  async #write(): Promise<void> {
    const failed = new Map<string, StepId>();
    let failure: unknown;
    for (const [name, id] of this.#stale) {
      this.#stale.delete(name);
      const path = join(this.#options.directory, name);
      const step = this.#store.get(id);
      try {
        if (step !== undefined && failed.size === 0) await this.#writeStep(path, step);
        // After a failure, files are only deleted: an outdated one may be unencrypted, and takes space.
        else await rm(path, { force: true });
        if (step !== undefined && failed.size > 0) failed.set(name, id);
      } catch (error) {
        failure ??= error;
        await rm(path, { force: true }).catch(() => {});
        if (step !== undefined) failed.set(name, id);
      }
    }
    for (const [name, id] of failed) this.#stale.set(name, id);
    if (failed.size > 0 && this.isStored)
      this.#log.warn('failed to write samples; they are kept in memory', { error: errorMessage(failure) });
    this.isStored = failed.size === 0;
    this.#writing = null;
  }

  async #writeStep(path: string, step: Step): Promise<void> {
    const { directory, cipher, freeBytes = FREE_BYTES } = this.#options;
    await mkdir(directory, { recursive: true, mode: 0o700 });
    const { bavail, bsize } = await statfs(directory);
    if (bavail * bsize < freeBytes) throw new Error('the disk is nearly full');
    const plain = encodeStep(step);
    const body = cipher.isSealing ? cipher.seal(plain, step.startMs) : plain;
    await writeFile(path, Buffer.concat([Uint8Array.of(cipher.isSealing ? SEALED : PLAIN), body]), {
      mode: 0o600,
    });
  }
}
