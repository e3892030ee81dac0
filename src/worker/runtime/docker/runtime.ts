/**
 * Runs tasks as containers. It has no durable state: containers are found by their labels and names,
 * and their ids are cached.
 *
 * Invariants:
 * - A container whose creation is incomplete is named `<name>.partial`, and treated as absent.
 * - Every engine call has a timeout.
 * - An unreachable engine is an outage (`details.waits`), and never fails a task.
 */
import type Dockerode from 'dockerode';
import { latestMs, timesOf } from '../../../base/steady-time.ts';
import { type Clock, sleep } from '../../../base/clock.ts';
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { engineRequirements, unmetRequirement } from '../../../model/placement/engine-requirements.ts';
import { parseId, type TaskId } from '../../../model/ids.ts';
import type { AskHelper } from '../../../model/image-origin.ts';
import { registryOf } from '../../../model/image-reference.ts';
import { clusterDigest } from '../../../model/images/reference.ts';
import type { ContainerStatus, NodeDescription, Task } from '../../../model/objects.ts';
import type { LogBatch, LogRequest, TaskChannel, TaskStats } from '../../../model/task-io.ts';
import { STOP_REASONS, warningNote } from '../../../model/status/texts.ts';
import { isNamedVolume } from '../../../model/volumes/mounts.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { type AnonymousVolumeEngine, lastingMounts } from './anonymous-volumes.ts';
import type { TaskWithContainer } from '../../../model/slots/kept-container.ts';
import { ApiMounts } from './api-mounts.ts';
import { awaitsClient, containerAddress, DockerChannels } from './channels.ts';
import { containerCreateOptions, containerFiles, networkJoins, NODE_LABEL } from './container-options.ts';
import { DockerContainers, PARTIAL } from './containers.ts';
import { DockerEngine } from './engine.ts';
import { engineOutage } from './errors.ts';
import { DockerExits } from './exits.ts';
import { GarbageCollector, type KeepTimes } from './garbage-collector.ts';
import { rejoinNetworks, RevivedContainers } from './revival.ts';
import { engineStatus } from './storage/helper.ts';
import { misfitOf, newContainerText, asFirstTask, findKept, portMisfit } from './takeover.ts';
import {
  creatorOf,
  isInherited,
  isOfOtherTask,
  startedName,
  taskOfContainer,
  taskOfListed,
  unstartedSuffix,
  firstTaskOf,
  inheritedName,
} from './ownership.ts';
import { holderOf } from '../../core/pod.ts';
import { memberId } from '../../../model/workload/member-id.ts';
import { EARLY_CHECKS_LABEL, EarlyChecks } from './early-checks.ts';
import { runProbe } from '../../tasks/probe-actions.ts';
import { heldImages } from './held-images.ts';
import { DockerImages } from './image.ts';
import { DockerLiveness, hasProcess, seesProcessesOf } from './liveness.ts';
import { LogRotation } from './log-rotation.ts';
import { containerLogs } from './log-request.ts';
import { PauseImage } from './pause-image.ts';
import { eventLogPath } from './exit-recorder.ts';
import { StartGates } from './start-gates.ts';
import { isUp, listeningPort, taskState } from './state.ts';
import { ContainerDownloads } from './storage/artifacts.ts';
import { recordBoundPaths } from './bound-paths.ts';
import { type StoragePlan, TaskStorage } from './storage/task-storage.ts';
import { DockerTaskFiles } from './task-files.ts';
import { forgetUsedImages, recordUsedImage } from './used-images.ts';
import { DockerVolumes } from './volumes.ts';
import type { TaskApi } from '../api-socket.ts';
import type {
  GraceOf,
  Needs,
  RunHistory,
  Runtime,
  RuntimeTaskState,
  TaskAddress,
  TaskNetworking,
  TaskPurpose,
  TaskSetup,
} from '../../types.ts';
import { diedWithPidOwner, networkOwner } from './shared.ts';
import { requireExistingVolumes } from '../existing-volumes.ts';
import { DockerControl } from './control.ts';
import { PauseTimes } from '../pause-times.ts';
import { DockerFence } from './fence.ts';
import { HostsFiles, type WithHosts } from './hosts-files.ts';
import type { WatchdogTargets } from '../../fence/types.ts';
import { TASK_LABEL } from '../../../model/slots/kept-container.ts';

