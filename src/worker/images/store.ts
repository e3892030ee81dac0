/**
 * A node's copies of cluster images, outside its engine: `configs/HEX` and `layers/HEX` (uncompressed tar files), each
 * named by its digest. Images share their layers.
 * Invariants:
 * - A file gets its name only after its digest was checked. Every read checks it again: by its checksum if this
 *   process has checked the digest, and otherwise by the digest.
 * - An image's config is stored before its layers, so that the layers of an interrupted fetch are kept.
 * - No layer is deleted while an image is being written.
 */
import { hash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { copyFile, link, mkdir, readdir, readFile, rename, rm, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { hasCode, ignoreMissing, SwarmdError, systemErrorCode } from '../../base/errors.ts';
import type { ImageReport } from '../../model/images/messages.ts';
import { hexOf, isDigest } from '../../model/images/reference.ts';
import type { Platform } from '../../model/objects.ts';
import { type Incoming, readVerified, receiveFile, RESERVED_BYTES } from '../verified-files.ts';

export const CONFIG_BYTES_MAX = 8 * 1024 * 1024;

export interface ImageConfig {
  readonly platform: Platform;
  /** The digests of the uncompressed layers, lowest first. */
  readonly layers: readonly string[];
}

/** Null if the bytes are not an image's config. */
function parseConfig(bytes: Buffer): ImageConfig | null {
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
  /** The CRC-32 of each layer whose digest this process has checked. */
  readonly #checksums = new Map<string, number>();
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
    for (const layer of this.#checksums.keys()) if (!this.#layers.has(layer)) this.#checksums.delete(layer);
    for (const layer of present.difference(needed)) await rm(this.#path('layers', layer), { force: true });
    await rm(this.incoming, { recursive: true, force: true });
  }

  /** Whether an image was ever written, or begun. */
  get wasUsed(): boolean {
    return existsSync(this.#directory);
  }

  /** The directory of temporary files. */
  get incoming(): string {
    return join(this.#directory, 'incoming');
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
    return (await this.sizeOf(digest)) + (await this.layerBytes(this.config(digest)?.layers ?? []));
  }

  /** The size of those of the layers that the store has. */
  async layerBytes(layers: readonly string[]): Promise<number> {
    const stored = new Set(layers).intersection(this.#layers);
    const sizes = await Promise.all(Array.from(stored, (layer) => this.sizeOf(layer)));
    return sizes.reduce((sum, size) => sum + size, 0);
  }

  /** Yields a config or a layer, as {@link readVerified} does. A damaged one is deleted. */
  async *read(blob: string): AsyncGenerator<Buffer> {
    try {
      const checksum = yield* readVerified(this.#pathOf(blob), blob, this.#checksums.get(blob));
      if (this.#layers.has(blob)) this.#checksums.set(blob, checksum);
    } catch (error) {
      throw await (hasCode(error, 'CORRUPT') ? this.#discard(blob, 'damaged') : this.#lost(blob, error));
    }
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
    return await receiveFile(this.incoming, source);
  }

  async addConfig({ path, digest, bytes }: Incoming): Promise<ImageConfig> {
    const config = bytes > CONFIG_BYTES_MAX ? null : parseConfig(await readFile(path));
    if (config === null) throw new SwarmdError('CORRUPT', `${digest} is not the config of an image`);
    await rename(path, this.#path('configs', digest));
    this.#configs.set(digest, config);
    return config;
  }

  async addLayer({ path, digest, checksum }: Incoming): Promise<void> {
    await rename(path, this.#path('layers', digest));
    this.#layers.add(digest);
    this.#checksums.set(digest, checksum);
  }

  /** Adds the first of the files that is a config with these layers, and returns its digest. */
  async addConfigOf(layers: readonly string[], files: readonly Incoming[]): Promise<string | null> {
    for (const file of files) {
      if (file.bytes > CONFIG_BYTES_MAX) continue;
      if (parseConfig(await readFile(file.path))?.layers.join() !== layers.join()) continue;
      await this.addConfig(file);
      return file.digest;
    }
    return null;
  }

  /** Adds those of the files that are missing layers of an image. */
  async addLayersOf(image: string, files: Iterable<Incoming>): Promise<void> {
    const layers = this.config(image)?.layers ?? [];
    for (const file of files)
      if (layers.includes(file.digest) && !this.hasLayer(file.digest)) await this.addLayer(file);
  }

  /** Adds the files of an image to another store's directory, as hard links if it is on the same file system. */
  async linkInto(digest: string, directory: string): Promise<void> {
    for (const blob of [...(this.config(digest)?.layers ?? []), digest]) {
      const part = blob === digest ? 'configs' : 'layers';
      const [from, to] = [this.#path(part, blob), join(directory, part, hexOf(blob))];
      await mkdir(join(directory, part), { recursive: true, mode: 0o700 });
      await link(from, to).catch((error: unknown) =>
        systemErrorCode(error) === 'EEXIST' ? undefined : copyFile(from, to),
      );
    }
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
