/** The store in the role of a registry: what it answers to an engine's push or pull of one image. */
import { randomUUID } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { SwarmdError } from '../../base/errors.ts';
import { readBounded } from '../../base/read-bounded.ts';
import { countTransferred } from '../../system/trim-memory.ts';
import { identify, type IncomingLayer, uncompressed } from './compression.ts';
import type { RegistryHandler, RegistryReply, RegistryRequest } from './endpoint.ts';
import type { EngineImage } from './engine.ts';
import { blobDigest, manifestOf } from './manifest.ts';
import { CONFIG_BYTES_MAX, type ImageStore } from './store.ts';

const NOT_FOUND: RegistryReply = { status: 404 };

/** Serves a stored image and nothing else. Returns the digest of its manifest, too. */
export async function pullHandler(
  store: ImageStore,
  image: string,
): Promise<{ readonly digest: string; readonly handle: RegistryHandler }> {
  const { bytes, descriptor, blobs } = await manifestOf(store, image);
  const { digest } = descriptor;
  const parts = [descriptor, ...blobs];
  const layers = new Map(store.config(image)?.layers.map((layer) => [store.fileDigest(layer), layer]));
  const handle: RegistryHandler = async ({ method, name }) => {
    const part = parts.find((one) => one.digest === name);
    if (part === undefined || !['GET', 'HEAD'].includes(method)) return NOT_FOUND;
    const headers = {
      'content-type': part.mediaType,
      'content-length': part.size,
      'docker-content-digest': name,
    };
    return { status: 200, headers, body: name === digest ? [bytes] : store.read(layers.get(name) ?? name) };
  };
  return { digest, handle };
}

/** The parts of an image's manifest. An index of manifests has neither. */
interface Manifest {
  readonly config?: { readonly digest: string };
  readonly layers?: readonly { readonly digest: string }[];
}

/**
 * Receives an image that an engine pushes, once or twice. Use it within {@link ImageStore.write}.
 *
 * An engine asks for a layer by the digest of its compressed form, which the store does not know. So the first push is
 * told that every layer is there. It brings the layers that the engine has never compressed, and a manifest, whose order
 * tells which digests a second push must be told are missing.
 *
 * Invariant: a file is stored under the digest of its own uncompressed bytes, whatever the engine calls it.
 */
export class PushReceiver implements AsyncDisposable {
  readonly #store: ImageStore;
  readonly #image: EngineImage;
  readonly #keepsGzip: boolean;
  readonly #files: IncomingLayer[] = [];
  readonly #manifests: Manifest[] = [];
  /** The digests that the engine gave its uploads. */
  readonly #uploaded = new Set<string>();
  /** The digests that a second push need not upload; null during the first. */
  #unwanted: ReadonlySet<string> | null = null;

  constructor(store: ImageStore, image: EngineImage, keepsGzip: boolean) {
    this.#keepsGzip = keepsGzip;
    this.#store = store;
    this.#image = image;
  }

  readonly handle: RegistryHandler = async (request) => {
    const { method, kind, name, body } = request;
    if (kind === 'blobs/uploads') return await this.#upload(request);
    if (kind === 'blobs' && method === 'HEAD') {
      // In the classic store, the id is the digest of the config.
      const isThere = this.#uploaded.has(name) || (this.#unwanted?.has(name) ?? name !== this.#image.id);
      return isThere ? { status: 200, headers: { 'docker-content-digest': name } } : NOT_FOUND;
    }
    if (kind !== 'manifests' || method !== 'PUT' || body === null) return NOT_FOUND;
    const bytes = await readBounded(body, CONFIG_BYTES_MAX);
    if (bytes === null) throw new SwarmdError('RUNTIME', 'the engine pushed a manifest that is too large');
    this.#manifests.push(JSON.parse(bytes.toString()) as Manifest);
    return { status: 201, headers: { 'docker-content-digest': blobDigest(bytes) } };
  };

  /** Engines send a file in one request: a PATCH, or the closing PUT. */
  async #upload({ method, name, url, body }: RegistryRequest): Promise<RegistryReply> {
    if (method === 'DELETE') return { status: 204 };
    let bytes = 0;
    async function* counted(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
      for await (const chunk of chunks) {
        bytes += chunk.length;
        countTransferred(chunk.length);
        yield chunk;
      }
    }
    if (body !== null) this.#files.push(await this.#receive(counted(body)));
    if (method === 'PUT') {
      const digest = url.searchParams.get('digest') ?? '';
      this.#uploaded.add(digest);
      return { status: 201, headers: { 'docker-content-digest': digest } };
    }
    const id = name || randomUUID();
    const range = `0-${Math.max(0, bytes - 1)}`;
    return { status: 202, headers: { location: new URL(id, url).href, 'docker-upload-uuid': id, range } };
  }

  async #receive(body: AsyncIterable<Buffer>): Promise<IncomingLayer> {
    if (this.#keepsGzip) return await identify(await this.#store.receive(body));
    return await this.#store.receive(uncompressed(body));
  }

  /** Stores what a push has brought. Returns the image's digest, or null if its config is still missing. */
  async keep(): Promise<string | null> {
    const { layers } = this.#image;
    const manifests = this.#manifests.splice(0);
    const candidates = manifests.filter((one) => one.layers?.length === layers.length);
    const configs = candidates.flatMap(({ config }) => config?.digest ?? []);
    const digest =
      configs.find((one) => this.#store.config(one)?.layers.join() === layers.join()) ??
      (await this.#store.addConfigOf(
        layers,
        this.#files.filter((file) => configs.includes(file.digest)),
      ));
    if (digest !== null) await this.#store.addLayersOf(digest, this.#files);
    const has = (layer = ''): boolean =>
      this.#store.hasLayer(layer) || this.#files.some((file) => file.digest === layer);
    const digestsOf = ({ config, layers: listed = [] }: Manifest): string[] => [
      ...(config === undefined ? [] : [config.digest]),
      ...listed.map((one) => one.digest),
    ];
    const wanted = new Set([
      ...(digest === null ? configs : []),
      ...candidates.flatMap((one) =>
        (one.layers ?? []).filter((_, at) => !has(layers[at])).map((layer) => layer.digest),
      ),
    ]);
    this.#unwanted = new Set(manifests.flatMap(digestsOf)).difference(wanted);
    return digest;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { path } of this.#files) await rm(path, { force: true });
  }
}
