/**
 * Runs tasks as containers. It has no durable state: containers are found by their labels and names,
 * and their ids are cached.
 *
 * Invariants:
 * - A container whose creation is incomplete is named `<name>.partial`, and treated as absent.
 * - Every engine call has a timeout.
 * - An unreachable engine is an outage (`details.waits`), and never fails a task.
 */
import { abortable, timeLimit } from '../../../base/abort.ts';
import { type Clock, sleep } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { parseId, type TaskId } from '../../../model/ids.ts';
import type { AskHelper } from '../../../model/image-origin.ts';
import { registryOf } from '../../../model/image-reference.ts';
import { clusterDigest } from '../../../model/images/reference.ts';
import type { ContainerStatus, NodeDescription, Task } from '../../../model/objects.ts';
import type { LogBatch, LogRequest, TaskChannel, TaskStats } from '../../../model/task-io.ts';
import { executablePlatforms } from '../../../model/placement/platform.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { imageError } from '../../core/status-errors.ts';
import { ApiMounts } from './api-mounts.ts';
import { awaitsClient, containerAddress, DockerChannels } from './channels.ts';
import { containerFiles, networkJoins, NODE_LABEL } from './container-options.ts';
import { DockerContainers } from './containers.ts';
import { DockerEngine } from './engine.ts';
import { withLoginAdvice } from './errors.ts';
import { DockerExits } from './exits.ts';
import { GarbageCollector, type KeepTimes } from './garbage-collector.ts';
import { PauseOrigins } from './pause-origins.ts';
import { rejoinNetworks, RevivedContainers } from './revival.ts';
import { engineStatus } from './storage/helper.ts';
import { creatorOf, isOfOtherTask, startedName, taskOfContainer } from './ownership.ts';
import { holderOf } from '../../core/pod.ts';
import { memberId } from '../../../model/workload/member-id.ts';
import { EarlyChecks } from './early-checks.ts';
import { runProbe } from '../../tasks/probe-actions.ts';
import { heldImages } from './held-images.ts';
import { DockerImages } from './image.ts';
import { checkPlatform } from './image-platform.ts';
import { DockerLiveness, hasProcess, seesProcessesOf } from './liveness.ts';
import { hasAllLogFiles, LogRotation } from './log-rotation.ts';
import { containerLogs } from './log-request.ts';
import { PauseImage } from './pause-image.ts';
import { eventLogPath } from './exit-recorder.ts';
import { StartGates } from './start-gates.ts';
import { isUp, listeningPort } from './state.ts';
import { ContainerDownloads } from './storage/artifacts.ts';
import { TaskStorage } from './storage/task-storage.ts';
import { DockerTaskFiles } from './task-files.ts';
import { forgetUsedImages } from './used-images.ts';
import { DockerVolumes } from './volumes.ts';
import type { TaskApi } from '../api-socket.ts';
import type {
  GraceOf,
  Needs,
  RunHistory,
  Runtime,
  TaskAddress,
  TaskNetworking,
  TaskPurpose,
  TaskSetup,
} from '../../types.ts';
import { networkOwner } from './shared.ts';
import { DockerControl } from './control.ts';
import { PauseTimes } from '../pause-times.ts';
import { DockerFence } from './fence.ts';
import { HostsFiles } from './hosts-files.ts';
import type { WatchdogTargets } from '../../fence/types.ts';
import { TASK_LABEL } from '../../../model/slots/kept-container.ts';
import type { Sightings } from '../../volumes/paths/sightings.ts';
import { ContainerIndex } from './container-index.ts';
import { TaskNotes } from './task-notes.ts';
import { ContainerCreation } from './creation.ts';
import { type AdmissionParts, Admitted, admitToData } from './data-admission.ts';
import { ContainerObservation } from './observation.ts';
import { TerminationLogs } from './termination-logs.ts';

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
  /** If omitted, the node does not look at the data on which containers start. */
  readonly sightings?: Sightings;
  /** If omitted, pulls use only the credentials of their service. */
  readonly askHelper?: AskHelper;
  /** The architectures that the kernel emulates. If omitted, none. */
  readonly emulated?: () => Promise<readonly string[]>;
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

