/**
 * Copies images between the store and the node's engine, with as few layers as the engine allows (ADR 129).
 * Invariants:
 * - Whatever fails at the endpoint is done with an archive, which every engine can exchange.
 * - An engine pushes only to an endpoint that it has logged in to: its loopback may be another than this process's.
 * - A temporary name is removed after its transfer, or else by a later {@link EngineCopier.sweep}.
 */
import { timeLimit } from '../../base/abort.ts';
import type { Clock } from '../../base/clock.ts';
import { errorMessage, hasCode, SwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { repositoryOf } from '../../model/image-reference.ts';
import { exportArchive, importArchive } from './archive.ts';
import { type Endpoint, openEndpoint, type RegistryHandler } from './endpoint.ts';
import type { EngineImage, ImageEngine } from './engine.ts';
import { pullHandler, PushReceiver } from './registry.ts';
import type { ImageStore } from './store.ts';

const LOGIN_TIMEOUT_MS = 5_000;
const CLEANUP_TIMEOUT_MS = 10_000;
/** The classic store exports a layer about this many times as fast as it compresses one. */
const EXPORT_SPEEDUP = 4;

export interface EngineCopierDependencies {
  readonly nodeId: string;
  readonly store: ImageStore;
  readonly clock: Clock;
  readonly log: Logger;
  /** Whether a layer is stored as the engine compressed it. Other nodes take that form only from a manager. */
  keepsGzip(): boolean;
}

export class EngineCopier {
  readonly #engine: ImageEngine;
  readonly #dependencies: EngineCopierDependencies;
  readonly #store: ImageStore;
  /** The digests of copied images by their id in the engine, which saves copying them again. */
  readonly #copied = new Map<string, string>();
  /** The temporary names of the transfers in progress. */
  readonly #inUse = new Set<string>();
  #needsSweep: boolean;

  constructor(engine: ImageEngine, dependencies: EngineCopierDependencies) {
    this.#engine = engine;
    this.#dependencies = dependencies;
    this.#store = dependencies.store;
    // A crash may have cut a transfer short.
    this.#needsSweep = dependencies.store.wasUsed;
  }

  /** Stores an image of the engine, and gives it the tag for its digest there. Returns the digest. */
  async copyIn(image: EngineImage, tagOf: (digest: string) => string, signal: AbortSignal): Promise<string> {
    const store = this.#store;
    // Removing an image's last name would delete it, so the temporary one goes after the lasting one has come.
    await using names = new AsyncDisposableStack();
    const digest = await store.write(async () => {
      const known = this.#copied.get(image.id) ?? image.id;
      // Reading the sizes notices files that were deleted, which a push is meant to repair.
      if (store.isWhole(known)) await store.storedBytes(known).catch(() => {});
      if (store.isWhole(known)) return known;
      await store.requireRoom(image.sizeBytes);
      const pushed = image.hasTag
        ? await this.#attempt(() => this.#push(image, names, signal), signal)
        : null;
      return pushed ?? (await importArchive(store, await this.#engine.save(image.id, signal), image.layers));
    });
    this.#copied.set(image.id, digest);
    await this.#engine.tag(image.id, tagOf(digest), signal);
    return digest;
  }

  /** Null if an archive is the better way to the layers that are missing. */
  async #push(image: EngineImage, names: AsyncDisposableStack, parent: AbortSignal): Promise<string | null> {
    const store = this.#store;
    // A push pays off later, when the engine skips what it has compressed once. But the next build replaces a top layer.
    const hasRest = image.layers.slice(0, -1).every((layer) => store.hasLayer(layer));
    if (hasRest && (await this.#lacksMuch(image))) return null;
    await using receiver = new PushReceiver(store, image, this.#dependencies.keepsGzip());
    await using endpoint = await this.#open(receiver.handle, parent);
    const signal = AbortSignal.any([parent, endpoint.failed]);
    const tag = this.#temporary(endpoint, ':transfer', names);
    await this.#engine.tag(image.id, tag, signal);
    const push = async (): Promise<string | null> => {
      await this.#engine.push(tag, endpoint.login, signal);
      return await receiver.keep();
    };
    let digest = await push();
    // Only the classic store sends the config at once. The containerd store has no need to compress.
    if (digest !== null && !store.isWhole(digest) && (await this.#lacksMuch(image))) return null;
    if (digest === null || !store.isWhole(digest)) digest = await push();
    if (digest !== null && store.isWhole(digest)) return digest;
    throw new SwarmdError('RUNTIME', 'the engine pushed only a part of the image');
  }

  /** Whether compressing the missing layers would take longer than exporting all. */
  async #lacksMuch({ layers, sizeBytes }: EngineImage): Promise<boolean> {
    return (sizeBytes - (await this.#store.layerBytes(layers))) * EXPORT_SPEEDUP > sizeBytes;
  }

  /** Makes the engine have a stored image as `tag`. */
  async copyOut(digest: string, tag: string, signal: AbortSignal): Promise<void> {
    const layers = this.#store.config(digest)?.layers ?? [];
    const load = (omitted: number): Promise<void> =>
      this.#engine.load(exportArchive(this.#store, digest, tag, omitted), signal);
    const shared = this.#sharedLayers(digest, layers);
    // The containerd store rejects an archive that omits layers, and skips them in a pull. The classic store is the reverse.
    const loadPart = (): Promise<void> => load(shared).catch(() => this.#pull(digest, tag, signal));
    if (shared === 0 || (await this.#attempt(loadPart, signal)) === null) await load(0);
    await this.#requireLayers(tag, layers, signal);
  }

  async #requireLayers(name: string, layers: readonly string[], signal: AbortSignal): Promise<void> {
    if ((await this.#engine.inspect(name, signal))?.layers.join() !== layers.join())
      throw new SwarmdError('RUNTIME', 'the engine did not load it');
  }

  /** How many of the lowest layers another stored image has too, so that the engine probably has them. */
  #sharedLayers(digest: string, layers: readonly string[]): number {
    let most = 0;
    for (const other of this.#store.report.whole) {
      const others = other === digest ? [] : (this.#store.config(other)?.layers ?? []);
      const first = layers.findIndex((layer, at) => layer !== others[at]);
      most = Math.max(most, first < 0 ? layers.length : first);
    }
    return most;
  }

  async #pull(image: string, tag: string, parent: AbortSignal): Promise<void> {
    const { digest, handle } = await pullHandler(this.#store, image);
    await using names = new AsyncDisposableStack();
    await using endpoint = await this.#open(handle, parent);
    const reference = this.#temporary(endpoint, `@${digest}`, names);
    await this.#engine.pull(reference, endpoint.login, AbortSignal.any([parent, endpoint.failed]));
    // The containerd store skips a layer that it has under a compressed digest, and then takes the image for incomplete.
    await this.#requireLayers(reference, this.#store.config(image)?.layers ?? [], parent);
    await this.#engine.tag(reference, tag, parent);
  }

  /** Null if the transfer fails. */
  async #attempt<T>(transfer: () => Promise<T>, signal: AbortSignal): Promise<T | null> {
    try {
      return await transfer();
    } catch (error) {
      // The engine may finish a request that was given up, after its name was removed.
      this.#needsSweep ||= this.#engine.isLocal;
      signal.throwIfAborted();
      this.#dependencies.log.info(
        'the engine cannot transfer single layers; using an archive of the whole image',
        {
          error: errorMessage(error),
        },
      );
      return null;
    }
  }

  /** An endpoint that the engine has reached. */
  async #open(handle: RegistryHandler, signal: AbortSignal): Promise<Endpoint> {
    if (!this.#engine.isLocal) throw new SwarmdError('UNAVAILABLE', 'the engine may be on another machine');
    const endpoint = await openEndpoint(handle);
    try {
      using limit = timeLimit(this.#dependencies.clock, LOGIN_TIMEOUT_MS, undefined, signal);
      await this.#engine.login(endpoint.login, limit.signal);
      if (!endpoint.wasReached()) throw new SwarmdError('UNAVAILABLE', 'the engine has another loopback');
      return endpoint;
    } catch (error) {
      await endpoint[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Several nodes may share an engine. */
  get #repository(): string {
    return `swarmd-${this.#dependencies.nodeId}`;
  }

  /** A name at the endpoint, which is removed from the engine with `names`. */
  #temporary({ login }: Endpoint, suffix: string, names: AsyncDisposableStack): string {
    const repository = `${login.serveraddress}/${this.#repository}`;
    this.#inUse.add(repository);
    return names.adopt(repository + suffix, async (name) => {
      await this.#untag(name);
      this.#inUse.delete(repository);
    });
  }

  /** Never rejects, and outlasts a transfer that was cancelled. */
  async #untag(name: string): Promise<void> {
    using limit = timeLimit(this.#dependencies.clock, CLEANUP_TIMEOUT_MS);
    await this.#engine.untag(name, limit.signal).catch((error: unknown) => {
      this.#needsSweep ||= !hasCode(error, 'NOT_FOUND');
    });
  }

  /** Whether the engine may have temporary names that no transfer uses. */
  get needsSweep(): boolean {
    return this.#needsSweep;
  }

  /** Removes those names. Never rejects. */
  async sweep(signal: AbortSignal): Promise<void> {
    if (!this.#needsSweep) return;
    this.#needsSweep = false;
    try {
      for (const name of await this.#engine.names(signal)) {
        const repository = repositoryOf(name);
        const isTemporary = /^127\.0\.0\.1:\d+\/(.*)/.exec(repository)?.[1] === this.#repository;
        if (isTemporary && !this.#inUse.has(repository)) await this.#untag(name);
      }
    } catch {
      this.#needsSweep = true;
    }
  }
}
