/**
 * Holds disk space for the next writes of the Raft log, so that a manager can still report a disk that is full.
 *
 * The space is allocated beyond the end of LevelDB's journal, whose size and content stay the same. Unlike a file that
 * is deleted to make room, it cannot be taken by the program that fills the disk. A copy-on-write file system, or a
 * platform without FFI, gives no such guarantee; the manager then waits for room at once (`full-disk.ts`).
 */
import { open, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock, Timer } from '../../base/clock.ts';
import { loadLibc } from '../../system/libc.ts';

export const HEADROOM_BYTES = 2 ** 20;
const FALLOC_FL_KEEP_SIZE = 1;
/** The time from a write until the space that it took is replaced. */
const RENEW_MS = 2_000;

/** LevelDB's journals in `directory`. It appends to the last one. */
export async function journalsIn(directory: string): Promise<{ path: string; sizeBytes: number }[]> {
  const names = (await readdir(directory)).filter((name) => /^\d+\.log$/.test(name));
  const paths = names.sort((a, b) => parseInt(a, 10) - parseInt(b, 10)).map((name) => join(directory, name));
  return await Promise.all(paths.map(async (path) => ({ path, sizeBytes: (await stat(path)).size })));
}

/** It has no timer while nothing is written. */
export class LogHeadroom {
  readonly #directory: string;
  readonly #clock: Clock;
  #timer: Timer | null = null;
  /** Up to where the space of which journal is allocated. */
  #held = { path: '', endBytes: 0 };

  constructor(directory: string, clock: Clock) {
    this.#directory = directory;
    this.#clock = clock;
  }

  written(): void {
    this.#timer ??= this.#clock.setTimer(RENEW_MS, () => {
      this.#timer = null;
      void this.renew();
    });
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = null;
    this.#held = { path: '', endBytes: 0 };
  }

  /** Never rejects. */
  async renew(): Promise<void> {
    try {
      const journal = (await journalsIn(this.#directory)).at(-1);
      if (journal === undefined) return;
      const { path, sizeBytes } = journal;
      if (path === this.#held.path && this.#held.endBytes - sizeBytes > HEADROOM_BYTES * 0.75) return;
      await using file = await open(path, 'r+');
      const range = [BigInt(sizeBytes), BigInt(HEADROOM_BYTES)] as const;
      if (loadLibc()?.functions.fallocate(file.fd, FALLOC_FL_KEEP_SIZE, ...range) === 0)
        this.#held = { path, endBytes: sizeBytes + HEADROOM_BYTES };
    } catch {
      // LevelDB has replaced the journal meanwhile. The next write tries again.
    }
  }
}
