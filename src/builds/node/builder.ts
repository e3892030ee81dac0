/**
 * Serves the leader's builds on a node, within the limits of time, disk and concurrency.
 * Invariant: a build's files and its name on the engine are removed when it ends, or else at the daemon's next start.
 * Only its contexts are kept for the next build, until that start.
 */
import { mkdir, mkdtemp, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { timeLimit } from '../../base/abort.ts';
import { type Clock, sleep } from '../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { Semaphore } from '../../base/semaphore.ts';
import { askEngine } from '../../http/client.ts';
import { buildLimits, type BuildMessage, type BuildOrder } from '../../model/images/builds.ts';
import { LookupCache } from '../../registry/lookup-cache.ts';
import type { RpcStream } from '../../rpc/types.ts';
import { imageEngine } from '../../worker/images/engine.ts';
import { type BuildSite, runBuild, temporaryName } from './build.ts';
import { stepImages, trimBuildKit, trimStages } from './cache.ts';
import { buildPaths, measureDisks } from './disks.ts';
import { KEPT_PREFIX, KeptContexts } from './kept-contexts.ts';
import { BuildOutput } from './output.ts';

const DISK_CHECK_MS = 1_000;
const CLEANUP_TIMEOUT_MS = 60_000;

export interface NodeBuilderOptions
  extends Pick<BuildSite, 'engineHost' | 'images' | 'directory' | 'askHelper'> {
  readonly clock: Clock;
  readonly log: Logger;
}

async function requireFreeSpace(paths: readonly string[]): Promise<void> {
  const full = (await measureDisks(paths)).find(({ freeBytes }) => freeBytes < buildLimits.freeBytes);
  if (full === undefined) return;
  const message = `less than ${buildLimits.freeBytes / 2 ** 20} MiB are free on the disk of ${full.path}`;
  throw new SwarmdError('RESOURCE_EXHAUSTED', message);
}

export class NodeBuilder {
  readonly #options: NodeBuilderOptions;
  readonly #running = new Semaphore(buildLimits.runningPerNode);
  readonly #contexts: KeptContexts;
  readonly #lookups: LookupCache;
  #admitted = 0;
  #trimming: Promise<void> = Promise.resolve();

  private constructor(options: NodeBuilderOptions) {
    this.#options = options;
    this.#lookups = new LookupCache(
      async (signal) => (await askEngine(options.engineHost, '/info', {}, signal)).body,
    );
    this.#contexts = new KeptContexts(options.directory);
  }

  /** Removes what a killed daemon left behind. Never rejects. */
  static async open(options: NodeBuilderOptions): Promise<NodeBuilder> {
    const builder = new NodeBuilder(options);
    for (const name of await readdir(options.directory).catch(() => []))
      if (name.startsWith('job-')) await builder.#remove(join(options.directory, name));
      else if (name.startsWith(KEPT_PREFIX))
        await builder.#cleanUp(() => rm(join(options.directory, name), { recursive: true, force: true }));
    return builder;
  }

  async serve(order: BuildOrder, stream: RpcStream, signal: AbortSignal): Promise<void> {
    const { runningPerNode, waitingPerNode } = buildLimits;
    if (this.#admitted >= runningPerNode + waitingPerNode)
      throw new SwarmdError('RESOURCE_EXHAUSTED', `${waitingPerNode} builds are waiting already`);
    // The limit of the output is also that of this queue. If a write fails, the last one does too.
    let sent = Promise.resolve();
    const output = new BuildOutput((lines) => {
      sent = sent.then(() => stream.write({ output: lines })).catch(() => {});
    });
    if (this.#admitted >= runningPerNode) output.write('Waiting for other builds on this node\n');
    this.#admitted += 1;
    const result = await this.#running
      .run(signal, () => this.#build(order, stream, output, signal))
      .finally(() => {
        this.#admitted -= 1;
        output.end();
        return sent;
      });
    await stream.write(result);
  }

  async #build(
    order: BuildOrder,
    stream: RpcStream,
    output: BuildOutput,
    parent: AbortSignal,
  ): Promise<BuildMessage> {
    const { timeMs } = buildLimits;
    const tooLong = (): Error =>
      new SwarmdError(
        'COMPOSE',
        `the build took more than ${timeMs / 60_000} minutes; build the image elsewhere, and name it with "image:"`,
      );
    using limit = timeLimit(this.#options.clock, timeMs, tooLong, parent);
    const ended = new AbortController();
    const signal = AbortSignal.any([limit.signal, ended.signal]);
    await mkdir(this.#options.directory, { recursive: true, mode: 0o700 });
    const directory = await mkdtemp(join(this.#options.directory, 'job-'));
    let steps: string[] = [];
    const onOutput = (text: string): void => {
      steps = [...stepImages(text), ...steps].slice(0, 1_000);
      output.write(text);
    };
    const contexts = this.#contexts.lease(order, {
      messages: stream[Symbol.asyncIterator](),
      ask: (wanted) => stream.write({ wanted }),
    });
    try {
      const paths = await buildPaths(this.#options.engineHost, this.#options.directory, signal);
      await this.#requireRoom(paths);
      this.#watchDisks(paths, signal).catch((error: unknown) => ended.abort(error));
      return await runBuild(
        order,
        { ...this.#options, lookups: this.#lookups, directory, contexts, onOutput },
        signal,
      );
    } catch (error) {
      limit.signal.throwIfAborted();
      if (ended.signal.aborted)
        return { fault: errorMessage(ended.signal.reason), isTransient: false, filledDisk: true };
      throw error;
    } finally {
      const filledDisk = ended.signal.aborted;
      ended.abort();
      await this.#cleanUp(() => contexts.release(filledDisk ? 0 : buildLimits.keptContextBytes));
      await this.#remove(directory);
      this.#trimming = this.#trimming.then(() => this.#trim(steps));
    }
  }

  async #watchDisks(paths: readonly string[], signal: AbortSignal): Promise<never> {
    for (;;) {
      await sleep(this.#options.clock, DISK_CHECK_MS, signal);
      await this.#requireRoom(paths);
    }
  }

  async #requireRoom(paths: readonly string[]): Promise<void> {
    await requireFreeSpace(paths).catch(async () => {
      await this.#contexts.trim(0);
      await requireFreeSpace(paths);
    });
  }

  #remove(directory: string): Promise<void> {
    return this.#cleanUp(async (signal) => {
      // A build that failed has no image.
      await imageEngine(this.#options.engineHost)
        .untag(temporaryName(directory), signal)
        .catch(() => {});
      await rm(directory, { recursive: true, force: true, maxRetries: 3 });
    });
  }

  #trim(steps: readonly string[]): Promise<void> {
    const { engineHost, directory } = this.#options;
    return this.#cleanUp((signal) =>
      steps.length > 0
        ? trimStages(engineHost, directory, steps, signal)
        : trimBuildKit(engineHost, directory, signal),
    );
  }

  /** Never rejects, and outlasts a build that was cancelled. */
  async #cleanUp(work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    using limit = timeLimit(this.#options.clock, CLEANUP_TIMEOUT_MS);
    await work(limit.signal).catch((error: unknown) => {
      this.#options.log.warn('failed to clean up after a build', { error: errorMessage(error) });
    });
  }
}
