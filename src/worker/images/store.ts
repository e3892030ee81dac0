/**
 * A node's copies of cluster images, outside its engine: `configs/HEX` and `layers/HEX` (uncompressed tar files), each
 * named by its digest. Images share their layers. A compressed layer is `layers/HEX.GZIPHEX.PLAINBYTES`.
 * Invariants:
 * - A file gets its name only after its digest was checked. Every read checks it again: by its checksum if this
 *   process has checked the digest, and otherwise by the digest.
 * - An image's config is stored before its layers, so that the layers of an interrupted fetch are kept.
 * - No layer is deleted while an image is being written.
 */
import { hash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { copyFile, link, mkdir, readdir, readFile, rename, rm, stat, statfs } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { hasCode, ignoreMissing, SwarmdError, systemErrorCode } from '../../base/errors.ts';
import type { GzipForm, ImageReport } from '../../model/images/messages.ts';
import { hexOf, isDigest } from '../../model/images/reference.ts';
import type { Platform } from '../../model/objects.ts';
import { type Incoming, readVerified, receiveFile, RESERVED_BYTES } from '../verified-files.ts';
import { type IncomingLayer, uncompressed } from './compression.ts';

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

interface StoredFile {
  readonly path: string;
  readonly digest: string;
  readonly gzip: GzipForm | undefined;
}

function fileName(digest: string, gzip: GzipForm | undefined): string {
  return gzip === undefined ? hexOf(digest) : `${hexOf(digest)}.${hexOf(gzip.digest)}.${gzip.plainBytes}`;
}

export class ImageStore {
  readonly #directory: string;
  /** Null for a config that is damaged. */
  readonly #configs = new Map<string, ImageConfig | null>();
  #layers = new Set<string>();
  /** The CRC-32 of each layer whose digest this process has checked. */
  readonly #checksums = new Map<string, number>();
  readonly #gzip = new Map<string, GzipForm>();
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
    const configs = new Set((await this.#list('configs')).map(({ digest }) => digest));
    for (const digest of this.#configs.keys()) if (!configs.has(digest)) this.#configs.delete(digest);
    for (const digest of configs.difference(this.#configs)) {
      const bytes = await readFile(this.#path('configs', digest));
      this.#configs.set(digest, `sha256:${hash('sha256', bytes)}` === digest ? parseConfig(bytes) : null);
    }
    const needed = new Set([...this.#configs.values()].flatMap((config) => config?.layers ?? []));
    const files = await this.#list('layers');
    const kept = new Map(files.filter(({ digest }) => needed.has(digest)).map((file) => [file.digest, file]));
    this.#layers = new Set(kept.keys());
    this.#gzip.clear();
    for (const { digest, gzip } of kept.values()) if (gzip !== undefined) this.#gzip.set(digest, gzip);
    for (const layer of this.#checksums.keys()) if (!this.#layers.has(layer)) this.#checksums.delete(layer);
    for (const file of files) if (kept.get(file.digest) !== file) await rm(file.path, { force: true });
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

  gzipOf(layer: string): GzipForm | undefined {
    return this.#gzip.get(layer);
  }

  /** The digest of what {@link read} yields. */
  fileDigest(blob: string): string {
    return this.#gzip.get(blob)?.digest ?? blob;
  }

  isWhole(digest: string): boolean {
    return this.config(digest)?.layers.every((layer) => this.#layers.has(layer)) ?? false;
  }

  /** The size of the file of a config or a layer. */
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

  /** The uncompressed size of those of the layers that the store has. */
  async layerBytes(layers: readonly string[]): Promise<number> {
    const stored = new Set(layers).intersection(this.#layers);
    const sizes = await Promise.all(
      Array.from(stored, (layer) =>
        this.sizeOf(layer).then((size) => this.#gzip.get(layer)?.plainBytes ?? size),
      ),
    );
    return sizes.reduce((sum, size) => sum + size, 0);
  }

  /** Yields a config or a layer, as {@link readVerified} does. A damaged one is deleted. */
  async *read(blob: string): AsyncGenerator<Buffer> {
    try {
      const checksum = yield* readVerified(
        this.#pathOf(blob),
        this.fileDigest(blob),
        this.#checksums.get(blob),
      );
      if (this.#layers.has(blob)) this.#checksums.set(blob, checksum);
    } catch (error) {
      throw await (hasCode(error, 'CORRUPT') ? this.#discard(blob, 'damaged') : this.#lost(blob, error));
    }
  }

  /** Like {@link read}, but never compressed. */
  async *readPlain(blob: string): AsyncGenerator<Buffer> {
    const stored = this.read(blob);
    let left = this.#gzip.get(blob)?.plainBytes;
    if (left === undefined) return yield* stored;
    async function* copies(): AsyncGenerator<Buffer> {
      for await (const chunk of stored) yield Buffer.from(chunk);
    }
    try {
      for await (const chunk of uncompressed(copies())) {
        // A reader would hang up at the excess, and the damage would never be found.
        if ((left -= chunk.length) < 0) throw await this.#discard(blob, 'damaged');
        yield chunk;
      }
    } catch (error) {
      // The decoder meets damage before the checksum is complete.
      const isDamaged = (error as { code?: unknown }).code === 'Z_DATA_ERROR';
      throw isDamaged ? await this.#discard(blob, 'damaged') : error;
    } finally {
      await stored.return(undefined);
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

  /** The first form of a layer stays, because a reader may have its digest already. */
  async addLayer({ path, digest, checksum, gzip }: IncomingLayer): Promise<void> {
    const target = join(this.#directory, 'layers', fileName(digest, gzip));
    await rename(path, target);
    if (this.#layers.has(digest)) {
      if (target !== this.#path('layers', digest)) await rm(target, { force: true });
      return;
    }
    if (gzip === undefined) this.#gzip.delete(digest);
    else this.#gzip.set(digest, gzip);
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
  async addLayersOf(image: string, files: Iterable<IncomingLayer>): Promise<void> {
    const layers = this.config(image)?.layers ?? [];
    for (const file of files)
      if (layers.includes(file.digest) && !this.hasLayer(file.digest)) await this.addLayer(file);
  }

  /** Adds the files of an image to another store's directory, as hard links if it is on the same file system. */
  async linkInto(digest: string, directory: string): Promise<void> {
    for (const blob of [...(this.config(digest)?.layers ?? []), digest]) {
      const part = blob === digest ? 'configs' : 'layers';
      const from = this.#path(part, blob);
      const to = join(directory, part, basename(from));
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

  async #list(part: 'configs' | 'layers'): Promise<StoredFile[]> {
    const names = (await readdir(join(this.#directory, part)).catch(ignoreMissing)) ?? [];
    return names.flatMap((name) => {
      const [, hex, gzipHex, bytes] = /^([0-9a-f]{64})(?:\.([0-9a-f]{64})\.(\d+))?$/.exec(name) ?? [];
      if (hex === undefined) return [];
      const gzip =
        gzipHex === undefined ? undefined : { digest: `sha256:${gzipHex}`, plainBytes: Number(bytes) };
      return { path: join(this.#directory, part, name), digest: `sha256:${hex}`, gzip };
    });
  }

  #pathOf(blob: string): string {
    return this.#path(this.#configs.has(blob) ? 'configs' : 'layers', blob);
  }

  #path(part: 'configs' | 'layers', digest: string): string {
    return join(this.#directory, part, fileName(digest, this.#gzip.get(digest)));
  }
}
