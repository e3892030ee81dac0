/**
 * Gives containers their secrets and configs as read-only bind mounts of files and directories (ADR 33).
 *
 * The files are on a tmpfs if the engine sees this process's files with the same owners. Otherwise (a non-root daemon,
 * remapped users, a remote engine) they are uploaded through the engine into a per-task volume. So are executable files
 * if every tmpfs is mounted `noexec`. No content is ever written to a container's file system or its other mounts.
 */
import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import type Dockerode from 'dockerode';
import { errorMessage, failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import type { Clock } from '../../../base/clock.ts';
import type { NodeDescription } from '../../../model/objects.ts';
import type { TaskId } from '../../../model/ids.ts';
import { type ContainerPlan, NODE_LABEL } from './container-options.ts';
import { type DockerEngine, ENGINE_SLOW_CALL_MS } from './engine.ts';
import { statusOf } from './errors.ts';
import { type ArchiveFile, FILES_VOLUME_PREFIX, filesBelow, isExecutable, tarArchive } from './files.ts';
import { mountPointSettings, withFileMounts } from './mounts.ts';
import { isMemoryPath, restoreEntry, SecretDirectory, type WrittenFiles } from './secrets.ts';
import { rewriteDirectory } from './storage/live-directory.ts';
import { TASK_LABEL } from '../../../model/slots/kept-container.ts';

/** The container whose files are being prepared. */
interface Job {
  readonly taskId: TaskId;
  readonly plan: ContainerPlan;
  /** The helper container's name. It marks the container as incomplete, so that one left by a crash is removed. */
  readonly helperName: string;
  readonly signal: AbortSignal;
}

/** Where a helper container mounts the files. */
const HELPER_PATH = '/swarmd-files';
const HELPER_REMOVAL_MS = 30_000;

function isNotFound(error: unknown): boolean {
  return statusOf(error instanceof SwarmdError ? error.cause : error) === 404;
}

/** Go writes an empty list as null. */
function sourceOf(mounts: Dockerode.ContainerInspectInfo['Mounts'] | null, { path }: ArchiveFile): string {
  return mounts?.find(({ Destination }) => Destination === path)?.Source ?? '';
}

/** Whether it is a live directory whose files can all lie in memory. */
function isRewritable({ live }: ArchiveFile, { canExecute }: { readonly canExecute: boolean }): boolean {
  return live !== undefined && (canExecute || !live.some(isExecutable));
}

/** The files of one node's containers. */
export class DockerTaskFiles {
  readonly #engine: DockerEngine;
  readonly #nodeId: string;
  readonly #clock: Clock;
  readonly #memory: Promise<SecretDirectory | null>;
  /** Whether the engine can see each tmpfs directory; tested with the first task that uses it. */
  readonly #isSeen = new Map<string, boolean>();
  /** Tasks whose container this process created, and whether their files are in a volume. */
  readonly #created = new Map<TaskId, { readonly inVolume: boolean }>();

  constructor(engine: DockerEngine, nodeId: string, clock: Clock) {
    this.#clock = clock;
    this.#engine = engine;
    this.#nodeId = nodeId;
    this.#memory = SecretDirectory.open(nodeId);
  }

  /** Writes the plan's files. Returns the plan with their mounts. */
  async mount(job: Job): Promise<ContainerPlan> {
    const { taskId, plan, signal } = job;
    this.#created.set(taskId, { inVolume: false });
    if (plan.files.length === 0) return plan;
    const memory = await this.#writeToMemory(job);
    const isOnDisk = (file: ArchiveFile): boolean =>
      memory === null || (isExecutable(file) && !memory.canExecute);
    const volume = plan.files.some(isOnDisk) ? await this.#writeToVolume(job, isOnDisk) : '';
    const rewritten = new Set<ArchiveFile>();
    for (const [index, file] of plan.files.entries()) {
      if (memory === null || !isRewritable(file, memory)) continue;
      await rewriteDirectory(`${memory.directory}/${index}`, file, this.#clock.nowMs());
      for (const one of file.live ?? []) rewritten.add(one);
    }
    const mounts = plan.files.flatMap((file, index) =>
      rewritten.has(file)
        ? []
        : { source: `${isOnDisk(file) ? volume : memory?.directory}/${index}`, target: file.path },
    );
    const hostConfig = plan.body.HostConfig ?? {};
    const writable = mountPointSettings(hostConfig, mounts);
    if (writable !== null) {
      // The engine creates missing mount points when it opens the file system, which it cannot do in a read-only mount.
      await this.#withHelper(job, writable, (helper) =>
        this.#call(`create the mount points of the files of ${plan.name}`, signal, (abortSignal) =>
          helper.infoArchive({ path: '/', abortSignal }),
        ),
      );
    }
    return { ...plan, body: { ...plan.body, HostConfig: withFileMounts(hostConfig, mounts) } };
  }

  /** What {@link rewrite} can do. Until a task has shown otherwise, a local engine is taken to see the tmpfs. */
  async describe(): Promise<Pick<NodeDescription, 'rewritesFiles'>> {
    const memory = await this.#memory;
    const { host, remapsUsers } = this.#engine;
    const tested = [...this.#isSeen.values()];
    const isSeen = tested.length === 0 ? host.startsWith('unix:') : tested.every(Boolean);
    if (memory === null || remapsUsers || !isSeen) return {};
    return { rewritesFiles: memory.canExecute ? 'all' : 'not-executable' };
  }

  /** Switches the container's live directories among `files` to their new content. */
  async rewrite(
    taskId: TaskId,
    { Mounts }: Dockerode.ContainerInspectInfo,
    files: readonly ArchiveFile[],
  ): Promise<void> {
    const memory = await this.#memory;
    for (const directory of files) {
      const place = sourceOf(Mounts, directory);
      if (memory?.isOf(taskId, place) !== true || !isRewritable(directory, memory)) continue;
      // A reboot has emptied the tmpfs, and ended the container.
      if ((await stat(place).catch(() => null)) === null) continue;
      await rewriteDirectory(place, directory, this.#clock.nowMs());
    }
  }

  /** Writes those of `files` again that the container mounts from memory, and that a reboot has erased. */
  async restore(
    taskId: TaskId,
    { Mounts }: Dockerode.ContainerInspectInfo,
    files: readonly ArchiveFile[],
  ): Promise<void> {
    const memory = await this.#memory;
    for (const file of files) {
      const place = sourceOf(Mounts, file);
      if (memory?.isOf(taskId, place) !== true || (await stat(place).catch(() => null)) !== null) continue;
      await restoreEntry(place, file, async (draft) => {
        if (isRewritable(file, memory)) await rewriteDirectory(draft, file, this.#clock.nowMs());
      });
    }
  }

  /** Throws if the files of a container that has not started are gone: the engine would mount empty directories. */
  async require(taskId: TaskId, containerId: string, signal: AbortSignal): Promise<void> {
    if (this.#created.get(taskId)?.inVolume === false) return;
    const { Mounts, State } = await this.#call(
      `inspect container ${containerId.slice(0, 12)}`,
      signal,
      (abortSignal) => this.#engine.reads.getContainer(containerId).inspect({ abortSignal } as object),
    );
    if (State.Running) return;
    const sources = Mounts.map(({ Source }) => Source);
    const inMemory = sources.filter(isMemoryPath).map((path) => stat(path).catch(() => null));
    const inVolume = sources.some((path) => path.includes(FILES_VOLUME_PREFIX + taskId));
    const isInMemory = (await Promise.all(inMemory)).every((found) => found !== null);
    if (isInMemory && (!inVolume || (await this.#volumeTasks(signal)).includes(taskId))) return;
    throw failedPrecondition(
      `the secrets and configs of task ${taskId} were lost before it started, as happens in a reboot`,
    );
  }

  /** Removes the files of a task whose container is gone. */
  async remove(taskId: TaskId, signal: AbortSignal): Promise<void> {
    await (await this.#memory)?.remove(taskId);
    if (this.#created.get(taskId)?.inVolume !== false) await this.#removeVolume(taskId, signal);
    this.#created.delete(taskId);
  }

  /**
   * Removes the files of all tasks except those that `needed` returns. Cleans up after containers removed externally.
   */
  async keepOnly(needed: () => Promise<readonly string[]>, signal: AbortSignal): Promise<void> {
    const earlier = new Set(this.#created.keys());
    const found = [...((await (await this.#memory)?.tasks()) ?? []), ...(await this.#volumeTasks(signal))];
    const kept = new Set(await needed());
    for (const taskId of new Set([...earlier, ...found])) {
      const isNew = this.#created.has(taskId) && !earlier.has(taskId);
      if (!kept.has(taskId) && !isNew) await this.remove(taskId, signal);
    }
  }

  /** Null if the engine cannot use files on a tmpfs. */
  async #writeToMemory(job: Job): Promise<WrittenFiles | null> {
    const memory = await this.#memory;
    if (memory === null || this.#engine.remapsUsers) return null;
    const written = await memory.write(job.taskId, job.plan.files);
    const root = dirname(written.directory);
    const isSeen = this.#isSeen.get(root) ?? (await this.#sees(job, written.directory));
    this.#isSeen.set(root, isSeen);
    if (isSeen) return written;
    await memory.remove(job.taskId);
    return null;
  }

  /** Whether the engine can see `directory`. It checks a mount's source only in the long form. */
  async #sees(job: Job, directory: string): Promise<boolean> {
    const Mounts = [{ Type: 'bind' as const, Source: directory, Target: HELPER_PATH, ReadOnly: true }];
    try {
      await this.#withHelper(job, { Mounts }, () => Promise.resolve());
      return true;
    } catch (error) {
      if (errorMessage(error).includes(directory)) return false;
      throw error;
    }
  }

  /** Returns the files' directory as the engine sees it. */
  async #writeToVolume(job: Job, isIncluded: (file: ArchiveFile) => boolean): Promise<string> {
    const { taskId, plan, signal } = job;
    this.#created.set(taskId, { inVolume: true });
    const Name = FILES_VOLUME_PREFIX + taskId;
    const body = { Name, Driver: 'local', Labels: this.#labels(taskId) };
    const request = { path: '/volumes/create', query: {}, body };
    const { Mountpoint } = await this.#engine.post<{ Mountpoint: string }>(
      `create volume ${Name}`,
      signal,
      request,
    );
    const archive = await tarArchive(
      plan.files.flatMap((file, index) => (isIncluded(file) ? filesBelow(`/${index}`, file) : [])),
    );
    await this.#withHelper(job, { Binds: [`${Name}:${HELPER_PATH}:nocopy`] }, (helper) =>
      this.#call(`write the files of ${plan.name}`, signal, (abortSignal) =>
        helper.putArchive(archive, { path: HELPER_PATH, abortSignal }),
      ),
    );
    return Mountpoint;
  }

  /** Runs `work` with a container of the task's image that is never started. */
  async #withHelper(
    { taskId, plan, helperName, signal }: Job,
    hostConfig: Dockerode.HostConfig,
    work: (helper: Dockerode.Container) => Promise<unknown>,
  ): Promise<void> {
    const HostConfig = { ...hostConfig, NetworkMode: 'none' };
    const body = { Image: plan.body.Image, Cmd: ['true'], Labels: this.#labels(taskId), HostConfig };
    const request = { path: '/containers/create', query: { name: helperName }, body };
    const what = `create container ${plan.name}`;
    const { Id } = await this.#engine.post<{ Id: string }>(what, signal, request, ENGINE_SLOW_CALL_MS);
    const helper = this.#engine.changes.getContainer(Id);
    try {
      await work(helper);
    } finally {
      await this.#call(
        `remove container ${helperName}`,
        AbortSignal.timeout(HELPER_REMOVAL_MS),
        (abortSignal) => helper.remove({ force: true, v: true, abortSignal } as object),
      );
    }
  }

  async #volumeTasks(signal: AbortSignal): Promise<TaskId[]> {
    const filters = JSON.stringify({
      driver: ['local'],
      label: [TASK_LABEL, `${NODE_LABEL}=${this.#nodeId}`],
    });
    const { Volumes } = await this.#engine.json<{ Volumes: Dockerode.VolumeInspectInfo[] | null }>(
      'GET',
      `/volumes?${new URLSearchParams({ filters }).toString()}`,
      signal,
    );
    return (Volumes ?? []).map(({ Labels }) => Labels[TASK_LABEL] as TaskId);
  }

  async #removeVolume(taskId: TaskId, signal: AbortSignal): Promise<void> {
    const name = FILES_VOLUME_PREFIX + taskId;
    try {
      await this.#call(`remove volume ${name}`, signal, (abortSignal) =>
        this.#engine.changes.getVolume(name).remove({ abortSignal } as object),
      );
    } catch (error) {
      if (!isNotFound(error)) throw error;
    }
  }

  #labels(taskId: TaskId): Record<string, string> {
    return { [TASK_LABEL]: taskId, [NODE_LABEL]: this.#nodeId };
  }

  #call<T>(what: string, signal: AbortSignal, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return this.#engine.call(what, signal, work, ENGINE_SLOW_CALL_MS);
  }
}
