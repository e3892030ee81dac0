/** restic's caches of metadata, one for each repository on the network. The least recently used go first. */
import { hash } from 'node:crypto';
import { mkdir, readdir, rm, stat, utimes } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../../base/clock.ts';
import type { Needs } from './confine.ts';

/** Of the caches that are not in use. */
export const CACHE_BYTES_MAX = 1024 ** 3;

export function cacheNeeds(source: string | null): Needs {
  if (source === null) return { args: ['--no-cache'] };
  return { args: ['--cache-dir=/cache'], mounts: [{ source, target: '/cache', options: 'bind' }] };
}

export class Caches {
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #inUse: string[] = [];
  readonly #sizesBytes = new Map<string, number>();
  #trimming: Promise<void> = Promise.resolve();

  constructor(directory: string, clock: Clock) {
    this.#directory = directory;
    this.#clock = clock;
  }

  async use(repository: string, work: (directory: string) => Promise<void>): Promise<void> {
    const path = join(this.#directory, hash('sha256', repository));
    this.#inUse.push(path);
    try {
      await this.#trimming;
      await mkdir(path, { recursive: true, mode: 0o700 });
      const now = new Date(this.#clock.nowMs());
      await utimes(path, now, now);
      await work(path);
    } finally {
      this.#inUse.splice(this.#inUse.indexOf(path), 1);
      this.#sizesBytes.delete(path);
      // A failure here must not fail a backup; the next run trims again.
      await (this.#trimming = this.#trimming.then(() => this.#trim()).catch(() => {}));
    }
  }

  async #trim(): Promise<void> {
    const paths = (await readdir(this.#directory)).map((name) => join(this.#directory, name));
    const caches = await Promise.all(
      paths.map(async (path) => ({ path, usedAt: (await stat(path)).mtimeMs })),
    );
    let leftBytes = CACHE_BYTES_MAX;
    for (const { path } of caches.toSorted((a, b) => b.usedAt - a.usedAt)) {
      if (this.#inUse.includes(path)) continue;
      const bytes = this.#sizesBytes.get(path) ?? (await sizeOf(path));
      if (bytes <= leftBytes) {
        leftBytes -= bytes;
        this.#sizesBytes.set(path, bytes);
      } else {
        this.#sizesBytes.delete(path);
        await rm(path, { recursive: true });
      }
    }
  }
}

async function sizeOf(directory: string): Promise<number> {
  let bytes = 0;
  for (const name of await readdir(directory, { recursive: true }))
    bytes += (await stat(join(directory, name))).size;
  return bytes;
}
