/**
 * Runs pods on top of a runtime for single containers or processes; other tasks pass through (ADR 22). Pod membership is recovered
 * from the label of any member.
 *
 * The holder, which owns the network namespace and shared volumes, is created first, and stopped and removed last. The
 * ids of member containers are never exposed as task ids.
 */
import { type Clock, sleep } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';
import type { TaskId } from '../../model/ids.ts';
import type { ContainerStatus, Task } from '../../model/objects.ts';
import type { RuntimeKind } from '../../model/spec.ts';
import type { LogBatch, LogRequest, TaskChannel, TaskStats } from '../../model/task-io.ts';
import {
  dueToStart,
  hasOwnNetwork,
  holderOf,
  memberNames,
  type MemberStates,
  PAUSE_IMAGE,
  podState,
  sidecarsOf,
  unstartedAwaited,
} from '../core/pod.ts';
import { memberId, PAUSE } from '../../model/workload/member-id.ts';
import type {
  GraceOf,
  Interruption,
  Needs,
  PodPlace,
  PodShape,
  Runtime,
  RuntimeTaskState,
  TaskPurpose,
  TaskSetup,
} from '../types.ts';
import { isLasting, removedMembers } from '../core/pod-restarts.ts';
import { namespaceOf } from '../core/sharing.ts';
import { type Containers, onMember } from './pod-members.ts';
import { noPreviousRun, RestartingPods } from './restarting-pods.ts';
import { actualImage } from '../../model/workload/run-labels.ts';

/** Time for an engine to notice that a container has exited. */
const EXIT_NOTICE_MS = 1_000;

export class PodRuntime implements Runtime {
  readonly kind: RuntimeKind;
  readonly details: Runtime['details'];
  readonly #containers: Containers;
  readonly #clock: Clock;
  readonly #restarting: RestartingPods;
  /** The pod of each container id. */
  readonly #shapes = new Map<TaskId, PodShape>();
  #hasListed = false;

  constructor(containers: Containers, clock: Clock) {
    this.kind = containers.kind;
    this.details = containers.details;
    this.#clock = clock;
    this.#containers = containers;
    this.#restarting = new RestartingPods(containers, clock);
  }