/** How long a stop waits for the node's look at the container's directories. */
const DISK_LOOK_MS = 500;
/** Poll interval while a container is being removed. */
const REMOVAL_POLL_MS = 100;
/**
 * Events that the worker does not need. It already inspects after its own create and start, so reporting those would
 * cost two redundant inspections per task.
 */
const ignoredActions =
  /^(create|start$|exec_|attach|detach|resize|top|rename|archive-path|extract-to-dir|export|commit|copy)/;

export class DockerRuntime implements Runtime {
  readonly kind = 'docker';
  readonly #options: DockerRuntimeOptions;
  readonly #clock: Clock;
  readonly #engine: DockerEngine;
  readonly #containers: DockerContainers;
  readonly #exits: DockerExits;
  readonly #logRotation: LogRotation;
  readonly #liveness: DockerLiveness;
  readonly details: DockerControl;
  readonly #pauses: PauseTimes;
  readonly #pauseOrigins: PauseOrigins;
  readonly #fence: DockerFence;
  readonly #images: DockerImages;
  readonly #emulated: DockerRuntimeDependencies['emulated'];
  readonly #clusterImages: DockerRuntimeDependencies['clusterImages'];
  readonly #garbage: GarbageCollector | null;
  readonly #files: DockerTaskFiles;
  readonly #hosts: HostsFiles;
  readonly #terminationLogs: TerminationLogs;
  readonly #volumes: DockerVolumes;
  readonly #storage: TaskStorage;
  readonly #downloads: ContainerDownloads;
  readonly #channels: DockerChannels;
  readonly #gates: StartGates;
  readonly #earlyChecks: EarlyChecks;
  readonly pauseImage: PauseImage;
  readonly #apiMounts: ApiMounts | null;
  readonly #revived = new RevivedContainers();
  readonly #index: ContainerIndex;
  readonly #notes = new TaskNotes();
  readonly #creation: ContainerCreation;
  readonly #admission: AdmissionParts | undefined;
  readonly #observation: ContainerObservation;
  readonly #listeners: ((taskId: TaskId) => void)[] = [];

