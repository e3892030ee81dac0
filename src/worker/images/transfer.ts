/**
 * Copies images between the stores of nodes, one RPC stream for each config and layer.
 * Invariants: a holder is not trusted, and only bytes that have the expected digest are stored; a layer that the store
 * has, or that another fetch is receiving, is not requested. Only a manager may name a compressed layer's digest.
 */
import type { Clock } from '../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import {
  type BlobRequest,
  type GzipForm,
  type ImageLocation,
  type ImageSource,
  READ_METHOD,
} from '../../model/images/messages.ts';
import { isDigest } from '../../model/images/reference.ts';
import type { RpcConnection, RpcStream } from '../../rpc/types.ts';
import { fetchAll, fetchFile, messagesOf, sendChunks } from '../verified-files.ts';
import type { IncomingLayer } from './compression.ts';
import { CONFIG_BYTES_MAX, type ImageStore } from './store.ts';

/** Sends a config or a layer of a stored image. The store holds cluster images only. */
export async function sendBlob(
  store: ImageStore,
  { image, blob, acceptsGzip }: BlobRequest,
  stream: RpcStream,
): Promise<void> {
  if (!store.isWhole(image) || (blob !== image && store.config(image)?.layers.includes(blob) !== true))
    throw new SwarmdError('NOT_FOUND', 'it has no copy');
  const gzip = acceptsGzip === true ? store.gzipOf(blob) : undefined;
  if (gzip === undefined) return await sendChunks(stream, store.readPlain(blob));
  await stream.write(gzip);
  await sendChunks(stream, store.read(blob));
}

export interface FetcherDependencies {
  readonly clock: Clock;
  connect(source: ImageSource, signal: AbortSignal): Promise<RpcConnection>;
}

/** One attempt, with one holder. */
interface Attempt {
  readonly image: string;
  readonly connection: RpcConnection;
  readonly signal: AbortSignal;
  readonly acceptsGzip?: boolean;
  /** Called with the size of every message. */
  onBytes(bytes: number): void;
}

export class ImageFetcher {
  readonly #store: ImageStore;
  readonly #dependencies: FetcherDependencies;
  /** The layers that are being received. These promises never reject. */
  readonly #receiving = new Map<string, Promise<unknown>>();

  constructor(store: ImageStore, dependencies: FetcherDependencies) {
    this.#store = store;
    this.#dependencies = dependencies;
  }

  /** Completes the stored image from the first source that works. Rejects with UNAVAILABLE and every source's reason. */
  fetch(
    image: string,
    { sources, sizeBytes, down, obstacles = [] }: ImageLocation,
    signal: AbortSignal,
    onProgress: (source: ImageSource, bytes: number) => void,
  ): Promise<void> {
    return this.#store.write(async () => {
      const reasons = [...down.map((hostname) => `${hostname}: the node is down`), ...obstacles];
      for (const source of sources) {
        try {
          return await this.#fetchFrom(source, image, sizeBytes, signal, (bytes) =>
            onProgress(source, bytes),
          );
        } catch (error) {
          signal.throwIfAborted();
          reasons.push(`${source.hostname}: ${errorMessage(error)}`);
        }
      }
      const advice = 'build it again, or push it with "swarmd image push"';
      if (reasons.length === 0)
        throw new SwarmdError('UNAVAILABLE', `no node has a copy any more; ${advice}`);
      throw new SwarmdError('UNAVAILABLE', `no node could provide it (${reasons.join('; ')})`);
    });
  }

  async #fetchFrom(
    source: ImageSource,
    image: string,
    sizeBytes: number,
    signal: AbortSignal,
    onProgress: (bytes: number) => void,
  ): Promise<void> {
    const store = this.#store;
    const connection = await this.#dependencies.connect(source, signal);
    try {
      const base = { image, connection, signal };
      let configBytes = 0;
      const limitConfig = (bytes: number): void => {
        if ((configBytes += bytes) > CONFIG_BYTES_MAX) throw tooLong();
      };
      const { layers } =
        store.config(image) ??
        (await store.addConfig(await this.#receive({ ...base, onBytes: limitConfig }, image)));
      let received = await store.storedBytes(image);
      await store.requireRoom(sizeBytes - received);
      const onBytes = (bytes: number): void => {
        if ((received += bytes) > sizeBytes) throw tooLong();
        onProgress(received);
      };
      const attempt = { ...base, onBytes, acceptsGzip: source.isTrusted === true };
      await fetchAll(connection, new Set(layers), (layer) => this.#fetchLayer(attempt, layer));
    } finally {
      connection.close('the fetch is over');
    }
  }

  async #fetchLayer(attempt: Attempt, layer: string): Promise<void> {
    while (this.#receiving.has(layer)) await this.#receiving.get(layer);
    if (this.#store.hasLayer(layer)) return;
    const stored = this.#receive(attempt, layer)
      .then((file) => this.#store.addLayer(file))
      .finally(() => this.#receiving.delete(layer));
    this.#receiving.set(layer, Promise.allSettled([stored]));
    await stored;
  }

  async #receive(attempt: Attempt, blob: string): Promise<IncomingLayer> {
    const { image, connection, signal, onBytes, acceptsGzip = false } = attempt;
    const request: BlobRequest = { image, blob, ...(acceptsGzip && { acceptsGzip }) };
    const messages = messagesOf(
      connection.openStream(READ_METHOD, request, { signal }),
      this.#dependencies.clock,
    );
    try {
      const first = await messages.next();
      const gzip: unknown = first.value;
      if (!acceptsGzip || !isGzipForm(gzip))
        return await fetchFile(resumed(first, messages), blob, this.#store.incoming, onBytes);
      // Progress counts uncompressed bytes, and gzip makes some layers longer.
      let left = gzip.plainBytes;
      const count = (bytes: number): void => {
        onBytes(Math.min(bytes, left));
        left = Math.max(0, left - bytes);
      };
      const file = await fetchFile(messages, gzip.digest, this.#store.incoming, count);
      count(left);
      return { ...file, digest: blob, gzip };
    } finally {
      await messages.return(undefined);
    }
  }
}

async function* resumed(first: IteratorResult<unknown>, rest: AsyncIterable<unknown>): AsyncGenerator {
  if (first.done !== true) yield first.value;
  yield* rest;
}

function isGzipForm(message: unknown): message is GzipForm {
  const { digest, plainBytes = -1 } = (message ?? {}) as Partial<GzipForm>;
  return isDigest(digest) && Number.isSafeInteger(plainBytes) && plainBytes >= 0;
}

function tooLong(): SwarmdError {
  return new SwarmdError('CORRUPT', 'it sent more bytes than the image has');
}
