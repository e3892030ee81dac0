/** Connects a member's volumes to the leader and the other nodes. Their code is loaded at first use. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { abortable } from '../base/abort.ts';
import { errorMessage } from '../base/errors.ts';
import { ADMIT_READER_METHOD } from '../model/volumes/steps.ts';
import type { RpcStreamHandler } from '../rpc/types.ts';
import { killHook } from '../worker/volumes/capture/hook-processes.ts';
import { OwedHooks, type OwedHooksDependencies } from '../worker/volumes/capture/owed-hooks.ts';
import type { NodeVolumes, NodeVolumesDependencies } from '../worker/volumes/node-volumes.ts';
import { callManagers } from './manager-client.ts';
import { connectForTransfer, type MemberImagesDependencies } from './member-images.ts';
import type { NodeOptions } from './types.ts';
import { KnownDirectories } from '../worker/volumes/paths/known.ts';

/** How long a stopping daemon waits for aborted steps and their hooks. */
const STOP_STEPS_MS = 10_000;

type Dependencies = MemberImagesDependencies &
  Omit<OwedHooksDependencies, 'killHook' | 'hasVolume'> &
  Pick<NodeVolumesDependencies, 'onChange'>;

export class MemberVolumes {
  readonly hooks: OwedHooks;
  readonly directories: KnownDirectories;
  readonly #options: NodeOptions;
  readonly #member: Dependencies;
  readonly #root: string;
  #volumes: Promise<NodeVolumes> | null = null;

  constructor(options: NodeOptions, member: Dependencies) {
    this.#options = options;
    this.#member = member;
    this.#root = join(options.dataDir, 'volume-data');
    this.directories = new KnownDirectories(options.dataDir);
    this.hooks = new OwedHooks(join(this.#root, 'hooks'), {
      ...member,
      killHook: (runId, signal) => killHook(runId, member.clock, signal),
      hasVolume: async (volume, signal) => (await this.#load()).has(volume, signal),
    });
  }

  readonly serveStep: RpcStreamHandler = async (...request) => {
    const { stepStream } = await import('../worker/volumes/step-server.ts');
    await stepStream(async (...step) => (await this.#load()).run(...step), this.#member.clock)(...request);
  };

  readonly serveMirror: RpcStreamHandler = async (...request) =>
    (await this.#load()).mirror.serve(...request);

  /** Undoes what a crash interrupted. It must end before the worker starts a task. */
  async start(): Promise<void> {
    await this.directories.load();
    if (existsSync(this.#root)) await this.#load();
  }

  async stop(leaves = false): Promise<void> {
    try {
      const volumes = await this.#volumes;
      if (volumes === null) return;
      await abortable(AbortSignal.timeout(STOP_STEPS_MS), () => volumes.stop());
      if (leaves) await volumes.removeScratch();
    } catch (error) {
      this.#member.log.warn('volume operations did not stop cleanly', { error: errorMessage(error) });
    } finally {
      this.hooks.stop();
    }
  }

  #load(): Promise<NodeVolumes> {
    const member = this.#member;
    const { dataDir, runtimes, engineHost } = this.#options;
    this.#volumes ??= import('../worker/volumes/node-volumes.ts')
      .then(({ NodeVolumes }) =>
        NodeVolumes.open({
          ...member,
          log: member.log.child({ part: 'volumes' }),
          dataDir,
          root: this.#root,
          directories: this.directories,
          runHooks: this.hooks.run,
          engineHost: runtimes.includes('docker') ? engineHost : null,
          connect: (source, signal) => connectForTransfer(member, source, signal),
          async admit(params, signal) {
            await callManagers(
              member.managers(),
              member.connectToManager,
              ADMIT_READER_METHOD,
              { params },
              signal,
            );
          },
        }),
      )
      .catch((error: unknown) => {
        this.#volumes = null;
        throw error;
      });
    return this.#volumes;
  }
}