export interface DockerRuntimeOptions {
  /** `unix:///var/run/docker.sock` or `tcp://host:port`. */
  readonly engineHost: string;
  readonly nodeId: string;
  readonly clusterId: string;
  /** The node's data directory. If omitted, containers get no label for it and no event log is kept. */
  readonly dataDir?: string;
  /** The garbage collector's file and retention periods. If omitted, nothing is collected. */
  readonly garbage?: { readonly path: string; readonly keep: KeepTimes };
}

export interface DockerRuntimeDependencies {
  readonly clock: Clock;
  readonly log: Logger;
  /** If omitted, socket mounts are not redirected. */
  readonly taskApi?: TaskApi;
  readonly watchdog?: WatchdogTargets;
  /** If omitted, pulls use only the credentials of their service. */
  readonly askHelper?: AskHelper;
  /** Provides cluster images. They are not tracked as garbage: the managers decide when they go. */
  readonly clusterImages?: {
    ensure(
      image: string,
      digest: string,
      signal: AbortSignal,
      onProgress?: (text: string) => void,
    ): Promise<void>;
  };
}

/** Concurrent inspections in `list`. */
const INSPECT_CONCURRENCY = 8;
/** Poll interval while a container is being removed. */
const REMOVAL_POLL_MS = 100;
/**
 * Events that the worker does not need. It already inspects after its own create and start, so reporting those would
 * cost two redundant inspections per task.
 */
const ignoredActions =
  /^(create|start$|exec_|attach|detach|resize|top|rename|archive-path|extract-to-dir|export|commit|copy)/;

/** Warnings that must outlast this process. An image can carry the label too, hence the limit. */
const NOTE_LABEL = 'swarmd.note';
const NOTE_LENGTH_MAX = 2_000;

export class DockerRuntime implements Runtime {
  readonly kind = 'docker';
  readonly #options: DockerRuntimeOptions;
  readonly #clock: Clock;
  readonly #sinceMs: number;
  readonly #engine: DockerEngine;
  readonly #containers: DockerContainers;
  readonly #exits: DockerExits;
  readonly #logRotation: LogRotation;
  readonly #liveness: DockerLiveness;
  readonly details: DockerControl;
  readonly #pauses: PauseTimes;
  readonly #fence: DockerFence;
  readonly #images: DockerImages;
  readonly #clusterImages: DockerRuntimeDependencies['clusterImages'];
  readonly #garbage: GarbageCollector | null;
  readonly #files: DockerTaskFiles;
  readonly #hosts: HostsFiles;
  readonly #volumes: DockerVolumes;
  readonly #storage: TaskStorage;
  readonly #downloads: ContainerDownloads;
  readonly #channels: DockerChannels;
  readonly #gates: StartGates;
  readonly #earlyChecks: EarlyChecks;
  readonly pauseImage: PauseImage;
  readonly #apiMounts: ApiMounts | null;
  readonly #revived = new RevivedContainers();
  readonly #ids = new Map<TaskId, string>();
  /** Warnings that are shown with a task's status. */
  readonly #notes = new Map<TaskId, ReadonlySet<string>>();
  readonly #listeners: ((taskId: TaskId) => void)[] = [];