  readonly prepare: Containers['prepare'] = (task, ...rest) =>
    task.spec.container.image === PAUSE_IMAGE ? Promise.resolve() : this.#containers.prepare(task, ...rest);
  readonly join: NonNullable<Containers['join']> = async (taskId, ...rest) =>
    await this.#containers.join?.(this.#holder(taskId), ...rest);
  readonly rewriteFiles: NonNullable<Containers['rewriteFiles']> = async (...args) =>
    await this.#containers.rewriteFiles?.(...args);
  readonly restoreFiles: NonNullable<Containers['restoreFiles']> = async (...args) =>
    await this.#containers.restoreFiles?.(...args);
  readonly groupVolumes: NonNullable<Containers['groupVolumes']> = async (...args) =>
    await this.#containers.groupVolumes?.(...args);
  readonly admitToData: NonNullable<Containers['admitToData']> = async (...args) =>
    await this.#containers.admitToData?.(...args);
  readonly addressOf: Containers['addressOf'] = (taskId, ...rest) =>
    this.#containers.addressOf(this.#holder(taskId), ...rest);
  readonly control: NonNullable<Containers['control']> = async (...args) =>
    await this.#containers.control?.(...args);
  readonly describe: Containers['describe'] = (signal) => this.#containers.describe(signal);
  readonly canFence = (): boolean => this.#containers.canFence?.() ?? true;
  readonly directories = (): readonly string[] => this.#containers.directories?.() ?? [];
  readonly wasPaused = (taskId: TaskId, sinceMs?: number): boolean =>
    [taskId, ...this.#others(taskId)].some((id) => this.#containers.wasPaused?.(id, sinceMs));

  close(): Promise<void> {
    this.#restarting.close();
    return this.#containers.close();
  }

  /** Creates one container. Those of a pod must come in the order of `splitPod`. */
  async create(task: Task, setup: TaskSetup, signal: AbortSignal): Promise<void> {
    if (setup.pod === undefined) return await this.#containers.create(task, setup, signal);
    const { shape, name } = setup.pod;
    this.#register(shape);
    if (isLasting(shape) && (await this.#isNeedless(shape, name, signal))) return;
    await this.#createMember(task, { ...setup, pod: setup.pod }, signal);
  }

  async changeImage(task: Task, { pod, ...setup }: TaskSetup, signal: AbortSignal): Promise<void> {
    const { container } = task.spec;
    const state = await this.#containers.inspect(task.id, signal);
    if (pod === undefined || state === null || actualImage(container, state) === container.image) return;
    const history = this.#restarting.successorOf(pod.shape, pod.name, state);
    if (history !== null) await this.#createMember(task, { ...setup, pod: { ...pod, history } }, signal);
  }

  async #createMember(
    task: Task,
    setup: TaskSetup & { readonly pod: PodPlace },
    signal: AbortSignal,
  ): Promise<void> {
    const { shape, name, sharedPaths = [] } = setup.pod;
    using _image = name === PAUSE ? await this.#containers.pauseImage?.use(signal) : undefined;
    // The processes of a pod share its namespace by name, and have no anonymous volumes.
    if (name === holderOf(shape) || this.kind === 'process')
      return await onMember(shape, name, () => this.#containers.create(task, setup, signal));
    const holder = await this.#requireCreated(shape, holderOf(shape), signal);
    const networking = hasOwnNetwork(shape, name) ? setup.networking : namespaceOf(holder);
    const sharedVolumes =
      name === '' || shape.hasPause
        ? new Map([...holder.pod.volumes].filter(([path]) => shape.hasPause ?? sharedPaths.includes(path)))
        : (await this.#requireCreated(shape, '', signal)).pod.volumes;
    const { containerId } = holder.container;
    const namespaces = {
      ...(shape.hasPause && task.spec.container.ipc !== 'host' && { ipc: containerId }),
      ...(shape.sharesProcesses && { pid: containerId }),
      ...setup.namespaces,
    };
    await onMember(shape, name, () =>
      this.#containers.create(task, { ...setup, networking, sharedVolumes, namespaces }, signal),
    );
  }

  /** An init container or sidecar that had exited may have been pruned, and is created again. */
  async revive(task: Task, setup: TaskSetup, signal: AbortSignal): Promise<void> {
    const { pod } = setup;
    const isReplaceable = pod !== undefined && pod.name !== '' && pod.name !== holderOf(pod.shape);
    if (isReplaceable && !(await this.#containers.inspect(task.id, signal))?.container.containerId)
      return await this.create(task, setup, signal);
    await this.#containers.revive?.(task, setup, signal);
  }

  /** Starts the containers that are due. The pod's state has `needs: 'start'` when more are. */
  async start(taskId: TaskId, signal: AbortSignal): Promise<void> {
    const shape = this.#shapes.get(taskId);
    if (shape === undefined) return await this.#containers.start(taskId, signal);
    const states = await this.#states(shape, signal);
    if (shape.restart !== undefined) return await this.#restarting.start(shape, states, signal);
    const isAlone = states.get('')?.phase === 'exited' && states.get(holderOf(shape))?.phase === 'exited';
    for (const name of dueToStart(shape, states)) {
      try {
        if (isAlone) await this.#containers.leaveNetwork?.(memberId(shape, name), signal);
        await onMember(shape, name, (id) => this.#containers.start(id, signal));
      } catch (error) {
        // A holder that exits at once leaves no namespace to join; its exit decides the task's state.
        if (!isAlone && !hasOwnNetwork(shape, name) && (await this.#hasExited(this.#holder(taskId), signal)))
          return;
        throw error;
      }
    }
  }

  async stop(taskId: TaskId, signal: AbortSignal, graceOf?: GraceOf): Promise<void> {
    const shape = this.#shapes.get(taskId);
    if (shape?.restart !== undefined) return await this.#restarting.stop(shape, signal, graceOf);
    // Stop the main container first: it may need its sidecars until it exits.
    await this.#containers.stop(taskId, signal, graceOf);
    if (shape === undefined) return;
    const { early = [] } = shape;
    const stop = (name: string): Promise<void> =>
      this.#containers.stop(memberId(shape, name), signal, graceOf && (() => graceOf(name)));
    await Promise.all([...shape.init, ...shape.sidecars].filter((name) => !early.includes(name)).map(stop));
    for (const name of early.toReversed()) await stop(name);
    if (shape.awaitsSidecars !== true) return;
    // A job counts as running while it awaits a sidecar, and no stop ends one that has not started.
    for (const name of unstartedAwaited(shape, await this.#states(shape, signal)))
      await this.#containers.remove(memberId(shape, name), signal);
  }

  async interrupt(taskId: TaskId, run: Interruption, signal: AbortSignal, graceOf: GraceOf): Promise<void> {
    const shape = this.#shapes.get(taskId);
    if (shape !== undefined) await this.#restarting.interrupt(shape, run, signal, graceOf);
  }

  async remove(taskId: TaskId, signal: AbortSignal): Promise<void> {
    const holder = this.#holder(taskId);
    const ids = [...[...this.#others(taskId), taskId].filter((id) => id !== holder), holder];
    for (const id of ids) await this.#containers.remove(id, signal);
    if (this.#shapes.get(taskId)?.hasPause) await this.#containers.pauseImage?.release(signal);
    this.#restarting.forget(taskId);
    for (const id of ids) this.#shapes.delete(id);
  }

  async inspect(taskId: TaskId, signal: AbortSignal): Promise<RuntimeTaskState | null> {
    let shape = this.#shapes.get(taskId);
    if (shape === undefined) {
      const state = await this.#containers.inspect(taskId, signal);
      // After a restart, only a list finds the rest of a pod whose main container was removed.
      if (state === null && !this.#hasListed) await this.#discover(signal);
      shape = state?.pod === undefined ? this.#shapes.get(taskId) : this.#register(state.pod.shape);
      if (shape === undefined) return state;
    }
    const states = await this.#states(shape, signal);
    const whole =
      shape.restart === undefined ? podState(shape, states) : this.#restarting.state(shape, states);
    const running = [...states].flatMap(([name, { phase }]) => (phase === 'running' ? [name] : []));
    const state = whole?.phase === 'running' ? { running, ...whole } : whole;
    if (state?.phase === 'exited' && !state.mayBeginAnew)
      await this.#containers.release?.(this.#holder(taskId), [taskId, ...this.#others(taskId)]);
    const notes = new Set([...states.values()].flatMap(({ note }) => note ?? []));
    if (state === null || notes.size === 0) return state;
    const byNote = new Map([...states.values()].map(({ note, warnings = [] }) => [note, warnings]));
    const warnings = [...byNote.values()].flat();
    return { ...state, note: [...notes].join('; '), ...(warnings.length > 0 && { warnings }) };
  }

  async list(signal: AbortSignal): Promise<RuntimeTaskState[]> {
    const found = await this.#discover(signal);
    const states = found.filter(({ pod }) => pod === undefined);
    const pods = new Set(found.flatMap(({ pod }) => pod?.shape.taskId ?? []));
    for (const taskId of pods) {
      const state = await this.inspect(taskId, signal);
      if (state !== null) states.push(state);
    }
    return states;
  }

  onEvent(listener: (taskId: TaskId) => void): void {
    this.#restarting.onDue(listener);
    this.#containers.onEvent((id) => listener(this.#shapes.get(id)?.taskId ?? id));
  }

  /** A pod stops serving with its main container or a sidecar; init containers and some sidecars are expected to exit. */
  watchExits(restored: ReadonlyMap<TaskId, ContainerStatus>, listener: (taskId: TaskId) => void): void {
    this.#containers.watchExits?.(restored, (id) => {
      const shape = this.#shapes.get(id);
      if (shape === undefined) listener(id);
      else if (
        ['', ...sidecarsOf(shape)].some(
          (name) => memberId(shape, name) === id && !shape.mayExit?.includes(name),
        )
      )
        listener(shape.taskId);
    });
  }

  async *logs(request: LogRequest, signal: AbortSignal): AsyncIterable<LogBatch> {
    const shape = this.#shapes.get(request.taskId);
    const taskId = this.#named(request.taskId, request.container);
    if (shape?.hasPause) return yield* this.#restarting.logs(shape, request, signal);
    if (request.previous === true) throw noPreviousRun(request);
    yield* this.#containers.logs({ ...request, taskId }, signal);
  }

  async isLogTrimmed(request: LogRequest, signal: AbortSignal): Promise<boolean> {
    const taskId = this.#named(request.taskId, request.container);
    if (this.#shapes.get(request.taskId)?.hasPause && (await this.#restarting.hasLostRuns(taskId, signal)))
      return true;
    return (await this.#containers.isLogTrimmed?.({ ...request, taskId }, signal)) ?? false;
  }

  async open(taskId: TaskId, purpose: TaskPurpose, signal: AbortSignal): Promise<TaskChannel> {
    const id = this.#named(taskId, 'container' in purpose ? purpose.container : undefined);
    return await this.#containers.open(id, purpose, signal);
  }

  /** The combined usage of the main container and the sidecars. */
  async stats(taskId: TaskId, signal: AbortSignal): Promise<TaskStats | null> {
    const shape = this.#shapes.get(taskId);
    const ids = [
      taskId,
      ...(shape === undefined ? [] : sidecarsOf(shape).map((name) => memberId(shape, name))),
    ];
    const all = await Promise.all(ids.map((id) => this.#containers.stats(id, signal)));
    const [first, ...others] = all.filter((stats) => stats !== null);
    if (first === undefined || (all[0] === null && shape?.restart === undefined)) return null;
    const containers = ['', ...(shape === undefined ? [] : sidecarsOf(shape))].flatMap((name, at) => {
      const one = all[at];
      return one ? { name, cpuNanos: one.cpuNanos, memoryBytes: one.memoryBytes } : [];
    });
    return others.reduce(addStats, { ...first, taskId, ...(ids.length > 1 && { containers }) });
  }

  async freeSpace(needs: Needs, isLow: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    await this.#containers.freeSpace?.(needs, isLow, signal);
  }

  async collectGarbage(needs: Needs, signal: AbortSignal): Promise<void> {
    const others = [...needs.tasks].flatMap((id) => this.#others(id as TaskId));
    await this.#containers.collectGarbage?.(
      { ...needs, tasks: new Set([...needs.tasks, ...others]) },
      signal,
    );
  }

  /** Lists the containers, and registers their pods. */
  async #discover(signal: AbortSignal): Promise<RuntimeTaskState[]> {
    const found = await this.#containers.list(signal);
    for (const { pod } of found) if (pod !== undefined) this.#register(pod.shape);
    this.#hasListed = true;
    return found;
  }

  #register(shape: PodShape): PodShape {
    for (const name of memberNames(shape)) this.#shapes.set(memberId(shape, name), shape);
    return shape;
  }

  /** Ids of all containers but the main one. */
  #others(taskId: TaskId): TaskId[] {
    const shape = this.#shapes.get(taskId);
    return shape === undefined
      ? []
      : memberNames(shape).flatMap((name) => (name === '' ? [] : memberId(shape, name)));
  }

  #holder(taskId: TaskId): TaskId {
    const shape = this.#shapes.get(taskId);
    return shape === undefined ? taskId : memberId(shape, holderOf(shape));
  }

  /** Whether a pod that has begun does without a new container of this name, as after its init container succeeded. */
  async #isNeedless(shape: PodShape, name: string, signal: AbortSignal): Promise<boolean> {
    const pause = await this.#containers.inspect(memberId(shape, PAUSE), signal);
    if (pause === null || pause.phase === 'created') return false;
    return !removedMembers(shape, await this.#states(shape, signal)).includes(name);
  }

  /** Inspects an already created container that the next one depends on. */
  async #requireCreated(
    shape: PodShape,
    name: string,
    signal: AbortSignal,
  ): Promise<Required<Pick<RuntimeTaskState, 'container' | 'pod'>>> {
    const state = await this.#containers.inspect(memberId(shape, name), signal);
    if (state?.pod !== undefined) return { container: state.container, pod: state.pod };
    throw new SwarmdError(
      'CONFLICT',
      `a container of task ${shape.taskId} was removed while the others were being created`,
    );
  }

  #named(taskId: TaskId, name: string | undefined): TaskId {
    if (name === undefined) return taskId;
    const shape = this.#shapes.get(taskId);
    if (shape !== undefined && name !== PAUSE && memberNames(shape).includes(name))
      return memberId(shape, name);
    throw new SwarmdError('NOT_FOUND', `task ${taskId} has no container ${name} on this node`);
  }

  async #hasExited(taskId: TaskId, signal: AbortSignal): Promise<boolean> {
    // The engine notices an exit shortly after the namespace is gone.
    await sleep(this.#clock, EXIT_NOTICE_MS, signal);
    return (await this.#containers.inspect(taskId, signal))?.phase === 'exited';
  }

  /** Inspects the main container last, so that a sidecar that exited after it is not mistaken for the cause. */
  async #states(shape: PodShape, signal: AbortSignal): Promise<MemberStates> {
    const states = new Map<string, RuntimeTaskState>();
    for (const name of memberNames(shape)) {
      const state = await this.#containers.inspect(memberId(shape, name), signal);
      if (state !== null) states.set(name, state);
    }
    return states;
  }
}

/** Adds up usage. The network is shared, so it is counted once. */
function addStats(sum: TaskStats, one: TaskStats): TaskStats {
  const isLimited = sum.memoryLimitBytes > 0 && one.memoryLimitBytes > 0;
  const disk = (key: 'readBytes' | 'writtenBytes'): number => (sum.disk?.[key] ?? 0) + (one.disk?.[key] ?? 0);
  return {
    ...sum,
    cpuNanos: sum.cpuNanos + one.cpuNanos,
    memoryBytes: sum.memoryBytes + one.memoryBytes,
    memoryLimitBytes: isLimited ? sum.memoryLimitBytes + one.memoryLimitBytes : 0,
    pids: sum.pids + one.pids,
    ...(sum.disk === undefined
      ? {}
      : { disk: { readBytes: disk('readBytes'), writtenBytes: disk('writtenBytes') } }),
  };
}
