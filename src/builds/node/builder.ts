/**
 * Serves the leader's builds on a node, within the limits of time, disk and concurrency.
 * Invariant: a build's files and its names on the engine are removed when it ends, or else at the daemon's next start.
 */
import { mkdir, mkdtemp, readdir, readFile, rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { timeLimit } from '../../base/abort.ts';
import { type Clock, sleep } from '../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { Semaphore } from '../../base/semaphore.ts';
import { buildLimits, type BuildMessage, type BuildOrder } from '../../model/images/builds.ts';
import type { RpcStream } from '../../rpc/types.ts';
import { imageEngine } from '../../worker/images/engine.ts';
import { type BuildSite, NAMES_FILE, runBuild } from './build.ts';
import { stepImages, trimBuildKit, trimStages } from './cache.ts';
import { BuildOutput } from './output.ts';

const DISK_CHECK_MS = 1_000;
const CLEANUP_TIMEOUT_MS = 60_000;

export interface NodeBuilderOptions extends Pick<BuildSite, 'engineHost' | 'images' | 'directory'> {
  readonly clock: Clock;
  readonly log: Logger;
}

export class NodeBuilder {
  readonly #options: NodeBuilderOptions;
  readonly #running = new Semaphore(buildLimits.runningPerNode);
  /** Two stacks may give their base images the same name on the engine. */
  readonly #naming = new Semaphore(1);
  #admitted = 0;
  #trimming: Promise<void> = Promise.resolve();

  private constructor(options: NodeBuilderOptions) {
    this.#options = options;
  }

  /** Removes what a killed daemon left behind. Never rejects. */
  static async open(options: NodeBuilderOptions): Promise<NodeBuilder> {
    const builder = new NodeBuilder(options);
    for (const name of await readdir(options.directory).catch(() => []))
      if (name.startsWith('job-')) await builder.#remove(join(options.directory, name));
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
    const run = (): Promise<BuildMessage> =>
      this.#running.run(signal, () => this.#build(order, stream, output, signal));
    this.#admitted += 1;
    const result = await (order.bases.length > 0 ? this.#naming.run(signal, run) : run()).finally(() => {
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
      new SwarmdError('COMPOSE', `the build took more than ${timeMs / 60_000} minutes`);
    using limit = timeLimit(this.#options.clock, timeMs, tooLong, parent);
    const ended = new AbortController();
    const signal = AbortSignal.any([limit.signal, ended.signal]);
    await mkdir(this.#options.directory, { recursive: true, mode: 0o700 });
    const directory = await mkdtemp(join(this.#options.directory, 'job-'));
    this.#watchDisk(signal).catch((error: unknown) => ended.abort(error));
    let steps: string[] = [];
    const onOutput = (text: string): void => {
      steps = [...stepImages(text), ...steps].slice(0, 1_000);
      output.write(text);
    };
    try {
      return await runBuild(
        order,
        { ...this.#options, directory, messages: stream[Symbol.asyncIterator](), onOutput },
        signal,
      );
    } catch (error) {
      signal.throwIfAborted();
      throw error;
    } finally {
      ended.abort();
      await this.#remove(directory);
      this.#trimming = this.#trimming.then(() => this.#trim(steps));
    }
  }

  async #watchDisk(signal: AbortSignal): Promise<never> {
    const { directory, clock } = this.#options;
    for (;;) {
      const { bavail, bsize } = await statfs(directory);
      if (bavail * bsize < buildLimits.freeBytes)
        throw new SwarmdError(
          'RESOURCE_EXHAUSTED',
          `less than ${buildLimits.freeBytes / 2 ** 20} MiB of its disk are free`,
        );
      await sleep(clock, DISK_CHECK_MS, signal);
    }
  }

  #remove(directory: string): Promise<void> {
    return this.#cleanUp(async (signal) => {
      const names = await readFile(join(directory, NAMES_FILE), 'utf8').catch(() => '');
      const engine = imageEngine(this.#options.engineHost);
      // A build that failed has not given all of its names.
      await Promise.allSettled((names.match(/.+/g) ?? []).map((name) => engine.untag(name, signal)));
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
