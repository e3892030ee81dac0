/**
 * A node's part in cluster images: it pushes them from its engine, fetches and serves copies, loads them into the
 * engine, reports what it has, and removes what the cluster has released.
 * Invariants:
 * - A node that has no image has no timer, and one that never had any makes no request.
 * - Nothing is removed during a push, whose image the managers do not know yet.
 * - Only tags under `swarmd.internal/`, and the node's own temporary names, are removed from the engine.
 */
import { timeLimit } from '../../base/abort.ts';
import { sleep, type Timer } from '../../base/clock.ts';
import {
  errorMessage,
  failedPrecondition,
  invalidArgument,
  SwarmdError,
  toSwarmdError,
} from '../../base/errors.ts';
import { imageReferenceProblem } from '../../model/image-reference.ts';
import {
  type BlobRequest,
  type ImageLocation,
  type ImageRegistration,
  KEPT_METHOD,
  LOCATE_METHOD,
  type PushedBuild,
  REGISTER_METHOD,
  REPORT_METHOD,
} from '../../model/images/messages.ts';
import type { ImageView } from '../../model/images/objects.ts';
import {
  CLUSTER_IMAGE_PREFIX,
  clusterReference,
  engineImage,
  hexOf,
  imageName,
  isDigest,
  shownName,
} from '../../model/images/reference.ts';
import type { RpcConnection, RpcContext, RpcStream } from '../../rpc/types.ts';
import { downloadText, throttleProgress } from '../runtime/pull-progress.ts';
import { type OnProgress, SingleFlight } from '../runtime/single-flight.ts';
import type { ImageEngine } from './engine.ts';
import { EngineCopier, type EngineCopierDependencies } from './engine-copier.ts';
import type { ImageStore } from './store.ts';
import { type FetcherDependencies, ImageFetcher, sendBlob } from './transfer.ts';

/** How often a node that has images checks its files and reports. */
const REPORT_INTERVAL_MS = 60_000;
const CALL_TIMEOUT_MS = 30_000;

export interface NodeImagesDependencies extends FetcherDependencies, EngineCopierDependencies {
  /** Null on a node without one, which can still keep copies. */
  readonly engine: ImageEngine | null;
  callLeader(method: string, params: unknown, signal: AbortSignal): Promise<unknown>;
}

export class NodeImages {
  readonly #dependencies: NodeImagesDependencies;
  readonly #store: ImageStore;
  readonly #fetcher: ImageFetcher;
  readonly #copier: EngineCopier | null;
  readonly #fetches = new SingleFlight<void>();
  readonly #loads = new SingleFlight<void>();
  readonly #abort = new AbortController();
  /** The managers' consent to each reader. */
  readonly #admitted = new WeakMap<RpcConnection, Promise<unknown>>();
  /** Pushes that have begun, and those that have ended. */
  readonly #pushes = { begun: 0, ended: 0 };
  #reporting: Promise<void> = Promise.resolve();
  #timer: Timer | null = null;

  constructor(dependencies: NodeImagesDependencies) {
    this.#dependencies = dependencies;
    this.#store = dependencies.store;
    this.#fetcher = new ImageFetcher(dependencies.store, dependencies);
    this.#copier = dependencies.engine && new EngineCopier(dependencies.engine, dependencies);
  }

