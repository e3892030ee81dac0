/** Converts between the store and the archives of `docker save` and `docker load`. */
import { readFile, rm } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { SwarmdError } from '../../base/errors.ts';
import { canonicalReference } from '../../model/image-reference.ts';
import { hexOf } from '../../model/images/reference.ts';
import type { BorrowedChunks, Incoming } from '../verified-files.ts';
import { uncompressed } from './compression.ts';
import { manifestOf } from './manifest.ts';
import type { ImageStore } from './store.ts';

/**
 * Stores the image of an archive that has these layers, and returns its digest. Files are recognized by their content,
 * because every engine version lays the archive out differently. Call it within {@link ImageStore.write}.
 */
export async function importArchive(
  store: ImageStore,
  archive: AsyncIterable<Uint8Array>,
  layers: readonly string[],
): Promise<string> {
  const files = new Map<string, Incoming>();
  const entries = (await import('tar-stream')).extract();
  const unpack = async (): Promise<void> => {
    for await (const entry of entries) {
      const { type, name } = entry.header;
      const isStored = store.hasLayer(name.replace(/^blobs\/sha256\//, 'sha256:'));
      if (type !== 'file' || isStored) entry.resume();
      else files.set(name, await store.receive(uncompressed(entry as AsyncIterable<Buffer>)));
    }
  };
  try {
    const [unpacked, read] = await Promise.allSettled([unpack(), pipeline(archive, entries)]);
    for (const result of [unpacked, read]) if (result.status === 'rejected') throw result.reason;
    const digest = await store.addConfigOf(layers, await configsOf(files));
    if (digest === null) throw new SwarmdError('RUNTIME', 'the engine exported the image without its config');
    await store.addLayersOf(digest, files.values());
    if (!store.isWhole(digest))
      throw new SwarmdError('RUNTIME', 'the engine exported the image without some of its layers');
    return digest;
  } finally {
    for (const { path } of files.values()) await rm(path, { force: true });
  }
}

/** An archive of the containerd store may list several platforms, and attestations. */
async function configsOf(files: ReadonlyMap<string, Incoming>): Promise<Incoming[]> {
  const manifest = files.get('manifest.json');
  const listed: unknown = manifest === undefined ? [] : JSON.parse(await readFile(manifest.path, 'utf8'));
  return ((listed ?? []) as readonly { readonly Config: string }[]).flatMap(
    ({ Config }) => files.get(Config) ?? [],
  );
}

const pathOf = (digest: string): string => `blobs/sha256/${hexOf(digest)}`;

/**
 * The files that make the containerd store keep layers under the digests of their stored files, which the pull of
 * the next image names. Without them it substitutes the compressed copies that it has from a registry.
 */
async function ociLayout(store: ImageStore, digest: string, tag: string): Promise<[string, string][]> {
  const { bytes, descriptor } = await manifestOf(store, digest);
  const annotations = { 'io.containerd.image.name': canonicalReference(tag) };
  return [
    [pathOf(descriptor.digest), bytes.toString()],
    ['index.json', JSON.stringify({ schemaVersion: 2, manifests: [{ ...descriptor, annotations }] })],
    ['oci-layout', JSON.stringify({ imageLayoutVersion: '1.0.0' })],
  ];
}

const TAR_BLOCK_BYTES = 512;

/** A file of an archive. The library writes only the header, because it would queue the borrowed chunks. */
async function* tarFile(name: string, size: number, content: BorrowedChunks | Buffer[]): BorrowedChunks {
  const archive = (await import('tar-stream')).pack();
  archive.entry({ name, size });
  yield await new Promise<Buffer>((resolve) => archive.once('data', (header) => resolve(header as Buffer)));
  yield* content;
  if (size % TAR_BLOCK_BYTES > 0) yield Buffer.alloc(TAR_BLOCK_BYTES - (size % TAR_BLOCK_BYTES));
}

/**
 * An archive that loads a stored image as `tag`.
 * @param omitted how many of the lowest layers to leave out; the classic store does not read those that it has.
 */
export async function* exportArchive(
  store: ImageStore,
  digest: string,
  tag: string,
  omitted: number,
): BorrowedChunks {
  const layers = store.config(digest)?.layers ?? [];
  const fileOf = (blob: string): string => pathOf(store.fileDigest(blob));
  for (const blob of new Set([digest, ...layers.slice(omitted)]))
    yield* tarFile(fileOf(blob), await store.sizeOf(blob), store.read(blob));
  const manifest = [{ Config: pathOf(digest), RepoTags: [tag], Layers: layers.map(fileOf) }];
  const files: [string, string][] = [['manifest.json', JSON.stringify(manifest)]];
  // The containerd store must reject a partial archive, and would accept it as an OCI layout.
  if (omitted === 0) files.push(...(await ociLayout(store, digest, tag)));
  for (const [name, text] of files) yield* tarFile(name, Buffer.byteLength(text), [Buffer.from(text)]);
  yield Buffer.alloc(2 * TAR_BLOCK_BYTES);
}
