/**
 * A node's copies of cluster images, outside its engine: `configs/HEX` and `layers/HEX` (uncompressed tar files), each
 * named by its digest. Images share their layers.
 * Invariants:
 * - A file gets its name only after its digest was checked, and is checked again whenever it is read.
 * - An image's config is stored before its layers, so that the layers of an interrupted fetch are kept.
 * - No layer is deleted while an image is being written.
 */
import { createHash, hash, randomUUID } from 'node:crypto';
import { createWriteStream } from 'node:fs';
import { mkdir, open, readdir, readFile, rename, rm, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { ignoreMissing, SwarmdError, systemErrorCode } from '../../base/errors.ts';
import type { ImageReport } from '../../model/images/messages.ts';
import { hexOf, isDigest } from '../../model/images/reference.ts';
import type { Platform } from '../../model/objects.ts';

export const CONFIG_BYTES_MAX = 8 * 1024 * 1024;
/** Free space that images leave alone: a manager that cannot write its log exits. */
export const RESERVED_BYTES = 512 * 1024 * 1024;
const IO_BYTES = 1024 * 1024;

export interface ImageConfig {
  readonly platform: Platform;
  /** The digests of the uncompressed layers, lowest first. */
  readonly layers: readonly string[];
}

/** A file that was received, and is not part of the store yet. */
export interface Incoming {
  readonly path: string;
  readonly digest: string;
  readonly bytes: number;
}

/** Null if the bytes are not an image's config. */
export function parseConfig(bytes: Buffer): ImageConfig | null {
  try {
    const { os, architecture, rootfs } = JSON.parse(bytes.toString()) as Record<string, unknown>;
    const layers: unknown = (rootfs as { diff_ids?: unknown }).diff_ids ?? [];
    if (!Array.isArray(layers) || !layers.every(isDigest)) return null;
    const word = (value: unknown): string => (typeof value === 'string' ? value : '');
    return { platform: { os: word(os), architecture: word(architecture) }, layers };
  } catch {
    return null;
  }
}

export class ImageStore {
  readonly #directory: string;
  /** Null for a config that is damaged. */
  readonly #configs = new Map<string, ImageConfig | null>();
  #layers = new Set<string>();
  #writers = 0;
  /** A scan or a sweep; writers wait for it. */
  #maintenance: Promise<void> = Promise.resolve();

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Reads the directory again and deletes the files that no image needs, unless an image is being written. */
  tidy(): Promise<void> {
    const done = this.#maintenance.then(() => (this.#writers > 0 ? undefined : this.#tidy()));
    this.#maintenance = done.catch(() => {});
    return done;
  }

  async #tidy(): Promise<void> {
    const configs = new Set(await this.#list('configs'));
    for (const digest of this.#configs.keys()) if (!configs.has(digest)) this.#configs.delete(digest);
    for (const digest of configs.difference(this.#configs)) {
      const bytes = await readFile(this.#path('configs', digest));
      this.#configs.set(digest, `sha256:${hash('sha256', bytes)}` === digest ? parseConfig(bytes) : null);
    }
    const needed = new Set([...this.#configs.values()].flatMap((config) => config?.layers ?? []));
    const present = new Set(await this.#list('layers'));
    this.#layers = present.intersection(needed);
    for (const layer of present.difference(needed)) await rm(this.#path('layers', layer), { force: true });
    await rm(join(this.#directory, 'incoming'), { recursive: true, force: true });
  }

  get report(): ImageReport {
    const digests = [...this.#configs.keys()];
    return {
      whole: digests.filter((digest) => this.isWhole(digest)),
      partial: digests.filter((digest) => !this.isWhole(digest)),
    };
  }

  config(digest: string): ImageConfig | null {
    return this.#configs.get(digest) ?? null;
  }

  hasLayer(layer: string): boolean {
    return this.#layers.has(layer);
  }

  isWhole(digest: string): boolean {
    return this.config(digest)?.layers.every((layer) => this.#layers.has(layer)) ?? false;
  }

  /** The size of a config or a layer. */
  async sizeOf(blob: string): Promise<number> {
    try {
      return (await stat(this.#pathOf(blob))).size;
    } catch (error) {
      throw await this.#lost(blob, error);
    }
  }

  /** The size of what the store has of an image. */
  async storedBytes(digest: string): Promise<number> {
    const layers = new Set(this.config(digest)?.layers).intersection(this.#layers);
    const sizes = await Promise.all([digest, ...layers].map((blob) => this.sizeOf(blob)));
    return sizes.reduce((sum, size) => sum + size, 0);
  }

  /**
   * Yields a config or a layer. A damaged one is deleted, and CORRUPT is thrown in place of its last chunk.
   * @param buffer gives the memory for each chunk. A reader that is done with a chunk when it asks for the next may
   *   give the same every time.
   */
  async *read(blob: string, buffer = (): Buffer => Buffer.allocUnsafe(IO_BYTES)): AsyncGenerator<Buffer> {
    const sum = createHash('sha256');
    let chunk: Buffer;
    try {
      await using file = await open(this.#pathOf(blob));
      let { size: left } = await file.stat();
      for (;;) {
        const read = await file.read(buffer());
        chunk = read.buffer.subarray(0, read.bytesRead);
        sum.update(chunk);
        left -= chunk.length;
        if (left <= 0 || chunk.length === 0) break;
        yield chunk;
      }
    } catch (error) {
      throw await this.#lost(blob, error);
    }
    if (sum.digest('hex') !== hexOf(blob)) throw await this.#discard(blob, 'damaged');
    if (chunk.length > 0) yield chunk;
  }

  /** Runs `work`, which may call {@link receive}, {@link addConfig} and {@link addLayer}. */
  async write<T>(work: () => Promise<T>): Promise<T> {
    this.#writers += 1;
    try {
      await this.#maintenance;
      for (const part of ['configs', 'layers', 'incoming'])
        await mkdir(join(this.#directory, part), { recursive: true, mode: 0o700 });
      return await work();
    } finally {
      this.#writers -= 1;
    }
  }

  /** Throws RESOURCE_EXHAUSTED unless the disk has room for `bytes`. */
  async requireRoom(bytes: number): Promise<void> {
    const { bavail, bsize } = await statfs(this.#directory);
    if (bavail * bsize - bytes >= RESERVED_BYTES) return;
    const megabytes = Math.ceil((bytes + RESERVED_BYTES) / 1e6);
    throw new SwarmdError('RESOURCE_EXHAUSTED', `the image needs ${megabytes} MB free in ${this.#directory}`);
  }

  /** Writes bytes to a temporary file. */
  async receive(source: AsyncIterable<Uint8Array>): Promise<Incoming> {
    const path = join(this.#directory, 'incoming', randomUUID());
    const sum = createHash('sha256');
    let bytes = 0;
    async function* counted(): AsyncGenerator<Uint8Array> {
      for await (const chunk of source) {
        sum.update(chunk);
        bytes += chunk.length;
        yield chunk;
      }
    }
    try {
      await pipeline(counted, createWriteStream(path, { mode: 0o600, flush: true, highWaterMark: IO_BYTES }));
    } catch (error) {
      await rm(path, { force: true });
      throw error;
    }
    return { path, digest: `sha256:${sum.digest('hex')}`, bytes };
  }

  async addConfig({ path, digest, bytes }: Incoming): Promise<ImageConfig> {
    const config = bytes > CONFIG_BYTES_MAX ? null : parseConfig(await readFile(path));
    if (config === null) throw new SwarmdError('CORRUPT', `${digest} is not the config of an image`);
    await rename(path, this.#path('configs', digest));
    this.#configs.set(digest, config);
    return config;
  }

  async addLayer({ path, digest }: Incoming): Promise<void> {
    await rename(path, this.#path('layers', digest));
    this.#layers.add(digest);
  }

  /** Forgets an image. The next {@link tidy} deletes its layers. */
  async remove(digest: string): Promise<void> {
    await rm(this.#path('configs', digest), { force: true });
    this.#configs.delete(digest);
  }

  async #lost(blob: string, error: unknown): Promise<unknown> {
    return systemErrorCode(error) === 'ENOENT' ? await this.#discard(blob, 'gone') : error;
  }

  async #discard(blob: string, state: string): Promise<SwarmdError> {
    // A damaged config keeps its file, so that the image is still reported and removed in time.
    if (this.#configs.has(blob)) this.#configs.set(blob, null);
    else {
      this.#layers.delete(blob);
      await rm(this.#path('layers', blob), { force: true });
    }
    return new SwarmdError('CORRUPT', `the stored file of ${blob} is ${state}`);
  }

  async #list(part: 'configs' | 'layers'): Promise<string[]> {
    const names = (await readdir(join(this.#directory, part)).catch(ignoreMissing)) ?? [];
    return names.map((name) => `sha256:${name}`).filter(isDigest);
  }

  #pathOf(blob: string): string {
    return this.#path(this.#configs.has(blob) ? 'configs' : 'layers', blob);
  }

  #path(part: 'configs' | 'layers', digest: string): string {
    return join(this.#directory, part, hexOf(digest));
  }
}