  constructor(options: DockerRuntimeOptions, dependencies: DockerRuntimeDependencies) {
    this.#options = options;
    this.#clock = dependencies.clock;
    this.#sinceMs = this.#clock.nowMs();
    this.#pauses = new PauseTimes(this.#clock);
    this.#engine = new DockerEngine(options.engineHost, {
      ...dependencies,
      labels: [TASK_LABEL, `${NODE_LABEL}=${options.nodeId}`],
      onEvent: ({ action, labels }) => {
        this.#exits.record({ action, labels });
        const taskId = parseId<TaskId>(taskOfContainer(labels['name'], labels) ?? '');
        if (taskId === null) return;
        if (action === 'die') this.#liveness.died(taskId);
        if (action === 'pause' || action === 'unpause') this.#pauses.observe(taskId, action === 'pause');
        if (!ignoredActions.test(action)) this.#emit(taskId);
      },
      // Events may have been missed: have every known task inspected again.
      onConnected: () => {
        this.#logRotation.forgetDefaults();
        for (const taskId of this.#ids.keys()) this.#emit(taskId);
      },
      onDisconnected: () => {
        this.#logRotation.forgetDefaults();
        this.#liveness.scheduleCheck();
      },
    });
    this.#containers = new DockerContainers(this.#engine);
    this.details = new DockerControl(this.#engine, this.#clock, (...args) => this.#required(...args));
    this.#logRotation = new LogRotation(this.#containers);
    const isConnected = (): boolean => this.#engine.factsNow !== null;
    this.#liveness = new DockerLiveness({ clock: this.#clock, isConnected, hasProcess });
    this.#exits = new DockerExits(this.#engine, options.dataDir && eventLogPath(options.dataDir));
    this.#fence = new DockerFence(options.engineHost, dependencies.watchdog);
    this.#clusterImages = dependencies.clusterImages;
    this.#files = new DockerTaskFiles(this.#engine, options.nodeId, this.#clock);
    this.#hosts = new HostsFiles(this.#engine, options.dataDir);
    this.#volumes = new DockerVolumes(this.#engine);
    this.#storage = new TaskStorage(this.#engine, options.nodeId);
    this.#downloads = new ContainerDownloads(options.dataDir, this.#clock);
    const { garbage } = options;
    this.#garbage =
      garbage === undefined
        ? null
        : new GarbageCollector(this.#engine, heldImages(this.#engine), garbage, dependencies);
    this.#images = new DockerImages(this.#engine, dependencies.clock, dependencies.askHelper, this.#garbage);
    this.#channels = new DockerChannels(this.#engine, dependencies.clock);
    this.pauseImage = new PauseImage(this.#engine);
    this.#gates = new StartGates(dependencies.clock);
    this.#earlyChecks = new EarlyChecks({
      clock: this.#clock,
      run: (taskId, probe, signal) => runProbe(this, taskId, probe, this.#clock, signal),
      changed: (taskId) => this.#emit(taskId),
    });
    const { taskApi: api } = dependencies;
    this.#apiMounts = api === undefined ? null : new ApiMounts(options.engineHost, { ...dependencies, api });
  }

  canFence(): boolean {
    return this.#fence.isEnforced;
  }

  directories(): readonly string[] {
    return this.#engine.directories;
  }

  readonly control: DockerControl['control'] = (...args) => this.details.control(...args);
  readonly wasPaused: PauseTimes['wasPaused'] = (...args) => this.#pauses.wasPaused(...args);

  async prepare(
    task: Task,
    signal: AbortSignal,
    registryAuth?: string,
    onProgress?: (text: string) => void,
  ): Promise<void> {
    const { image, mounts, pullPolicy } = task.spec.container;
    const sources = mounts.flatMap(({ type, source = '' }) => (type === 'image' ? [source] : []));
    for (const name of [image, ...sources]) {
      const digest = clusterDigest(name);
      if (digest !== null && this.#clusterImages !== undefined) {
        await this.#clusterImages.ensure(name, digest, signal, onProgress);
        continue;
      }
      // The credentials are for the registry of the container's image, and must not reach that of a mount.
      const auth = registryOf(name) === registryOf(image) ? registryAuth : undefined;
      const { note } = await this.#images.ensure(name, signal, auth, onProgress, pullPolicy);
      if (note !== undefined) this.#addNotes(task.id, [warningNote(note)]);
    }
    await this.#downloads.fetch(task, signal, onProgress);
  }

  async collectGarbage(needs: Needs, signal: AbortSignal): Promise<void> {
    const needed = async (): Promise<string[]> => {
      const found = await this.#containers.search([`${NODE_LABEL}=${this.#options.nodeId}`], signal);
      // A container that is being created is not listed yet, but its task is assigned.
      return [...found.map(({ Labels }) => Labels[TASK_LABEL] ?? ''), ...needs.tasks];
    };
    await this.#downloads.keepOnly((taskId) => needs.tasks.has(taskId));
    await this.#files.keepOnly(needed, signal);
    await this.#hosts.keepOnly(needed);
    await this.#storage.keepOnly(needed, signal);
    const { dataDir } = this.#options;
    if (dataDir !== undefined) await forgetUsedImages(dataDir, (image) => this.#images.has(image, signal));
    await this.#garbage?.collect(needs, this.#clock.nowMs(), signal);
  }

  async freeSpace(needs: Needs, isLow: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    await this.#garbage?.freeSpace(needs, isLow, signal);
  }

  async #trackVolumes(task: Task, names: readonly string[]): Promise<void> {
    const { serviceId } = task;
    const neededAt = latestMs(timesOf(this.#clock));
    if (names.length > 0)
      await this.#garbage?.track(names.map((name) => ({ kind: 'volume', name, serviceId, neededAt })));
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
    if (!this.#storage.has(taskId) || (await this.#containers.find(taskId, signal)) !== null) return;
    await this.#files.remove(taskId, signal);
    await this.#storage.remove(taskId, signal);
  }

  async #create(task: TaskWithContainer, setup: TaskSetup, signal: AbortSignal): Promise<void> {
    this.#requireVersion(task);
    const found = await this.#containers.find(task.id, signal);
    if (found?.partial === false && found.creator === task.id) return;
    if (found?.partial === true) await this.#containers.delete(found.id, signal);
    const kept = await findKept(this.#containers, task, setup, signal);
    const keptId = found?.partial === false ? found.id : kept.id;
    if (keptId !== undefined && (await this.#takeOver(task, keptId, setup, signal))) return;
    if (kept.joins !== undefined && setup.pod !== undefined) {
      // Its replacement has the same labels and files.
      if (keptId !== undefined) await this.#containers.delete(keptId, signal);
      // The engine creates a container only if its permit exists.
      const holder = memberId(setup.pod.shape, holderOf(setup.pod.shape));
      this.#fence.beforeStart(holder, await this.#required(holder, signal));
    }
    const { storage, hosts, warnings } = await this.#plan(...asFirstTask(task, setup, kept.joins), signal);
    const name = kept.joins === undefined ? hosts.plan.name : inheritedName(task, setup.pod);
    const plan = this.#fence.withPermit(task.id, { ...hosts.plan, name }, this.#engine.remapsUsers);
    const simple = plan.furtherNetworks.length === 0 && storage.fill === null && hosts.fill === undefined;
    let id: string;
    try {
      const created = await this.#containers.create(plan, simple ? plan.name : plan.name + PARTIAL, signal);
      id = created.id;
      // The engine warns of limits that the host cannot enforce; show them in the task's status.
      this.#addNotes(task.id, created.warnings);
    } catch (error) {
      const isUnseen = this.#apiMounts?.disableAfter(error) === true || this.#hosts.disableAfter(error);
      if (!isUnseen && !this.#fence.disableAfter(task.id, error)) throw error;
      return await this.#create(task, setup, signal);
    }
    this.#addNotes(task.id, warnings.map(warningNote));
    try {
      this.#addNotes(task.id, ((await storage.fill?.()) ?? []).map(warningNote));
      await hosts.fill?.(id);
      if (!simple) await this.#containers.complete(id, plan, signal);
    } catch (error) {
      // If this fails too, the next attempt finds the partial container and removes it.
      await this.#containers.delete(id, AbortSignal.timeout(5_000)).catch(() => {});
      throw error;
    }
    this.#ids.set(task.id, id);
    this.#exits.forget(task.id);
  }

  /** Makes the volumes and files that the task's container mounts, and its options. */
  async #plan(
    task: Task,
    setup: TaskSetup,
    signal: AbortSignal,
  ): Promise<{ storage: StoragePlan; hosts: WithHosts; warnings: readonly string[] }> {
    await requireExistingVolumes(task, async (name) => (await this.#volumes.find(name, signal)) !== null);
    // A remapped user cannot access the data directory, which holds the socket for tasks.
    const redirected = this.#engine.remapsUsers ? task : await this.#apiMounts?.redirect(task);
    const runnable = await this.#images.runnable(redirected ?? task, signal);
    const storage = await this.#storage.plan(runnable, setup, this.#downloads.directory, signal);
    const nanoCpus = this.#engine.factsNow?.resources?.nanoCpus;
    const bare = containerCreateOptions(storage.task, setup, this.#options, nanoCpus);
    Object.assign(bare.body.HostConfig ?? {}, storage.hostConfig);
    if (traitsOf(task.serviceAnnotations).checksHealthEarly)
      bare.body.Labels = { ...bare.body.Labels, [EARLY_CHECKS_LABEL]: 'true' };
    if (storage.warnings.length > 0)
      bare.body.Labels = { ...bare.body.Labels, [NOTE_LABEL]: storage.warnings.map(warningNote).join('; ') };
    if (traitsOf(task.serviceAnnotations).keepsAnonymousVolumes && setup.pod === undefined)
      await this.#keepAnonymousVolumes(task, bare.body, signal);
    const named = task.spec.container.mounts.filter(isNamedVolume).map(({ source = '' }) => source);
    await this.#trackVolumes(task, named);
    if (this.#options.dataDir !== undefined) {
      await recordBoundPaths(this.#options.dataDir, task);
      await recordUsedImage(this.#options.dataDir, task);
    }
    const warnings = await this.#volumes.warnings(task.spec.container.mounts, signal);
    const mounted = await this.#files.mount({
      taskId: task.id,
      plan: await this.#logRotation.apply(bare, signal),
      helperName: bare.name + PARTIAL,
      signal,
    });
    const hosts = await this.#hosts.mount(task.id, mounted, setup.networking);
    return { storage, hosts, warnings };
  }

  /** Makes a kept container the task's, ready to start. False if the task needs a new container. */
  async #takeOver(task: Task, id: string, setup: TaskSetup, signal: AbortSignal): Promise<boolean> {
    const info = await this.#containers.inspect(id, signal);
    if (info === null || info.State.Dead || info.State.Status === 'removing') {
      this.#addNotes(task.id, [warningNote(newContainerText(task))]);
      return false;
    }
    const isOwn = !isOfOtherTask(task.id, info);
    if (isOwn && !isInherited(info)) return true;
    if (isUp(info)) throw new SwarmdError('CONFLICT', `container ${info.Name.slice(1)} has not stopped yet`);
    // A reboot or a prune may have removed what it mounts, and that is named after its first task.
    const { hosts } = await this.#plan(...asFirstTask(task, setup, firstTaskOf(info.Config.Labels)), signal);
    const { body } = this.#fence.withPermit(task.id, hosts.plan, this.#engine.remapsUsers);
    const misfit =
      misfitOf(info.HostConfig, body.HostConfig ?? {}, hosts.fill !== undefined) ??
      portMisfit(info.Config.Labels, body.Labels);
    if (misfit !== null) {
      if (isOwn) await this.remove(task.id, signal);
      this.#addNotes(task.id, [warningNote(newContainerText(task, misfit))]);
      return false;
    }
    await hosts.fill?.(id);
    await rejoinNetworks(this.#containers, info, setup.networking, signal);
    await this.#apiMounts?.revive(info);
    // Only its last task keeps the id, so that the cache does not grow with each start.
    for (const [taskId, known] of this.#ids)
      if (known === id && isOfOtherTask(taskId, info)) this.#ids.delete(taskId);
    if (!isOwn)
      await this.#containers.rename(id, inheritedName(task, setup.pod) + unstartedSuffix(info), signal);
    this.#ids.set(task.id, id);
    return true;
  }

  async #keepAnonymousVolumes(
    task: Task,
    { Image = '', HostConfig = {} }: Dockerode.ContainerCreateOptions,
    signal: AbortSignal,
  ): Promise<void> {
    const engine: AnonymousVolumeEngine = {
      find: (name) => this.#volumes.find(name, signal),
      search: (text) => this.#volumes.search(text, signal),
      create: async (name, labels) => {
        await this.#trackVolumes(task, [name]);
        await this.#volumes.create(name, labels, signal);
      },
      containers: () => this.#containers.search([`com.docker.swarm.service.id=${task.serviceId}`], signal),
    };
    HostConfig.Mounts = await lastingMounts(
      engine,
      task,
      HostConfig,
      await this.#images.volumesOf(Image, signal),
    );
  }

  /** The scheduler checks the engine's version, but the engine may have been replaced since. */
  #requireVersion(task: Task): void {
    const version = this.#engine.factsNow?.engineVersion ?? '';
    const need = unmetRequirement(engineRequirements(task.spec, this.#storage.mountsSubpaths), version);
    if (need === undefined) return;
    throw failedPrecondition(
      `the engine of this node is version ${version}, but ${need.what} needs ${need.major} or later`,
    );
  }

  async start(taskId: TaskId, signal: AbortSignal): Promise<void> {
    const found = await this.#known(taskId, signal);
    if (found === null || found.partial) {
      throw new SwarmdError(
        'NOT_FOUND',
        `task ${taskId} has no container on this node; it cannot be started`,
      );
    }
    await this.#gates.pass(taskId, signal);
    const info = await this.#required(taskId, signal);
    await this.#files.require(creatorOf(info), found.id, signal);
    using _starting = await this.#storage.admit(found.id, signal);
    await this.#storage.beforeStart(creatorOf(info), found.id, signal);
    if (this.#fence.guards(taskId)) this.#fence.beforeStart(taskId, info);
    await this.#containers.start(taskId, found.id, signal).catch((error: unknown) => {
      // After a refusal it has exited as before. Without an answer, the engine may still start it.
      if (engineStatus(error) !== undefined) this.#revived.forget(taskId);
      throw error;
    });
    const name = startedName(info);
    // The suffix means nothing once the container has started.
    if (name !== null) await this.#containers.rename(found.id, name, signal).catch(() => {});
  }

  async revive(task: Task, setup: TaskSetup, signal: AbortSignal): Promise<void> {
    const info = await this.#required(task.id, signal);
    if (isUp(info)) return;
    await this.restoreFiles(task, setup, signal);
    await this.#apiMounts?.revive(info);
    await rejoinNetworks(this.#containers, info, setup.networking, signal);
    await this.#storage.revive(
      setup.pod ? memberId(setup.pod.shape, holderOf(setup.pod.shape)) : task.id,
      info,
      signal,
    );
    this.#exits.revived(task.id);
    this.#pauses.forget(task.id);
    this.#revived.add(task.id, info);
    if (traitsOf(task.serviceAnnotations).checksHealthEarly) this.#earlyChecks.include(task.id);
  }

  /** Lets a container start whose pod's network has ended with its holder. */
  async leaveNetwork(taskId: TaskId, signal: AbortSignal): Promise<void> {
    const info = await this.#required(taskId, signal);
    if (info.HostConfig.NetworkMode?.startsWith('container:') === true)
      this.#ids.set(taskId, await this.#containers.withoutNetwork(info, signal));
  }

  /** Replaces a container that has exited by one for its next run. */
  async renew(taskId: TaskId, history: RunHistory, signal: AbortSignal): Promise<void> {
    // What is remembered of a container that was pruned must not stand in for its next run.
    if (history.replaces === '') this.#exits.forget(taskId);
    const info = await this.#required(taskId, signal);
    this.#ids.set(taskId, await this.#containers.renew(taskId, info, history, signal));
    this.#exits.forget(taskId);
    this.#pauses.forget(taskId);
  }

  readonly rewriteFiles: NonNullable<Runtime['rewriteFiles']> = async (task, contents, signal) => {
    const info = await this.#existing(task.id, signal);
    if (info !== null) await this.#files.rewrite(creatorOf(info), info, containerFiles(task, contents));
  };

  async restoreFiles(task: Task, setup: TaskSetup, signal: AbortSignal): Promise<void> {
    const info = await this.#existing(task.id, signal);
    if (info !== null) await this.#files.restore(creatorOf(info), info, containerFiles(task, setup));
  }

  readonly groupVolumes: NonNullable<Runtime['groupVolumes']> = async (taskId, ...rest) =>
    this.#addNotes(taskId, (await this.#storage.groups.apply(taskId, ...rest)).map(warningNote));

  readonly release: TaskStorage['release'] = (...args) => this.#storage.release(...args);

  async join(
    taskId: TaskId,
    networking: TaskNetworking,
    names: readonly string[],
    signal: AbortSignal,
  ): Promise<void> {
    const { Id: id, NetworkSettings: now } = await this.#required(taskId, signal);
    for (const one of networkJoins(networking)) {
      if (names.includes(one.network) && !Object.hasOwn(now.Networks, one.network))
        await this.#containers.connect(id, one, signal);
    }
  }

  /** After `isFailure`, any later daemon takes even an exit with code 0 for an interruption. */
  async stop(taskId: TaskId, signal: AbortSignal, graceOf?: GraceOf, isFailure = false): Promise<void> {
    this.#storage.groups.forget(taskId);
    const leftMs = await graceOf?.('');
    const found = await this.#known(taskId, signal);
    if (found === null) return;
    const info = await this.#containers.inspect(found.id, signal);
    if (info === null || !isUp(info) || isOfOtherTask(taskId, info)) return;
    if (!isFailure) this.#exits.stopping(taskId);
    const graceMs = leftMs ?? ((info.Config as { StopTimeout?: number }).StopTimeout ?? 10) * 1_000;
    await this.#containers.stop(taskId, found.id, graceMs, signal);
  }

  async remove(taskId: TaskId, signal: AbortSignal): Promise<void> {
    // Removal is asynchronous, and a crash may have left more than one container.
    let found = await this.#containers.find(taskId, signal);
    const creator = found?.creator ?? taskId;
    const isPassedOn = found === null && (await this.#containers.createdBy(taskId, signal)).length > 0;
    while (found !== null) {
      await this.#containers.delete(found.id, signal);
      found = await this.#containers.find(taskId, signal);
      if (found !== null) await sleep(this.#clock, REMOVAL_POLL_MS, signal);
    }
    if (!isPassedOn) {
      await this.#files.remove(creator, signal);
      await this.#hosts.remove(creator);
      await this.#storage.remove(creator, signal);
    }
    await this.#downloads.release(taskId);
    this.#ids.delete(taskId);
    this.#notes.delete(taskId);
    this.#exits.forget(taskId);
    this.#pauses.forget(taskId);
    this.details.forget(taskId);
    this.#gates.forget(taskId);
    this.#revived.forget(taskId);
    this.#earlyChecks.forget(taskId);
    this.#liveness.observe(taskId, null);
  }

  async inspect(taskId: TaskId, signal: AbortSignal): Promise<RuntimeTaskState | null> {
    const state = await this.#currentState(taskId, signal);
    this.#liveness.observe(taskId, state);
    if (state === null) this.#earlyChecks.forget(taskId);
    if (state?.phase === 'exited' && state.pod === undefined) await this.release(taskId, [taskId]);
    return state;
  }

  async #currentState(taskId: TaskId, signal: AbortSignal): Promise<RuntimeTaskState | null> {
    const known = this.#ids.get(taskId);
    if (known !== undefined) {
      const info = await this.#containers.inspect(known, signal);
      // The id stays, for a reader of the log that has yet to learn of the container's next task.
      if (info !== null)
        return isOfOtherTask(taskId, info) ? null : await this.#stateOf(taskId, info, signal);
      this.#ids.delete(taskId);
    }
    const found = await this.#containers.find(taskId, signal);
    const info = found === null || found.partial ? null : await this.#containers.inspect(found.id, signal);
    if (info === null) return this.#exits.pruned(taskId);
    this.#ids.set(taskId, info.Id);
    await this.#apiMounts?.adopt(info, (stopSignal) => this.stop(taskId, stopSignal));
    return await this.#stateOf(taskId, info, signal);
  }

  /** The task's state. A container stopped by another program has not finished, whatever its exit code. */
  async #stateOf(
    taskId: TaskId,
    found: Dockerode.ContainerInspectInfo,
    signal: AbortSignal,
  ): Promise<RuntimeTaskState> {
    const info = this.#revived.shown(taskId, found);
    this.#fence.observe(taskId, info);
    this.#pauses.observe(taskId, info.State.Paused);
    if (awaitsClient(info)) this.#gates.add(taskId);
    const stored = info.Config.Labels?.[NOTE_LABEL]?.slice(0, NOTE_LENGTH_MAX) ?? [];
    const note = [...(this.#notes.get(taskId) ?? []), stored].flat().join('; ');
    const state = this.details.withActions(
      {
        ...this.#earlyChecks.apply(taskState(taskId, info, this.wasPaused(taskId, 0)), info),
        ...(note === '' ? {} : { note }),
        ...(this.#exits.wasInterrupted(taskId, info, this.#sinceMs) && { wasInterrupted: true as const }),
        ...(isInherited(found) && { isInherited: true as const }),
      },
      info,
    );
    if (state.phase !== 'exited' || state.error !== '' || state.finishedAtMs === undefined) return state;
    const error =
      this.#apiMounts?.stopReason(info.Id, state.finishedAtMs) ??
      (await this.#exits.interruption(taskId, info, signal));
    if (error !== '' || this.#exits.isOwnStop(taskId)) return { ...state, error };
    const hasLostOwner = await diedWithPidOwner(
      info,
      (id) => this.#containers.inspect(id, signal),
      this.#clock,
      signal,
    );
    return hasLostOwner ? { ...state, error: STOP_REASONS.provider } : state;
  }

  async list(signal: AbortSignal): Promise<RuntimeTaskState[]> {
    // Fail fast: the engine connection is already retrying.
    if (this.#engine.isDown) throw engineOutage(this.#engine.host, 'it does not answer');
    const found = await this.#containers.search([`${NODE_LABEL}=${this.#options.nodeId}`], signal);
    const ids = found.flatMap((one) => parseId<TaskId>(taskOfListed(one) ?? '') ?? []);
    const states: RuntimeTaskState[] = [];
    for (let i = 0; i < ids.length; i += INSPECT_CONCURRENCY) {
      const some = await Promise.all(
        ids.slice(i, i + INSPECT_CONCURRENCY).map((id) => this.inspect(id, signal)),
      );
      for (const state of some) if (state !== null) states.push(state);
    }
    return states;
  }

  onEvent(listener: (taskId: TaskId) => void): void {
    this.#listeners.push(listener);
    this.#engine.start();
  }

  watchExits(restored: ReadonlyMap<TaskId, ContainerStatus>, listener: (taskId: TaskId) => void): void {
    this.#liveness.watch(seesProcessesOf(this.#engine.host) ? restored : new Map(), listener);
  }

  async *logs(request: LogRequest & { readonly run?: number }, signal: AbortSignal): AsyncIterable<LogBatch> {
    const info = await this.#required(request.taskId, signal, request.run);
    yield* containerLogs(this.#engine, this.#clock, info, request, signal);
  }

  async open(taskId: TaskId, purpose: TaskPurpose, signal: AbortSignal): Promise<TaskChannel> {
    const info = await this.#required(taskId, signal);
    const channel = await this.#channels.open(info, purpose, signal, () => this.#exits.abandoned(taskId));
    if (purpose.kind === 'attach' && awaitsClient(info)) this.#gates.open(taskId, channel.closed);
    return channel;
  }

  async addressOf(taskId: TaskId, port: number, signal: AbortSignal): Promise<TaskAddress> {
    const info = await this.#required(taskId, signal);
    const owner = await networkOwner(info, (id) => this.#containers.inspect(id, signal));
    return containerAddress(owner, listeningPort(info, port));
  }

  async stats(taskId: TaskId, signal: AbortSignal): Promise<TaskStats | null> {
    const info = await this.#required(taskId, signal);
    return info.State.Running ? await this.#channels.stats(taskId, info, signal) : null;
  }

  async #existing(taskId: TaskId, signal: AbortSignal): Promise<Dockerode.ContainerInspectInfo | null> {
    const found = await this.#known(taskId, signal);
    return found === null || found.partial ? null : await this.#containers.inspect(found.id, signal);
  }

  async #required(
    taskId: TaskId,
    signal: AbortSignal,
    run?: number,
  ): Promise<Dockerode.ContainerInspectInfo> {
    const found = await (run === undefined
      ? this.#known(taskId, signal)
      : this.#containers.findRun(taskId, run, signal));
    const info = found === null ? null : await this.#containers.inspect(found.id, signal);
    if (info !== null) return info;
    throw new SwarmdError('NOT_FOUND', `task ${taskId} has no container on this node`);
  }

  async describe(signal: AbortSignal): Promise<Partial<NodeDescription> | null> {
    const facts = await this.#engine.facts(signal);
    const volumes = facts === null ? undefined : await this.#volumes.report(signal);
    const subpaths = this.#storage.mountsSubpaths && { mountsSubpaths: true as const };
    const own = facts && { ...facts, ...subpaths, ...(await this.#files.describe()) };
    return volumes === undefined ? own : { ...own, volumes };
  }

  async close(): Promise<void> {
    this.#liveness.close();
    this.#earlyChecks.close();
    this.#storage.groups.forget();
    await Promise.all([this.#volumes.close(), this.#engine.close()]);
  }

  #emit(taskId: TaskId): void {
    for (const listener of this.#listeners) listener(taskId);
  }

  #addNotes(taskId: TaskId, notes: readonly string[]): void {
    if (notes.length > 0) this.#notes.set(taskId, new Set([...(this.#notes.get(taskId) ?? []), ...notes]));
  }

  /** A task's container, from the cache if possible. */
  async #known(taskId: TaskId, signal: AbortSignal): Promise<{ id: string; partial: boolean } | null> {
    const id = this.#ids.get(taskId);
    return id === undefined ? this.#containers.find(taskId, signal) : { id, partial: false };
  }
}
