/** The OCI manifest of a stored image, with its layers in their stored forms. */
import { hash } from 'node:crypto';
import type { ImageStore } from './store.ts';

const MANIFEST_TYPE = 'application/vnd.oci.image.manifest.v1+json';
const CONFIG_TYPE = 'application/vnd.oci.image.config.v1+json';
const LAYER_TYPE = 'application/vnd.oci.image.layer.v1.tar';

interface Descriptor {
  readonly mediaType: string;
  readonly digest: string;
  readonly size: number;
}

interface StoredManifest {
  readonly bytes: Buffer;
  readonly descriptor: Descriptor;
  /** The config and the layers. */
  readonly blobs: readonly Descriptor[];
}

export const blobDigest = (bytes: Buffer): string => `sha256:${hash('sha256', bytes)}`;

export async function manifestOf(store: ImageStore, image: string): Promise<StoredManifest> {
  const describe = async (mediaType: string, digest: string): Promise<Descriptor> => ({
    mediaType: store.gzipOf(digest) === undefined ? mediaType : `${mediaType}+gzip`,
    digest: store.fileDigest(digest),
    size: await store.sizeOf(digest),
  });
  const config = await describe(CONFIG_TYPE, image);
  const layers = await Promise.all(
    (store.config(image)?.layers ?? []).map((one) => describe(LAYER_TYPE, one)),
  );
  const bytes = Buffer.from(JSON.stringify({ schemaVersion: 2, mediaType: MANIFEST_TYPE, config, layers }));
  const descriptor = { mediaType: MANIFEST_TYPE, digest: blobDigest(bytes), size: bytes.length };
  return { bytes, descriptor, blobs: [config, ...layers] };
}
