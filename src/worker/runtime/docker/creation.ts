/** Gives a task its container: a new one with all that it mounts, or the one that its slot has kept. */
import type Dockerode from 'dockerode';
import { latestMs, timesOf } from '../../../base/steady-time.ts';
import type { Clock } from '../../../base/clock.ts';
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import { engineRequirements, unmetRequirement } from '../../../model/placement/engine-requirements.ts';
import type { TaskId } from '../../../model/ids.ts';
import type { Task } from '../../../model/objects.ts';
import { taskWarning, warningNote } from '../../../model/status/texts.ts';
import { isNamedVolume } from '../../../model/volumes/mounts.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { type AnonymousVolumeEngine, lastingMounts } from './anonymous-volumes.ts';
import type { TaskWithContainer } from '../../../model/slots/kept-container.ts';
import type { ApiMounts } from './api-mounts.ts';
import { containerCreateOptions } from './container-options.ts';
import { type DockerContainers, PARTIAL } from './containers.ts';
import type { DockerEngine } from './engine.ts';
import type { DockerExits } from './exits.ts';
import type { GarbageCollector } from './garbage-collector.ts';
import { rejoinNetworks } from './revival.ts';
import { misfitOf, newContainerText, asFirstTask, findKept, portMisfit } from './takeover.ts';
import { isInherited, isOfOtherTask, unstartedSuffix, firstTaskOf, inheritedName } from './ownership.ts';
import { holderOf } from '../../core/pod.ts';
import { memberId } from '../../../model/workload/member-id.ts';
import { EARLY_CHECKS_LABEL } from './early-checks.ts';
import type { DockerImages } from './image.ts';
import type { LogRotation } from './log-rotation.ts';
import { isUp } from './state.ts';
import type { ContainerDownloads } from './storage/artifacts.ts';
import { recordBoundPaths } from './bound-paths.ts';
import { recordHostUses } from './host-uses.ts';
import type { StoragePlan, TaskStorage } from './storage/task-storage.ts';
import type { DockerTaskFiles } from './task-files.ts';
import { recordUsedImage } from './used-images.ts';
import type { DockerVolumes } from './volumes.ts';
import type { TaskSetup } from '../../types.ts';
import type { Sightings } from '../../volumes/paths/sightings.ts';
import { requireExistingVolumes } from '../existing-volumes.ts';
import { locateData } from './bound-data.ts';
import type { DockerFence } from './fence.ts';
import type { HostsFiles, WithHosts } from './hosts-files.ts';
import type { ContainerIndex } from './container-index.ts';
import { NOTE_LABEL, type TaskNotes } from './task-notes.ts';
import type { TerminationLogs } from './termination-logs.ts';

export interface CreationParts {
  readonly options: { readonly nodeId: string; readonly clusterId: string; readonly dataDir?: string };
  readonly clock: Clock;
  readonly engine: DockerEngine;
  readonly containers: DockerContainers;
  readonly exits: DockerExits;
  readonly logRotation: LogRotation;
  readonly fence: DockerFence;
  readonly images: DockerImages;
  readonly garbage: GarbageCollector | null;
  readonly files: DockerTaskFiles;
  readonly hosts: HostsFiles;
  readonly terminationLogs: TerminationLogs;
  readonly volumes: DockerVolumes;
  readonly storage: TaskStorage;
  readonly downloads: ContainerDownloads;
  readonly apiMounts: ApiMounts | null;
  readonly index: ContainerIndex;
  readonly notes: TaskNotes;
  readonly sightings: Sightings | undefined;
  remove(taskId: TaskId, signal: AbortSignal): Promise<void>;
}

export class ContainerCreation {
  readonly #parts: CreationParts;

  constructor(parts: CreationParts) {
    this.#parts = parts;
  }

  async create(task: Task, setup: TaskSetup, signal: AbortSignal): Promise<void> {
    try {
      await this.#create(task, setup, signal);
    } catch (error) {
      await this.#dropUnusedFiles(task.id, AbortSignal.timeout(5_000)).catch(() => {});
      throw error;
    }
  }

  /** Cleans up after a failed create, since `remove` is never called for a task without a container. */
  async #dropUnusedFiles(taskId: TaskId, signal: AbortSignal): Promise<void> {
    if (!this.#parts.storage.has(taskId) || (await this.#parts.containers.find(taskId, signal)) !== null)
      return;
    await this.#parts.files.remove(taskId, signal);
    await this.#parts.storage.remove(taskId, signal);
  }

