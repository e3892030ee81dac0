/**
 * Keeps the files of a directory small while containers write to them.
 * Invariants:
 * - It does no work while nobody writes, and one pass in each period however much they write.
 * - A file keeps its inode, which a container has mounted, and its end.
 */
import { type FSWatcher, watch } from 'node:fs';
import { appendFile, open, readdir, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock, Timer } from '../../../base/clock.ts';
import { MESSAGE_BYTES_MAX } from '../../../model/status/termination-messages.ts';

const TRIM_MS = 250;
const TRIM_BYTES = 1_048_576;
const BLOCK_BYTES = 512;

export async function readEnd(path: string, bytesMax: number): Promise<string> {
  await using file = await open(path);
  const position = Math.max(0, (await file.stat()).size - bytesMax);
  const { buffer, bytesRead } = await file.read(Buffer.alloc(bytesMax), 0, bytesMax, position);
  // A writer that keeps its position leaves a hole in a trimmed file.
  return buffer.toString('utf8', 0, bytesRead).replaceAll('\0', '');
}

async function trim(path: string): Promise<void> {
  if ((await stat(path)).blocks * BLOCK_BYTES <= TRIM_BYTES) return;
  const end = await readEnd(path, MESSAGE_BYTES_MAX);
  await truncate(path);
  await appendFile(path, end);
}

export class FileTrimmer {
  readonly #directory: string;
  readonly #clock: Clock;
  #watcher: FSWatcher | undefined;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(directory: string, clock: Clock) {
    this.#directory = directory;
    this.#clock = clock;
    this.#schedule();
  }

  close(): void {
    this.#isClosed = true;
    this.#watcher?.close();
    this.#timer?.cancel();
  }

  #schedule(): void {
    if (!this.#isClosed) this.#timer = this.#clock.setTimer(TRIM_MS, () => void this.#pass());
  }

  async #pass(): Promise<void> {
    // Where the system has no watch to spare, it polls.
    const written = this.#nextWrite().catch(() => {});
    for (const name of await readdir(this.#directory).catch(() => []))
      await trim(join(this.#directory, name)).catch(() => {});
    await written;
    this.#schedule();
  }

  #nextWrite(): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.#watcher = watch(this.#directory, { persistent: false }, resolve).on('error', reject);
    }).finally(() => this.#watcher?.close());
  }
}
