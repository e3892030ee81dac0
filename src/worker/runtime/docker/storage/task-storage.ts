/**
 * Prepares the volumes of containers: task volumes, owners, subpaths and artifacts (ADR 76).
 *
 * Invariants:
 * - Everything is found again by labels and mounts, so a new daemon can start and remove what an earlier one created.
 * - Only a plain local volume gets an owner: any other may stand for a directory that is not the task's to change.
 */
import { mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type Dockerode from 'dockerode';
import { errorMessage, failedPrecondition } from '../../../../base/errors.ts';
import { isId, type TaskId } from '../../../../model/ids.ts';
import { engineImage } from '../../../../model/images/reference.ts';
import type { Task } from '../../../../model/objects.ts';
import { SUBPATH_MAJOR, unmetRequirement } from '../../../../model/placement/engine-requirements.ts';
import type { Mount } from '../../../../model/spec.ts';
import { bundleOf } from '../../../../model/stack/bundle.ts';
import { isTaskVolume } from '../../../../model/volumes/mounts.ts';
import { setsOwner } from '../../../../model/workload/volumes.ts';
import { holderOf, PAUSE_IMAGE } from '../../../core/pod.ts';
import { memberId } from '../../../../model/workload/member-id.ts';
import type { TaskSetup } from '../../../types.ts';
import { NODE_LABEL } from '../container-options.ts';
import { DockerContainers } from '../containers.ts';
import { type DockerEngine, ENGINE_SLOW_CALL_MS } from '../engine.ts';
import type { ArtifactSources } from '../../artifacts/content.ts';
import { artifactEntries, artifactOwner } from './artifacts.ts';
import { BundleVolumes } from './bundle-volumes.ts';
import { inspectVolume, type Volume } from './engine-volume.ts';
import {
  engineStatus,
  type HelperJob,
  OWNER_LABEL,
  removeHelper,
  volumeMounts,
  withHelper,
} from './helper.ts';
import {
  createDirectory,
  hasOwnFileSystem,
  mountMemory,
  mountSubpath,
  removePlaces,
  SUBPATHS_ROOT,
  unmount,
} from './host-mounts.ts';
import {
  engineMount,
  MASKED_VOLUMES,
  memoryOptions,
  subpathsOf,
  TASK_VOLUME_PREFIX,
  withBoundSubpaths,
} from './plan.ts';
import { showsRecords } from './bundle-layout.ts';
import { isPlain, VolumeGroups } from './volume-groups.ts';

/** On a task volume over whose directory the daemon mounts a tmpfs: its options, if it may be mounted again. */
const MEMORY_LABEL = 'swarmd.memory';
const NEEDS_MOUNTS =
  "swarmd must run as root in the engine's mount namespace, and the engine must not remap users";

/** What a container needs beyond its own creation. */
export interface StoragePlan {
  /** The task with the mounts that the engine understands. */
  readonly task: Task;
  readonly hostConfig: Dockerode.HostConfig;
  /** About the files of bundles that were not updated. */
  readonly warnings: readonly string[];
  /** Sets owners and writes artifacts once the container exists, and returns warnings. Null if there is nothing to do. */
  readonly fill: (() => Promise<string[]>) | null;
}

const hasSubpath = ({ volume }: Mount): boolean => volume?.subpath !== undefined;

export class TaskStorage {
  readonly groups: VolumeGroups;
  readonly bundles: BundleVolumes;
  readonly #engine: DockerEngine;
  readonly #containers: DockerContainers;
  readonly #nodeId: string;
  #seesMounts: boolean | undefined;
  /** The containers that this process created, and whether they may leave something here. */
  readonly #created = new Map<TaskId, boolean>();
  /** The tmpfs mounts that this process made, by the container that owns them. */
  readonly #memory = new Map<TaskId, Set<string>>();

  constructor(engine: DockerEngine, nodeId: string) {
    this.groups = new VolumeGroups(engine);
    this.bundles = new BundleVolumes(engine, nodeId);
    this.#engine = engine;
    this.#containers = new DockerContainers(engine);
    this.#nodeId = nodeId;
  }

  /** Whether this daemon can be expected to mount subpaths for an engine that cannot. */
  get mountsSubpaths(): boolean {
    const { host, remapsUsers } = this.#engine;
    return this.#seesMounts ?? (process.getuid?.() === 0 && host.startsWith('unix:') && !remapsUsers);
  }

  /** Whether this process began to create the container. */
  has(taskId: TaskId): boolean {
    return this.#created.has(taskId);
  }

  /** Creates the task volumes of a container that is about to be created. */
  async plan(task: Task, setup: TaskSetup, downloads: string, signal: AbortSignal): Promise<StoragePlan> {
    const { container } = task.spec;
    const isUsed = container.mounts.some(
      (one) => isTaskVolume(one) || setsOwner(one) || hasSubpath(one) || showsRecords(one),
    );
    this.#created.set(task.id, isUsed);
    if (!isUsed) return { task, hostConfig: {}, warnings: [], fill: null };
    const { pod } = setup;
    const owner = pod === undefined ? task.id : memberId(pod.shape, holderOf(pod.shape));
    if (this.#created.has(owner)) this.#created.set(owner, true);
    const job = this.#job(task.id, engineImage(container.image), signal);
    const mounts = container.mounts.map((mount) => engineMount(mount, owner));
    const sandbox = mounts.find(
      ({ target }) => join(target, '/') === join(container.artifactsDirectory ?? '', '/'),
    );
    for (const [source, uses] of Map.groupBy(mounts.filter(isTaskVolume), (mount) => mount.source)) {
      const isWritten = uses.some(hasSubpath) || sandbox?.source === source;
      // A pause container keeps the engine's tmpfs from its start on.
      const mustLast = pod?.shape.hasPause
        ? sandbox?.source === source
        : isWritten || (pod?.shape.init.length ?? 0) > 0;
      await this.#createVolume(job, uses[0] as Mount, { owner, mustLast, isShared: pod !== undefined });
    }
    const { warnings, recorded } = await this.bundles.unpack(job, task, mounts, setup);
    const secrets = container.secrets.filter((one) => bundleOf(one) === null);
    const fill = (): Promise<string[]> => {
      const sources = { downloads, taskId: task.id, container, configs: setup.configs };
      return this.#fill(job, mounts, sandbox && { sandbox, sources });
    };
    const version = this.#engine.factsNow?.engineVersion ?? '';
    const isBound =
      mounts.some(hasSubpath) &&
      unmetRequirement([{ what: '', major: SUBPATH_MAJOR }], version) !== undefined;
    const final = [
      ...(isBound ? withBoundSubpaths(mounts, this.#placesOf(task.id)) : mounts),
      ...(await this.bundles.recordsCovers(task, recorded, signal)),
    ];
    return {
      task: { ...task, spec: { ...task.spec, container: { ...container, mounts: final, secrets } } },
      hostConfig: isBound ? { MaskedPaths: await this.#maskedPaths(job, container.privileged === true) } : {},
      warnings,
      fill: mounts.some(setsOwner) ? fill : null,
    };
  }

  /** Makes the subpaths of a container that is about to start. Init containers may have written them until now. */
  async beforeStart(taskId: TaskId, containerId: string, signal: AbortSignal): Promise<void> {
    if (this.#created.get(taskId) === false) return;
    const info = await this.#containers.inspect(containerId, signal);
    if (info === null || info.State.Running) return;
    // An engine that starts unmounts the directories of its volumes. A pod then begins anew, with its init containers.
    const again = info.Config.Image === PAUSE_IMAGE ? taskId : null;
    if (again !== null || !this.#created.has(taskId)) await this.#requireMemory(info, again, signal);
    const subpaths = subpathsOf(info.HostConfig, this.#placesOf(taskId));
    if (subpaths.length === 0) return;
    const mounts = volumeMounts(subpaths.map(({ volume }) => volume));
    await withHelper(this.#job(taskId, info.Image, signal), mounts, async (helper) => {
      for (const { volume, subpath } of subpaths) await helper.createSubpath(volume, subpath);
    });
    for (const { volume, subpath, place } of subpaths) {
      if (place === undefined) continue;
      const found = await inspectVolume(this.#engine, volume, signal);
      if (!isPlain(found))
        throw failedPrecondition(
          `volume ${volume} has a driver or options, so its subpath needs engine ${SUBPATH_MAJOR} or later`,
        );
      await mountSubpath(found.Mountpoint, subpath, place);
    }
  }

  /** Mounts the volumes in memory again, for a container that has exited and is to start. */
  revive(owner: TaskId, info: Dockerode.ContainerInspectInfo, signal: AbortSignal): Promise<void> {
    return this.#requireMemory(info, owner, signal);
  }

  /** Frees the memory of a task that has ended. Its containers stay for their logs. */
  async release(owner: TaskId, members: readonly TaskId[]): Promise<void> {
    const paths = this.#memory.get(owner);
    if (paths === undefined) return;
    this.#memory.delete(owner);
    for (const id of members) await removePlaces(this.#placesOf(id));
    for (const path of paths) await unmount(path);
  }

  /** Removes what a container that is gone has left. */
  async remove(taskId: TaskId, signal: AbortSignal): Promise<void> {
    this.groups.forget(taskId);
    if (this.#created.get(taskId) !== false) {
      await removeHelper(this.#engine, taskId, signal);
      await removePlaces(this.#placesOf(taskId));
      for (const volume of await this.#list(`${OWNER_LABEL}=${taskId}`, signal))
        await this.#removeVolume(volume, signal);
    }
    this.#created.delete(taskId);
    this.#memory.delete(taskId);
  }

  /** Removes what is left of all containers except those that `needed` returns. */
  async keepOnly(needed: () => Promise<readonly string[]>, signal: AbortSignal): Promise<void> {
    const earlier = new Set(this.#created.keys());
    const labelled = [
      ...(await this.#list(OWNER_LABEL, signal)),
      ...(await this.#containers.search([OWNER_LABEL, `${NODE_LABEL}=${this.#nodeId}`], signal)),
    ];
    const placed = await readdir(join(SUBPATHS_ROOT, this.#nodeId)).catch(() => []);
    const found = [...labelled.flatMap(({ Labels }) => Labels?.[OWNER_LABEL] ?? []), ...placed] as TaskId[];
    const kept = new Set(await needed());
    for (const taskId of new Set([...earlier, ...found])) {
      const isNew = this.#created.has(taskId) && !earlier.has(taskId);
      // An image can carry the label too.
      if (isId(taskId) && !kept.has(taskId) && !isNew) await this.remove(taskId, signal);
    }
  }

  /** The engine's own tmpfs volume is emptied whenever no running container has it, so the daemon mounts one that must last. */
  async #createVolume(
    job: HelperJob,
    mount: Mount,
    { owner, mustLast, isShared }: { owner: TaskId; mustLast: boolean; isShared: boolean },
  ): Promise<void> {
    const { source: Name = '', volume: { memory, labels } = {} } = mount;
    const isOwnMount = memory !== undefined && (mustLast || isShared) && (await this.#canMount(job));
    if (memory !== undefined && mustLast && !isOwnMount)
      throw failedPrecondition(
        `the volume in memory at ${mount.target} cannot be kept for init containers, subpaths or artifacts on this node: ${NEEDS_MOUNTS}`,
      );
    const body = {
      Name,
      Driver: 'local',
      Labels: {
        ...labels,
        [OWNER_LABEL]: owner,
        [NODE_LABEL]: this.#nodeId,
        ...(isOwnMount ? { [MEMORY_LABEL]: mustLast ? '' : memoryOptions(mount) } : {}),
      },
      DriverOpts:
        memory === undefined || isOwnMount ? {} : { type: 'tmpfs', device: 'tmpfs', o: memoryOptions(mount) },
    };
    const request = { path: '/volumes/create', query: {}, body };
    const { Mountpoint } = await this.#engine.post<Volume>(`create volume ${Name}`, job.signal, request);
    if (!isOwnMount) return;
    await mountMemory(Mountpoint, memoryOptions(mount));
    this.#memory.getOrInsert(owner, new Set()).add(Mountpoint);
  }

  /** It follows the container's creation, in which the engine gives an empty volume the owner of the image's directory. */
  async #fill(
    job: HelperJob,
    mounts: readonly Mount[],
    artifacts: { sandbox: Mount; sources: ArtifactSources } | undefined,
  ): Promise<string[]> {
    const warnings: string[] = [];
    const owned = new Map<string, Mount>();
    for (const [name, mount] of new Map(mounts.filter(setsOwner).map((one) => [one.source ?? '', one]))) {
      // A tmpfs has its owner from its options.
      if (mount.volume?.memory !== undefined) continue;
      const found = isTaskVolume(mount) ? null : await inspectVolume(this.#engine, name, job.signal);
      // The directory must show whether its content has the group.
      const isGrouped = mount.group?.gid === mount.volume?.gid && mount.volume?.uid === undefined;
      if (found && mount.group && isGrouped && (await this.groups.reaches(found.Mountpoint))) continue;
      if (found === null || isPlain(found)) owned.set(name, mount);
      else warnings.push(`volume ${name} has a driver or options, so it keeps its owner and mode`);
    }
    const names = [...owned.keys(), ...(artifacts === undefined ? [] : [artifacts.sandbox.source ?? ''])];
    if (names.length === 0) return warnings;
    await withHelper(job, volumeMounts(names), async (helper) => {
      for (const [name, { volume: { uid, gid, mode } = {} }] of owned) {
        const isWhole = uid !== undefined && gid !== undefined && mode !== undefined;
        const now = isWhole ? { uid, gid, mode } : await helper.permissions(name);
        await helper.setPermissions(name, {
          uid: uid ?? now.uid,
          gid: gid ?? now.gid,
          mode: mode ?? now.mode,
        });
      }
      if (artifacts !== undefined)
        await helper.write(
          artifacts.sandbox.source ?? '',
          artifactEntries(artifacts.sources, artifactOwner(artifacts.sandbox, artifacts.sources.container)),
        );
    });
    return warnings;
  }

  async #maskedPaths(job: HelperJob, isPrivileged: boolean): Promise<string[]> {
    if (!(await this.#canMount(job)))
      throw failedPrecondition(`a subpath needs engine ${SUBPATH_MAJOR} or later, or ${NEEDS_MOUNTS}`);
    if (isPrivileged) return [MASKED_VOLUMES];
    const usual = await withHelper(job, [], (helper) => helper.maskedPaths());
    // A list of our own would leave the container less protected than others.
    if (usual.length === 0)
      throw failedPrecondition(`a subpath needs engine ${SUBPATH_MAJOR} or later on this node`);
    return [...usual, MASKED_VOLUMES];
  }

  /** Tests once whether the engine finds a directory that exists only inside a mount of this process. */
  async #canMount(job: HelperJob): Promise<boolean> {
    if (this.#seesMounts !== undefined || !this.mountsSubpaths) return this.mountsSubpaths;
    const directory = this.#placesOf(job.taskId);
    const Source = join(directory, 'test', 'seen');
    try {
      await createDirectory(join(directory, 'test'));
      const isMounted = await mountMemory(join(directory, 'test'), 'size=4k').then(
        () => true,
        () => false,
      );
      if (isMounted) await mkdir(Source, { recursive: true });
      await withHelper(job, [{ Type: 'bind', Source, Target: '/swarmd-test' }], () => Promise.resolve());
      this.#seesMounts = true;
    } catch (error) {
      if (!errorMessage(error).includes(Source)) throw error;
      this.#seesMounts = false;
    } finally {
      await removePlaces(directory);
    }
    return this.#seesMounts;
  }

  /** @param again the container's id if it is a pause container. */
  async #requireMemory(
    { Mounts }: Dockerode.ContainerInspectInfo,
    again: TaskId | null,
    signal: AbortSignal,
  ): Promise<void> {
    // Go writes an empty list as null.
    for (const { Name = '', Destination } of (Mounts as typeof Mounts | null) ?? []) {
      if (!Name.startsWith(TASK_VOLUME_PREFIX)) continue;
      const { Labels, Mountpoint } = await inspectVolume(this.#engine, Name, signal);
      const options = Labels?.[MEMORY_LABEL];
      if (options === undefined || (await hasOwnFileSystem(Mountpoint))) continue;
      if (again === null || options === '')
        throw failedPrecondition(
          `the volume in memory at ${Destination} was lost before its container started, as happens in a reboot`,
        );
      await mountMemory(Mountpoint, options);
      this.#memory.getOrInsert(again, new Set()).add(Mountpoint);
    }
  }

  async #removeVolume({ Name, Labels, Mountpoint }: Volume, signal: AbortSignal): Promise<void> {
    if (Labels?.[MEMORY_LABEL] !== undefined) await unmount(Mountpoint);
    await this.#engine
      .call(
        `remove volume ${Name}`,
        signal,
        (abortSignal) => this.#engine.changes.getVolume(Name).remove({ abortSignal } as object),
        ENGINE_SLOW_CALL_MS,
      )
      // 409: another container has it; the next collection tries again.
      .catch((error: unknown) =>
        [404, 409].includes(engineStatus(error) ?? 0) ? null : Promise.reject(error as Error),
      );
  }

  async #list(label: string, signal: AbortSignal): Promise<Volume[]> {
    const filters = JSON.stringify({ driver: ['local'], label: [label, `${NODE_LABEL}=${this.#nodeId}`] });
    const path = `/volumes?${new URLSearchParams({ filters }).toString()}`;
    const { Volumes } = await this.#engine.json<{ Volumes: Volume[] | null }>('GET', path, signal);
    // A mount can give any labels to a named volume.
    return (Volumes ?? []).filter(({ Name }) => Name.startsWith(TASK_VOLUME_PREFIX));
  }

  #placesOf(taskId: TaskId): string {
    return join(SUBPATHS_ROOT, this.#nodeId, taskId);
  }

  #job(taskId: TaskId, image: string, signal: AbortSignal): HelperJob {
    return { engine: this.#engine, nodeId: this.#nodeId, taskId, image, signal };
  }
}
