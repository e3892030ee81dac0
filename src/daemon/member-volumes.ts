/** Connects a member's volumes to the leader and the other nodes. Their code is loaded at first use. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { abortable } from '../base/abort.ts';
import { errorMessage } from '../base/errors.ts';
import type { Task } from '../model/objects.ts';
import { isLive } from '../model/task-state.ts';
import { ADMIT_READER_METHOD } from '../model/volumes/steps.ts';
import type { RpcStreamHandler } from '../rpc/types.ts';
import type { LocalTask } from '../worker/core/local-task.ts';
import { seesProcessesOf } from '../worker/runtime/docker/liveness.ts';
import { killHook } from '../worker/volumes/capture/hook-processes.ts';
import { OwedHooks, type OwedHooksDependencies } from '../worker/volumes/capture/owed-hooks.ts';
import type { NodeVolumes, NodeVolumesDependencies } from '../worker/volumes/node-volumes.ts';
import { callManagers, type MemberLinks } from '../membership/manager-client.ts';
import { connectForTransfer } from './member-images.ts';
import type { NodeOptions } from '../membership/options.ts';
import { KnownDirectories } from '../worker/volumes/paths/known.ts';
import { Sightings } from '../worker/volumes/paths/sightings.ts';
import type { DirectoryReport } from '../membership/describe.ts';

/** How long a stopping daemon waits for aborted steps and their hooks. */
const STOP_STEPS_MS = 10_000;

type Dependencies = MemberLinks &
  Omit<OwedHooksDependencies, 'killHook' | 'hasVolume'> &
  Pick<NodeVolumesDependencies, 'onChange'>;

export class MemberVolumes {
  readonly hooks: OwedHooks;
  readonly directories: KnownDirectories;
  readonly sightings: Sightings;
  readonly #options: NodeOptions;
  readonly #member: Dependencies;
  readonly #root: string;
  #volumes: Promise<NodeVolumes> | null = null;

  constructor(options: NodeOptions, member: Dependencies) {
    this.#options = options;
    this.#member = member;
    this.#root = join(options.dataDir, 'volume-data');
    this.directories = new KnownDirectories(options.dataDir);
    this.sightings = new Sightings(options.dataDir, member.clock);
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

  /** The directories that are at home here, and those that tasks have lost. It never rejects. */
  async report(tasks: readonly LocalTask[]): Promise<DirectoryReport> {
    const { sightings } = this;
    const [live, others]: [Task[], Task[]] = [[], []];
    for (const { task, status, assigned } of tasks)
      if (task !== null) (assigned && isLive({ ...task, status }) ? live : others).push({ ...task, status });
    const seesFiles = seesProcessesOf(this.#options.engineHost ?? '');
    if (seesFiles) void sightings.check(live, others);
    const deleted = seesFiles ? await sightings.repairableMounts(live) : [];
    const local = await this.directories.report(tasks, async (data) => {
      const now = await sightings.inUse(data).catch(() => null);
      return now !== null && 'found' in now && now.found !== data.path;
    });
    const { lost } = sightings;
    return { local, ...(lost.length > 0 && { lost }), ...(deleted.length > 0 && { deletedMounts: deleted }) };
  }

  /** Undoes what a crash interrupted. It must end before the worker starts a task. */
  async start(): Promise<void> {
    await this.directories.load();
    await this.sightings.load();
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
          sightings: this.sightings,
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
