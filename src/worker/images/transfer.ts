/**
 * Copies images between the stores of nodes, one RPC stream for each config and layer.
 * Invariants: a holder is not trusted, and only bytes that have the expected digest are stored; a layer that the store
 * has, or that another fetch is receiving, is not requested.
 */
import type { Clock } from '../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import {
  type BlobRequest,
  type ImageLocation,
  type ImageSource,
  READ_METHOD,
} from '../../model/images/messages.ts';
import type { RpcConnection, RpcStream } from '../../rpc/types.ts';
import { fetchAll, fetchFile, type Incoming, messagesOf, sendChunks } from '../verified-files.ts';
import { CONFIG_BYTES_MAX, type ImageStore } from './store.ts';

/** Sends a config or a layer of a stored image. The store holds cluster images only. */
export async function sendBlob(
  store: ImageStore,
  { image, blob }: BlobRequest,
  stream: RpcStream,
): Promise<void> {
  if (!store.isWhole(image) || (blob !== image && store.config(image)?.layers.includes(blob) !== true))
    throw new SwarmdError('NOT_FOUND', 'it has no copy');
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
      await fetchAll(connection, new Set(layers), (layer) => this.#fetchLayer({ ...base, onBytes }, layer));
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

  async #receive({ image, connection, signal, onBytes }: Attempt, blob: string): Promise<Incoming> {
    const { clock } = this.#dependencies;
    const stream = connection.openStream(READ_METHOD, { image, blob } satisfies BlobRequest, { signal });
    return await fetchFile(messagesOf(stream, clock), blob, this.#store.incoming, onBytes);
  }
}

function tooLong(): SwarmdError {
  return new SwarmdError('CORRUPT', 'it sent more bytes than the image has');
}