  async start(): Promise<void> {
    await this.#store.tidy().catch((error: unknown) => {
      this.#dependencies.log.warn('the stored images cannot be read', { error: errorMessage(error) });
    });
    if (this.#store.wasUsed) this.#reportSoon();
  }

  async stop(): Promise<void> {
    this.#abort.abort(new SwarmdError('CANCELLED', 'the node is stopping'));
    this.#timer?.cancel();
    await this.#reporting;
  }

  /** Removes every image, for a node that leaves its cluster. */
  async removeAll(): Promise<void> {
    const { whole, partial } = this.#store.report;
    const digests = [...whole, ...partial];
    await this.#copier?.sweep(this.#abort.signal);
    await this.#remove(digests, () => true).catch(() => {});
    for (const digest of digests) await this.#store.remove(digest);
    await this.#store.tidy();
  }

  /** Copies an image of the engine into the store, and registers it under its name, or that of its `build`. */
  async push(image: string, signal: AbortSignal, build?: PushedBuild): Promise<ImageView> {
    this.#pushes.begun += 1;
    try {
      if (build?.inputs !== undefined && build.isFresh !== true)
        await this.#keepEarlier(image, build, signal);
      return (await this.#call(
        REGISTER_METHOD,
        { ...(await this.#copyIn(image, signal, build?.name ?? image)), build },
        signal,
      )) as ImageView;
    } finally {
      this.#endPush();
    }
  }

  /** Moves a build's tag to the stack's image from the same inputs. A build without its cache gives another digest. */
  async #keepEarlier(tag: string, build: PushedBuild, signal: AbortSignal): Promise<void> {
    try {
      const digest = await this.#call(KEPT_METHOD, { build }, signal);
      if (!isDigest(digest)) return;
      const reference = clusterReference(build.name, digest);
      await this.ensure(reference, digest, signal);
      // The engine may have the image although every copy is lost. The push then stores it again.
      await this.#requireEngine().engine.tag(engineImage(reference), imageName(tag), signal);
    } catch (error) {
      signal.throwIfAborted();
      this.#dependencies.log.warn('an earlier build is not available', { error: errorMessage(error) });
    }
  }

  /** Serves the leader's `images.offer`. The push lasts until the leader has had time to register the image. */
  async offer(image: string, signal: AbortSignal, name: string = image): Promise<ImageRegistration> {
    this.#pushes.begun += 1;
    try {
      return await this.#copyIn(image, signal, name);
    } finally {
      const end = (): void => this.#endPush();
      sleep(this.#dependencies.clock, CALL_TIMEOUT_MS, this.#abort.signal).then(end, end);
    }
  }

  #endPush(): void {
    this.#pushes.ended += 1;
    this.#reportSoon();
  }

  async #copyIn(image: string, signal: AbortSignal, name: string): Promise<ImageRegistration> {
    const problem =
      imageReferenceProblem(image) ??
      (image.includes('@') || image.startsWith(CLUSTER_IMAGE_PREFIX) ? 'name it by a tag of your own' : null);
    if (problem !== null) throw invalidArgument(`cannot push ${image}: ${problem}`);
    const { engine, copier } = this.#requireEngine();
    const found = await engine.inspect(image, signal);
    if (found === null)
      throw new SwarmdError(
        'NOT_FOUND',
        `the engine of this node has no image ${image}; build or load it first`,
      );
    const digest = await copier.copyIn(found, (one) => engineImage(clusterReference(name, one)), signal);
    const platform = this.#store.config(digest)?.platform ?? { os: '', architecture: '' };
    const sizeBytes = await this.#store.storedBytes(digest);
    return { digest, name: imageName(name), platform, sizeBytes };
  }

  /** Makes the engine have the image of a cluster reference, under the name that `engineImage` gives. */
  async ensure(
    reference: string,
    digest: string,
    signal: AbortSignal,
    onProgress?: OnProgress,
  ): Promise<void> {
    const tag = engineImage(reference);
    const name = shownName(reference);
    const work = async ({ signal: shared }: AbortController, report: OnProgress): Promise<void> => {
      const { engine, copier } = this.#requireEngine();
      if ((await engine.inspect(tag, shared)) !== null) return;
      let text = '';
      const { clock } = this.#dependencies;
      const progress = throttleProgress(clock.setTimer.bind(clock), () => text, report);
      const show = (next: string): void => {
        text = next;
        progress.changed();
      };
      try {
        await this.#fetch(digest, shared, (from) => show(from.replace('fetching', `fetching ${name}`)));
        show(`loading ${name} into the engine`);
        await copier.copyOut(digest, tag, shared);
      } finally {
        progress.stop();
      }
    };
    try {
      await this.#loads.join(tag, work, signal, onProgress);
    } catch (error) {
      signal.throwIfAborted();
      const { code, message, details } = toSwarmdError(error, 'RUNTIME');
      // The damaged file is gone now, and the next attempt fetches it.
      if (code === 'CORRUPT') this.#reportSoon();
      const options = { details, cause: error };
      throw new SwarmdError(code === 'CORRUPT' ? 'UNAVAILABLE' : code, `image ${name}: ${message}`, options);
    }
  }

  async #fetch(digest: string, signal: AbortSignal, onProgress?: OnProgress): Promise<void> {
    if (this.#store.isWhole(digest)) return;
    const work = async ({ signal: shared }: AbortController, report: OnProgress): Promise<void> => {
      const location = (await this.#call(LOCATE_METHOD, { digest }, shared)) as ImageLocation;
      const others = location.sources.filter(({ nodeId }) => nodeId !== this.#dependencies.nodeId);
      // Any holder first, to spread a deployment over them. Then managers: the ports of workers may all be closed.
      const first = Math.floor(Math.random() * others.length);
      const sources = [...others.splice(first, 1), ...others];
      try {
        await this.#fetcher.fetch(digest, { ...location, sources }, shared, ({ hostname }, bytes) =>
          report(downloadText(`from ${hostname}`, bytes, location.sizeBytes)),
        );
      } finally {
        this.#reportSoon();
      }
    };
    await this.#fetches.join(digest, work, AbortSignal.any([signal, this.#abort.signal]), onProgress);
  }

  /** Fetches an image, and adds it to a directory that is backed up. */
  async linkInto(digest: string, directory: string, signal: AbortSignal): Promise<void> {
    await this.#fetch(digest, signal);
    await this.#store.linkInto(digest, directory);
  }

  /** Serves the leader's `images.sync`. */
  async sync(params: unknown, signal: AbortSignal): Promise<null> {
    const { digest } = (params ?? {}) as { readonly digest?: unknown };
    if (isDigest(digest)) await this.#fetch(digest, signal);
    await this.report();
    return null;
  }

  /** Serves `images.read`. A removed node's certificate is still valid, so the managers must admit the reader. */
  async serve(params: unknown, stream: RpcStream, { connection, signal }: RpcContext): Promise<void> {
    const { image, blob, acceptsGzip } = (params ?? {}) as Partial<BlobRequest>;
    if (connection.peer === null) throw new SwarmdError('UNAUTHENTICATED', 'a node certificate is needed');
    if (!isDigest(image) || !isDigest(blob)) throw invalidArgument('invalid digest');
    const request = { digest: image, reader: connection.peer.nodeId };
    const admitted = this.#admitted.getOrInsertComputed(connection, () =>
      this.#call(LOCATE_METHOD, request, signal),
    );
    await admitted;
    try {
      await sendBlob(this.#store, { image, blob, acceptsGzip: acceptsGzip === true }, stream);
    } catch (error) {
      // The managers list this node for a copy that it does not have.
      if (error instanceof SwarmdError && ['CORRUPT', 'NOT_FOUND'].includes(error.code)) this.#reportSoon();
      throw error;
    }
  }

  /** Checks the store, reports it, and removes the released images. Reports are made one at a time. */
  report(): Promise<void> {
    const done = this.#reporting.then(() => this.#report());
    this.#reporting = done.catch((error: unknown) => {
      this.#dependencies.log.debug('failed to report images', { error: errorMessage(error) });
    });
    return done;
  }

  #reportSoon(): void {
    this.report().catch(() => {});
  }

  async #report(): Promise<void> {
    const { signal } = this.#abort;
    signal.throwIfAborted();
    this.#timer?.cancel();
    this.#timer = this.#dependencies.clock.setTimer(REPORT_INTERVAL_MS, () => this.#reportSoon());
    await this.#copier?.sweep(signal);
    const { ended } = this.#pushes;
    await this.#store.tidy();
    const { report } = this.#store;
    const released = (await this.#call(REPORT_METHOD, report, signal)) as unknown[];
    await this.#remove(released.filter(isDigest), () => this.#pushes.begun === ended);
    if (report.whole.length + report.partial.length === 0 && this.#copier?.needsSweep !== true)
      this.#timer.cancel();
  }

  /** An image whose tag a container still uses stays in the store, so that the next report tries again. */
  async #remove(digests: readonly string[], isSafe: () => boolean): Promise<void> {
    if (digests.length === 0) return;
    const { engine, log } = this.#dependencies;
    const { signal } = this.#abort;
    const tags = ((await engine?.names(signal)) ?? []).filter((name) =>
      name.startsWith(CLUSTER_IMAGE_PREFIX),
    );
    for (const digest of digests) {
      try {
        for (const tag of tags)
          if (tag.endsWith(`:${hexOf(digest)}`) && isSafe()) await engine?.untag(tag, signal);
        if (!isSafe()) break;
        await this.#store.remove(digest);
        log.info('removed a released image', { image: digest });
      } catch (error) {
        log.debug('cannot remove a released image yet', { image: digest, error: errorMessage(error) });
      }
    }
    await this.#store.tidy();
  }

  async #call(method: string, params: unknown, signal: AbortSignal): Promise<unknown> {
    using timeout = timeLimit(this.#dependencies.clock, CALL_TIMEOUT_MS);
    try {
      return await this.#dependencies.callLeader(method, params, AbortSignal.any([signal, timeout.signal]));
    } catch (error) {
      if (timeout.signal.aborted) throw new SwarmdError('UNAVAILABLE', 'the managers did not respond');
      throw error;
    }
  }

  #requireEngine(): { readonly engine: ImageEngine; readonly copier: EngineCopier } {
    const { engine } = this.#dependencies;
    if (engine !== null && this.#copier !== null) return { engine, copier: this.#copier };
    throw failedPrecondition('this node has no container engine; use a manager that has one');
  }
}