  async #create(task: TaskWithContainer, setup: TaskSetup, signal: AbortSignal): Promise<void> {
    this.#requireVersion(task);
    // A pod's members are not assigned under their own ids, so the index would drop their claims.
    const isFirst = setup.pod === undefined && this.#parts.index.claim(task.id);
    const last = isFirst ? null : await this.#parts.containers.find(task.id, signal);
    const { history } = setup.pod ?? {};
    const isOutdated = last !== null && last.id === history?.replaces;
    const found = isOutdated ? null : last;
    if (found?.partial === false && found.creator === task.id) return;
    if (found?.partial === true) await this.#parts.containers.delete(found.id, signal);
    const kept = await findKept(this.#parts.containers, task, setup, signal);
    const keptId = found?.partial === false ? found.id : kept.id;
    if (keptId !== undefined && (await this.#takeOver(task, keptId, setup, signal))) return;
    if (kept.joins !== undefined && setup.pod !== undefined) {
      // Its replacement has the same labels and files.
      if (keptId !== undefined) await this.#parts.containers.delete(keptId, signal);
      // The engine creates a container only if its permit exists.
      const holder = memberId(setup.pod.shape, holderOf(setup.pod.shape));
      this.#parts.fence.beforeStart(holder, await this.#parts.index.required(holder, signal));
    }
    const { storage, hosts, warnings } = await this.#plan(...asFirstTask(task, setup, kept.joins), signal);
    if (isOutdated) await this.#parts.containers.keepRun(task.id, history.restarts - 1, signal);
    const name = kept.joins === undefined ? hosts.plan.name : inheritedName(task, setup.pod);
    const plan = this.#parts.fence.withPermit(
      task.id,
      { ...hosts.plan, name },
      this.#parts.engine.remapsUsers,
    );
    const simple = plan.furtherNetworks.length === 0 && storage.fill === null && hosts.fill === undefined;
    let id: string;
    try {
      const created = await this.#parts.containers.create(
        plan,
        simple ? plan.name : plan.name + PARTIAL,
        signal,
      );
      id = created.id;
      // The engine warns of limits that the host cannot enforce; show them in the task's status.
      this.#parts.notes.remark(task.id, created.warnings);
    } catch (error) {
      const isUnseen = [this.#parts.apiMounts, this.#parts.hosts, this.#parts.terminationLogs].some((one) =>
        one?.disableAfter(error),
      );
      if (!isUnseen && !this.#parts.fence.disableAfter(task.id, error)) throw error;
      return await this.#create(task, setup, signal);
    }
    this.#parts.notes.warn(task.id, warnings);
    try {
      this.#parts.notes.warn(task.id, (await storage.fill?.()) ?? []);
      await hosts.fill?.(id);
      if (!simple) await this.#parts.containers.complete(id, plan, signal);
    } catch (error) {
      // If this fails too, the next attempt finds the partial container and removes it.
      await this.#parts.containers.delete(id, AbortSignal.timeout(5_000)).catch(() => {});
      throw error;
    }
    this.#parts.index.ids.set(task.id, id);
    this.#parts.exits.forget(task.id);
  }

  /** Makes the volumes and files that the task's container mounts, and its options. */
  async #plan(
    task: Task,
    setup: TaskSetup,
    signal: AbortSignal,
  ): Promise<{ storage: StoragePlan; hosts: WithHosts; warnings: readonly string[] }> {
    await requireExistingVolumes(
      task,
      async (name) => (await this.#parts.volumes.find(name, signal)) !== null,
    );
    const { sightings, volumes } = this.#parts;
    const located = sightings
      ? (await locateData(sightings, task, (name) => volumes.find(name, signal))).task
      : task;
    // A remapped user cannot access the data directory, which holds the socket for tasks.
    const redirected = this.#parts.engine.remapsUsers
      ? located
      : await this.#parts.apiMounts?.redirect(located);
    const runnable = await this.#parts.images.runnable(redirected ?? located, signal);
    const storage = await this.#parts.storage.plan(runnable, setup, this.#parts.downloads.directory, signal);
    const nanoCpus = this.#parts.engine.factsNow?.resources?.nanoCpus;
    const bare = containerCreateOptions(storage.task, setup, this.#parts.options, nanoCpus);
    Object.assign(bare.body.HostConfig ?? {}, storage.hostConfig);
    if (traitsOf(task.serviceAnnotations).checksHealthEarly)
      bare.body.Labels = { ...bare.body.Labels, [EARLY_CHECKS_LABEL]: 'true' };
    if (storage.warnings.length > 0)
      bare.body.Labels = {
        ...bare.body.Labels,
        [NOTE_LABEL]: warningNote(storage.warnings.map((text) => taskWarning(text))),
      };
    if (traitsOf(task.serviceAnnotations).keepsAnonymousVolumes && setup.pod === undefined)
      await this.#keepAnonymousVolumes(task, bare.body, signal);
    const named = task.spec.container.mounts.filter(isNamedVolume).map(({ source = '' }) => source);
    await this.#trackVolumes(task, named);
    if (this.#parts.options.dataDir !== undefined) {
      await recordBoundPaths(this.#parts.options.dataDir, task);
      if (located !== task) await recordBoundPaths(this.#parts.options.dataDir, located);
      await recordHostUses(this.#parts.options.dataDir, task);
      await recordUsedImage(this.#parts.options.dataDir, task);
    }
    const warnings = await volumes.warnings(located.spec.container.mounts, signal);
    const mounted = await this.#parts.files.mount({
      taskId: task.id,
      plan: await this.#parts.logRotation.apply(bare, signal),
      helperName: bare.name + PARTIAL,
      signal,
    });
    const whole = await this.#parts.terminationLogs.mount(task.id, mounted, setup.pod?.messagePath);
    const hosts = await this.#parts.hosts.mount(task.id, whole, setup.networking);
    // The volumes have their owners, which the pod may have changed since.
    const fill = setup.pod?.history?.replaces === undefined ? storage.fill : null;
    return { storage: { ...storage, fill }, hosts, warnings };
  }

  /** Makes a kept container the task's, ready to start. False if the task needs a new container. */
  async #takeOver(task: Task, id: string, setup: TaskSetup, signal: AbortSignal): Promise<boolean> {
    const info = await this.#parts.containers.inspect(id, signal);
    if (info === null || info.State.Dead || info.State.Status === 'removing') {
      this.#parts.notes.warn(task.id, [newContainerText(task)], 'NewContainer');
      return false;
    }
    const isOwn = !isOfOtherTask(task.id, info);
    if (isOwn && !isInherited(info)) return true;
    if (isUp(info)) throw new SwarmdError('CONFLICT', `container ${info.Name.slice(1)} has not stopped yet`);
    // A reboot or a prune may have removed what it mounts, and that is named after its first task.
    const { hosts } = await this.#plan(...asFirstTask(task, setup, firstTaskOf(info.Config.Labels)), signal);
    const { body } = this.#parts.fence.withPermit(task.id, hosts.plan, this.#parts.engine.remapsUsers);
    const misfit =
      misfitOf(info.HostConfig, body.HostConfig ?? {}, hosts.fill !== undefined) ??
      portMisfit(info.Config.Labels, body.Labels);
    if (misfit !== null) {
      if (isOwn) await this.#parts.remove(task.id, signal);
      this.#parts.notes.warn(task.id, [newContainerText(task, misfit)], 'NewContainer');
      return false;
    }
    await hosts.fill?.(id);
    await rejoinNetworks(this.#parts.containers, info, setup.networking, signal);
    await this.#parts.apiMounts?.revive(info);
    // Only its last task keeps the id, so that the cache does not grow with each start.
    for (const [taskId, known] of this.#parts.index.ids)
      if (known === id && isOfOtherTask(taskId, info)) this.#parts.index.ids.delete(taskId);
    if (!isOwn)
      await this.#parts.containers.rename(id, inheritedName(task, setup.pod) + unstartedSuffix(info), signal);
    this.#parts.index.ids.set(task.id, id);
    return true;
  }

  async #keepAnonymousVolumes(
    task: Task,
    { Image = '', HostConfig = {} }: Dockerode.ContainerCreateOptions,
    signal: AbortSignal,
  ): Promise<void> {
    const engine: AnonymousVolumeEngine = {
      find: (name) => this.#parts.volumes.find(name, signal),
      search: (text) => this.#parts.volumes.search(text, signal),
      create: async (name, labels) => {
        await this.#trackVolumes(task, [name]);
        await this.#parts.volumes.create(name, labels, signal);
      },
      containers: () =>
        this.#parts.containers.search([`com.docker.swarm.service.id=${task.serviceId}`], signal),
    };
    HostConfig.Mounts = await lastingMounts(
      engine,
      task,
      HostConfig,
      await this.#parts.images.volumesOf(Image, signal),
    );
  }

  async #trackVolumes(task: Task, names: readonly string[]): Promise<void> {
    const { serviceId } = task;
    const neededAt = latestMs(timesOf(this.#parts.clock));
    if (names.length > 0)
      await this.#parts.garbage?.track(names.map((name) => ({ kind: 'volume', name, serviceId, neededAt })));
  }

  /** The scheduler checks the engine's version, but the engine may have been replaced since. */
  #requireVersion(task: Task): void {
    const version = this.#parts.engine.factsNow?.engineVersion ?? '';
    const need = unmetRequirement(engineRequirements(task.spec, this.#parts.storage.mountsSubpaths), version);
    if (need === undefined) return;
    throw failedPrecondition(
      `the engine of this node is version ${version}, but ${need.what} needs ${need.major} or later`,
    );
  }
}