  constructor(options: DockerRuntimeOptions, dependencies: DockerRuntimeDependencies) {
    this.#options = options;
    this.#clock = dependencies.clock;
    const sinceMs = this.#clock.nowMs();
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
        for (const taskId of this.#index.ids.keys()) this.#emit(taskId);
      },
      onDisconnected: () => {
        this.#logRotation.forgetDefaults();
        this.#liveness.scheduleCheck();
      },
    });
    this.#containers = new DockerContainers(this.#engine);
    this.#index = new ContainerIndex(this.#containers);
    this.#pauseOrigins = new PauseOrigins(options.dataDir);
    const required = this.#index.required.bind(this.#index);
    this.details = new DockerControl(this.#engine, this.#clock, required, this.#pauseOrigins);
    this.#logRotation = new LogRotation(this.#containers);
    const isConnected = (): boolean => this.#engine.factsNow !== null;
    this.#liveness = new DockerLiveness({ clock: this.#clock, isConnected, hasProcess });
    this.#exits = new DockerExits(this.#engine, options.dataDir && eventLogPath(options.dataDir));
    this.#fence = new DockerFence(options.engineHost, dependencies.watchdog);
    this.#clusterImages = dependencies.clusterImages;
    this.#files = new DockerTaskFiles(this.#engine, options.nodeId, this.#clock);
    this.#hosts = new HostsFiles(this.#engine, options.dataDir);
    this.#terminationLogs = new TerminationLogs(this.#engine, this.#clock, options.dataDir);
    this.#volumes = new DockerVolumes(this.#engine);
    this.#storage = new TaskStorage(this.#engine, options.nodeId);
    this.#downloads = new ContainerDownloads(options.dataDir, this.#clock);
    const { garbage } = options;
    this.#garbage =
      garbage === undefined
        ? null
        : new GarbageCollector(this.#engine, heldImages(this.#engine), garbage, dependencies);
    this.#emulated = dependencies.emulated;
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
    // The paths of an engine on another machine mean nothing here.
    const sightings = seesProcessesOf(options.engineHost) ? dependencies.sightings : undefined;
    const parts = {
      sightings,
      options,
      clock: this.#clock,
      engine: this.#engine,
      containers: this.#containers,
      exits: this.#exits,
      logRotation: this.#logRotation,
      fence: this.#fence,
      images: this.#images,
      garbage: this.#garbage,
      files: this.#files,
      hosts: this.#hosts,
      terminationLogs: this.#terminationLogs,
      volumes: this.#volumes,
      storage: this.#storage,
      downloads: this.#downloads,
      apiMounts: this.#apiMounts,
      index: this.#index,
      notes: this.#notes,
      sinceMs,
      liveness: this.#liveness,
      pauses: this.#pauses,
      pauseOrigins: this.#pauseOrigins,
      gates: this.#gates,
      earlyChecks: this.#earlyChecks,
      revived: this.#revived,
      details: this.details,
      nodeId: options.nodeId,
    };
    this.#admission = sightings && { ...parts, sightings, admitted: new Admitted() };
    this.#creation = new ContainerCreation({ ...parts, remove: (...args) => this.remove(...args) });
    this.#observation = new ContainerObservation({ ...parts, stop: (...args) => this.stop(...args) });
  }

  canFence(): boolean {
    return this.#fence.isEnforced;
  }

  directories(): readonly string[] {
    return this.#engine.directories;
  }

  readonly create: ContainerCreation['create'] = (...args) => this.#creation.create(...args);
  readonly inspect: ContainerObservation['inspect'] = (...args) => this.#observation.inspect(...args);
  readonly list: ContainerObservation['list'] = (...args) => this.#observation.list(...args);
  readonly control: DockerControl['control'] = (...args) => this.details.control(...args);
  readonly markOutdated: DockerExits['outdated'] = (...args) => this.#exits.outdated(...args);
  readonly wasPaused: PauseTimes['wasPaused'] = (...args) => this.#pauses.wasPaused(...args);

  async prepare(
    task: Task,
    signal: AbortSignal,
    registryAuth?: string,
    onProgress?: (text: string) => void,
  ): Promise<void> {
    await this.#ensureImages(task, signal, registryAuth, onProgress).catch((error: unknown) => {
      throw imageError(error);
    });
    await this.#downloads.fetch(task, signal, onProgress);
  }

  async #ensureImages(
    task: Task,
    signal: AbortSignal,
    registryAuth: string | undefined,
    onProgress: Parameters<Runtime['prepare']>[3],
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
      const { note } = await this.#images
        .ensure(name, signal, auth, onProgress, pullPolicy)
        .catch((error: unknown) => {
          throw withLoginAdvice(error, task);
        });
      if (note !== undefined) this.#notes.warn(task.id, [note]);
    }
    // The managers check the platform of a cluster image.
    if (clusterDigest(image) === null) await this.#checkPlatform(task, signal);
  }

  async #checkPlatform(task: Task, signal: AbortSignal): Promise<void> {
    const labels = [`com.docker.swarm.service.id=${task.serviceId}`];
    const warning = await checkPlatform(task, {
      ofImage: (image) => this.#images.platformOf(image, signal),
      executable: async () => {
        const { platform } = (await this.#engine.facts(signal)) ?? {};
        return platform ? executablePlatforms({ platform, emulates: (await this.#emulated?.()) ?? [] }) : [];
      },
      earlierImages: async () => (await this.#containers.search(labels, signal)).map((one) => one.ImageID),
    });
    if (warning !== null) this.#notes.warn(task.id, [warning]);
  }

  async collectGarbage(needs: Needs, signal: AbortSignal): Promise<void> {
    const needed = async (): Promise<string[]> => {
      const found = await this.#containers.search([`${NODE_LABEL}=${this.#options.nodeId}`], signal);
      // A container that is being created is not listed yet, but its task is assigned.
      return [...found.map(({ Labels }) => Labels[TASK_LABEL] ?? ''), ...needs.tasks];
    };
    this.#index.keepOnly((taskId) => needs.tasks.has(taskId));
    await this.#downloads.keepOnly((taskId) => needs.tasks.has(taskId));
    await this.#files.keepOnly(needed, signal);
    await this.#hosts.keepOnly(needed);
    await this.#terminationLogs.keepOnly(needed);
    await this.#storage.keepOnly(needed, signal);
    const { dataDir } = this.#options;
    if (dataDir !== undefined) await forgetUsedImages(dataDir, (image) => this.#images.has(image, signal));
    await this.#garbage?.collect(needs, this.#clock.nowMs(), signal);
  }

  async freeSpace(needs: Needs, isLow: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    await this.#garbage?.freeSpace(needs, isLow, signal);
  }

  async admitToData(members: readonly Task[], signal: AbortSignal): Promise<void> {
    if (this.#admission === undefined) return;
    for (const task of members.filter(({ spec }) => spec.container.mounts.length > 0)) {
      const info = await this.#index.existing(task.id, signal);
      if (info !== null && !isUp(info)) await admitToData(this.#admission, task, info, signal);
    }
  }

  async start(taskId: TaskId, signal: AbortSignal): Promise<void> {
    const found = await this.#index.known(taskId, signal);
    if (found === null || found.partial) {
      throw new SwarmdError(
        'NOT_FOUND',
        `task ${taskId} has no container on this node; it cannot be started`,
      );
    }
    await this.#gates.pass(taskId, signal);
    const info = await this.#index.required(taskId, signal);
    await this.#files.require(creatorOf(info), found.id, signal);
    using _starting = await this.#storage.bundles.admit(found.id, signal);
    await this.#storage.beforeStart(creatorOf(info), found.id, signal);
    await this.#terminationLogs.beforeStart(taskId, info);
    await this.#channels.beforeStart(info, signal);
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
    const info = await this.#index.required(task.id, signal);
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
    const info = await this.#index.required(taskId, signal);
    if (info.HostConfig.NetworkMode?.startsWith('container:') === true)
      this.#index.ids.set(taskId, await this.#containers.withoutNetwork(info, signal));
  }

  /** Replaces a container that has exited by one for its next run. */
  async renew(taskId: TaskId, history: RunHistory, signal: AbortSignal): Promise<void> {
    // What is remembered of a container that was pruned must not stand in for its next run.
    if (history.replaces === '') this.#exits.forget(taskId);
    const info = await this.#index.required(taskId, signal);
    const id = await this.#containers.renew(taskId, info, history, signal);
    this.#exits.forget(taskId);
    this.#pauses.forget(taskId);
    if (id === null)
      throw new SwarmdError('NOT_FOUND', `the image of task ${taskId} was removed from this node`);
    this.#index.ids.set(taskId, id);
  }

  readonly rewriteFiles: NonNullable<Runtime['rewriteFiles']> = async (task, contents, signal) => {
    const info = await this.#index.existing(task.id, signal);
    if (info !== null) await this.#files.rewrite(creatorOf(info), info, containerFiles(task, contents));
  };

  async restoreFiles(task: Task, setup: TaskSetup, signal: AbortSignal): Promise<void> {
    const info = await this.#index.existing(task.id, signal);
    if (info !== null) await this.#files.restore(creatorOf(info), info, containerFiles(task, setup));
  }

  readonly groupVolumes: NonNullable<Runtime['groupVolumes']> = async (taskId, ...rest) =>
    this.#notes.warn(taskId, await this.#storage.groups.apply(taskId, ...rest));

  readonly release: TaskStorage['release'] = (...args) => this.#storage.release(...args);

  async join(
    taskId: TaskId,
    networking: TaskNetworking,
    names: readonly string[],
    signal: AbortSignal,
  ): Promise<void> {
    const { Id: id, NetworkSettings: now } = await this.#index.required(taskId, signal);
    for (const one of networkJoins(networking)) {
      if (names.includes(one.network) && !Object.hasOwn(now.Networks, one.network))
        await this.#containers.connect(id, one, signal);
    }
  }

  /** After `isFailure`, any later daemon takes even an exit with code 0 for an interruption. */
  async stop(taskId: TaskId, signal: AbortSignal, graceOf?: GraceOf, isFailure = false): Promise<void> {
    this.#storage.groups.forget(taskId);
    const leftMs = await graceOf?.('');
    const found = await this.#index.known(taskId, signal);
    if (found === null) return;
    const info = await this.#containers.inspect(found.id, signal);
    if (info === null || !isUp(info) || isOfOtherTask(taskId, info)) return;
    if (!isFailure) this.#exits.stopping(taskId);
    const graceMs = leftMs ?? ((info.Config as { StopTimeout?: number }).StopTimeout ?? 10) * 1_000;
    const sightings = this.#admission?.sightings;
    // A hung disk must not keep the container running.
    using limit = timeLimit(this.#clock, DISK_LOOK_MS, undefined, signal);
    await abortable(limit.signal, async () => await sightings?.stopping(taskId)).catch(() => {});
    await this.#containers.stop(taskId, found.id, graceMs, signal);
    void sightings?.stopped(taskId);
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
      await this.#terminationLogs.remove(creator);
      await this.#storage.remove(creator, signal);
    }
    await this.#downloads.release(taskId);
    await this.#pauseOrigins.forget(taskId);
    this.#index.forget(taskId);
    this.#notes.forget(taskId);
    this.#exits.forget(taskId);
    this.#pauses.forget(taskId);
    this.details.forget(taskId);
    this.#gates.forget(taskId);
    this.#revived.forget(taskId);
    this.#earlyChecks.forget(taskId);
    this.#liveness.observe(taskId, null);
  }

  onEvent(listener: (taskId: TaskId) => void): void {
    this.#listeners.push(listener);
    this.#engine.start();
  }

  watchExits(restored: ReadonlyMap<TaskId, ContainerStatus>, listener: (taskId: TaskId) => void): void {
    this.#liveness.watch(seesProcessesOf(this.#engine.host) ? restored : new Map(), listener);
  }

  async *logs(request: LogRequest & { readonly run?: number }, signal: AbortSignal): AsyncIterable<LogBatch> {
    const info = await this.#index.required(request.taskId, signal, request.run);
    yield* containerLogs(this.#engine, this.#clock, info, request, signal);
  }

  async isLogTrimmed({ taskId }: LogRequest, signal: AbortSignal): Promise<boolean> {
    return await hasAllLogFiles(await this.#index.required(taskId, signal));
  }

  async open(taskId: TaskId, purpose: TaskPurpose, signal: AbortSignal): Promise<TaskChannel> {
    const info = await this.#index.required(taskId, signal);
    const channel = await this.#channels.open(info, purpose, signal, () => this.#exits.abandoned(taskId));
    if (purpose.kind === 'attach' && awaitsClient(info)) this.#gates.open(taskId, channel.closed);
    return channel;
  }

  async addressOf(taskId: TaskId, port: number, signal: AbortSignal): Promise<TaskAddress> {
    const info = await this.#index.required(taskId, signal);
    const owner = await networkOwner(info, (id) => this.#containers.inspect(id, signal));
    return containerAddress(owner, listeningPort(info, port));
  }

  async stats(taskId: TaskId, signal: AbortSignal): Promise<TaskStats | null> {
    const info = await this.#index.required(taskId, signal);
    return info.State.Running ? await this.#channels.stats(taskId, info, signal) : null;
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
    this.#channels.close();
    this.#terminationLogs.close();
    this.#storage.groups.forget();
    await Promise.all([this.#volumes.close(), this.#engine.close()]);
  }

  #emit(taskId: TaskId): void {
    for (const listener of this.#listeners) listener(taskId);
  }
}
