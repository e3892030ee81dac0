/**
 * Splits a pod into single-container tasks, and derives the pod's state from theirs (ADR 22). The state of a
 * pod whose containers end one by one is derived in pod-restarts.ts.
 *
 * Invariants:
 * - All state derives from the containers, so a restarted worker resumes where it left off.
 * - No container is started twice, unless all of them have been revived (task-restarts.ts).
 * - A pod has not exited while any of its containers runs.
 */
import { compact } from '../../base/compact.ts';
import { defaultContainerSpec } from '../../model/defaults.ts';
import type { TaskId } from '../../model/ids.ts';
import type { ContainerStatus, Task } from '../../model/objects.ts';
import { barePath, earlySidecars, isPod, sharedMount } from '../../model/pod.ts';
import type { ContainerSpec, Mount, PodContainer, TaskSpec } from '../../model/spec.ts';
import { isOneOff } from '../../model/stack/one-off.ts';
import type { ExitCause } from '../../model/status/codes.ts';
import { IMAGE_VOLUMES_MAX } from '../../model/volumes/hidden-paths.ts';
import { memberId, PAUSE } from '../../model/workload/member-id.ts';
import { withVolumeSettings } from '../../model/workload/volumes.ts';
import type { PodPlace, PodShape, RuntimeTaskState } from '../types.ts';
import type { Observation } from './local-task.ts';
import { DEFAULT_MESSAGE_PATH, MESSAGE_PATH_LABEL } from '../../model/workload/run-labels.ts';
import { isKubernetesPod } from '../../model/network/reach.ts';

/** No registry has this name; the runtime makes the image. */
export const PAUSE_IMAGE = 'swarmd.invalid/pause:1';

/** Names of all containers, the main one last. */
export function memberNames({ init, sidecars, hasPause }: PodShape): string[] {
  return [...(hasPause ? [PAUSE] : []), ...init, ...sidecars, ''];
}

/** The container that is created first and owns the network namespace. */
export function holderOf({ early = [], hasPause }: PodShape): string {
  return hasPause ? PAUSE : (early[0] ?? '');
}

/** Whether the container gets the task's address itself. Init containers before the holder use it one after another. */
export function hasOwnNetwork(shape: PodShape, name: string): boolean {
  const order = [PAUSE, ...shape.init, '', ...shape.sidecars];
  return order.indexOf(name) <= order.indexOf(holderOf(shape));
}

/** Names of the containers that run alongside the main one. */
export function sidecarsOf({ early = [], sidecars }: PodShape): string[] {
  return [...early, ...sidecars];
}

/** A container's name for messages: `sidecar proxy`, `init container migrate`. */
export function memberTitle(shape: PodShape, name: string): string {
  if (name === PAUSE) return 'pause container';
  return `${sidecarsOf(shape).includes(name) ? 'sidecar' : 'init container'} ${name}`;
}

/**
 * Parses the pod label of container `id`. Null unless the container is a member: images and users can set labels too.
 */
export function parseShape(label: string | undefined, id: TaskId): PodShape | null {
  if (label === undefined) return null;
  try {
    const shape = JSON.parse(label) as PodShape;
    return memberNames(shape).some((name) => memberId(shape, name) === id) ? shape : null;
  } catch {
    return null;
  }
}

/** One container of a pod, represented as a task. */
export interface PodMember {
  readonly task: Task;
  readonly pod?: PodPlace;
}

/** Whether a success ends the task for good. A job's first run has no iteration, and a delayed task is only `ready`. */
function runsToEnd({ desiredState, jobIteration, spec }: Task): boolean {
  return desiredState === 'complete' || jobIteration !== undefined || spec.restart.condition !== 'any';
}

/** One task per container: the holder first, then the main one. A task that is not a pod is returned as it is. */
export function splitPod(task: Task): readonly PodMember[] {
  const whole = withVolumeSettings(task.spec);
  if (!isPod(whole)) return [{ task: whole === task.spec ? task : { ...task, spec: whole } }];
  const { initContainers = [], sidecars = [], ...spec } = whole;
  const namesOf = (list: readonly PodContainer[]): string[] => list.map(({ name }) => name);
  const early = earlySidecars(whole);
  const mayExit = namesOf(sidecars.filter((one) => one.mayExit === true));
  const shape: PodShape = {
    taskId: task.id,
    init: namesOf(initContainers),
    sidecars: namesOf(sidecars),
    ...(early.length === 0 ? {} : { early: namesOf(early) }),
    ...(mayExit.length === 0 ? {} : { mayExit }),
    ...(mayExit.length === 0 || !runsToEnd(task) ? {} : { awaitsSidecars: true }),
    ...optionsOf(task),
  };
  const { hostname, domainname, hosts, dns, ...main } = spec.container;
  // Containers that join the holder's network namespace inherit these; processes do not.
  const names = {
    ...(hostname === undefined ? {} : { hostname }),
    ...(domainname === undefined ? {} : { domainname }),
    ...(hosts === undefined ? {} : { hosts }),
    ...(dns === undefined ? {} : { dns }),
  };
  const member = (pod: PodPlace, container: ContainerSpec, resources: TaskSpec['resources']): PodMember => ({
    task: {
      ...task,
      id: memberId(shape, pod.name),
      endpointPorts: pod.name === holderOf(shape) ? task.endpointPorts : [],
      spec: {
        ...spec,
        container:
          spec.runtime === 'process' || hasOwnNetwork(shape, pod.name)
            ? { ...container, ...names }
            : container,
        resources,
      },
    },
    pod:
      shape.hasPause && pod.name !== PAUSE && isKubernetesPod(task.spec)
        ? { ...pod, messagePath: container.labels[MESSAGE_PATH_LABEL] ?? DEFAULT_MESSAGE_PATH }
        : pod,
  });
  const other = ({ name, container, limits = {} }: PodContainer): PodMember =>
    member({ shape, name }, withSharedMounts(container, main, name === holderOf(shape)), { limits });
  if (shape.hasPause) {
    const { sysctls: _sysctls, shmSizeBytes: _shm, ...own } = main;
    const joined = [...initContainers, ...sidecars].map(other);
    const pause = pauseContainer(
      shape,
      main,
      joined.map((one) => one.task.spec.container),
    );
    return [
      member({ shape, name: PAUSE }, pause, {}),
      member({ shape, name: '' }, own, spec.resources),
      ...joined,
    ];
  }
  const [holder] = early;
  const others = [...initContainers, ...sidecars].filter((one) => one !== holder).map(other);
  if (holder === undefined) return [member({ shape, name: '' }, main, spec.resources), ...others];
  const sharedPaths = holder.container.mounts.flatMap((mount) => barePath(mount) ?? []);
  return [other(holder), member({ shape, name: '', sharedPaths }, main, spec.resources), ...others];
}

function optionsOf({ spec: { pod, runtime }, serviceAnnotations }: Task): Partial<PodShape> {
  if (pod === undefined) return {};
  return {
    // A one-off's client waits for its one exit.
    restart: isOneOff(serviceAnnotations) ? 'never' : pod.restart,
    // The namespace of processes has a name, so it needs none.
    ...(runtime === 'docker' && { hasPause: true }),
    ...(pod.sharesProcesses === true && { sharesProcesses: true }),
  };
}

/** It has the settings of the namespaces, and the volumes that would otherwise go with a container. */
function pauseContainer(
  shape: PodShape,
  main: ContainerSpec,
  others: readonly ContainerSpec[],
): ContainerSpec {
  const mounts = new Map<string, Mount>();
  for (const mount of [main, ...others].flatMap((one) => one.mounts)) {
    const { subpath: _, ...volume } = mount.volume ?? {};
    const target = barePath(mount) ?? (volume.memory && `/volumes/${mount.source}`);
    if (target !== undefined) mounts.getOrInsert(target, { ...mount, target, readOnly: false, volume });
  }
  return {
    ...defaultContainerSpec,
    ...compact({ sysctls: main.sysctls, shmSizeBytes: main.shmSizeBytes }),
    image: PAUSE_IMAGE,
    mounts: [...mounts.values()],
    ipc: main.ipc === 'host' ? 'host' : 'shareable',
    user: '65535:65535',
    readOnly: true,
    init: false,
    capabilityDrop: ['ALL'],
    // For an engine that shuts down. The end of a PID namespace kills all in it, so then it ignores the signal.
    stopSignal: shape.sharesProcesses ? 'SIGTERM' : 'SIGKILL',
    stopGraceMs: main.stopGraceMs,
  };
}

/**
 * Resolves mounts shared with the main container. Only the engine knows the name of an anonymous volume, so the holder
 * creates it with the main container's options, and the others get its name later.
 */
function withSharedMounts(container: ContainerSpec, main: ContainerSpec, isHolder: boolean): ContainerSpec {
  const mounts = container.mounts.map((own) => {
    const shared = sharedMount(own, main);
    if (shared?.source) return { ...shared, readOnly: shared.readOnly || own.readOnly };
    return shared !== undefined && isHolder ? { ...shared, readOnly: own.readOnly } : own;
  });
  return { ...container, mounts };
}

/** The containers of a pod that exist, by name. */
export type MemberStates = ReadonlyMap<string, RuntimeTaskState>;

/** Whether a running task has no pending pod operation and waits for no container, so that its health applies. */
export function isSettled({ needs, waitsFor }: Observation): boolean {
  return needs === undefined && waitsFor === undefined;
}

export function hasSucceeded(state: Observation | undefined): boolean {
  return state?.phase === 'exited' && state.container.exitCode === 0 && state.error === '';
}

/** Whether the next container may start: this init container has succeeded or, if it is a sidecar, is healthy. */
function isPassed(shape: PodShape, states: MemberStates, name: string): boolean {
  const state = states.get(name);
  if (!sidecarsOf(shape).includes(name)) return hasSucceeded(state);
  return state?.phase === 'running' && (state.health ?? 'healthy') === 'healthy';
}

/** The sidecars that a job still waits for after its main container has succeeded; none once one of them has failed. */
function awaitedSidecars({ awaitsSidecars, mayExit = [] }: PodShape, states: MemberStates): string[] {
  if (awaitsSidecars !== true || !hasSucceeded(states.get(''))) return [];
  const left = mayExit.filter((name) => states.has(name) && !hasSucceeded(states.get(name)));
  return left.some((name) => faultOf(states.get(name)) !== null) ? [] : left;
}

/** Those of the awaited sidecars that have yet to start. */
export function unstartedAwaited(shape: PodShape, states: MemberStates): string[] {
  return awaitedSidecars(shape, states).filter((name) => states.get(name)?.phase === 'created');
}

/** The containers to start now, in order: the next init container, or the main one and the sidecars. */
export function dueToStart(shape: PodShape, states: MemberStates): string[] {
  const phase = states.get('')?.phase;
  if (phase === undefined) return [];
  if (phase === 'exited') return unstartedAwaited(shape, states);
  const init = phase === 'created' ? shape.init.find((name) => !isPassed(shape, states, name)) : undefined;
  const next = init === undefined ? ['', ...shape.sidecars] : [init];
  return next.filter((name) => states.get(name)?.phase === 'created');
}

/** The state of the whole pod; null if none of its containers exists. */
export function podState(shape: PodShape, states: MemberStates): RuntimeTaskState | null {
  if (states.size === 0) return null;
  const { startedAtMs: _, ...state } = combined(shape, states);
  // A run of the pod begins with its first container.
  const { startedAtMs } = states.get(shape.init[0] ?? '') ?? states.get('') ?? {};
  return startedAtMs === undefined ? state : { ...state, startedAtMs };
}

function combined(shape: PodShape, states: MemberStates): RuntimeTaskState {
  const main = mainOf(shape, states);
  if (main.phase === 'running') return withSidecars(shape, states, main);
  const isUp = [...states.values()].some(({ phase }) => phase === 'running');
  const init = shape.init.find(
    (name) => !sidecarsOf(shape).includes(name) && states.get(name)?.phase === 'running',
  );
  if (main.main === 'missing' && init !== undefined)
    return { ...main, phase: 'running', waitsFor: memberTitle(shape, init) };
  const [awaited] = awaitedSidecars(shape, states);
  if (awaited !== undefined) {
    const next =
      dueToStart(shape, states).length > 0 ? { needs: 'start' as const } : { waitsFor: `sidecar ${awaited}` };
    return { ...main, phase: 'running', ...next };
  }
  if (main.phase === 'exited')
    return isUp ? { ...main, phase: 'running', needs: 'stop' } : ended(shape, states, main);
  const failure = failureBeforeMain(shape, states);
  if (isUp)
    return {
      ...main,
      phase: 'running',
      main: 'created',
      ...(failure === null ? nextBeforeMain(shape, states) : { needs: 'stop' }),
    };
  return failure ?? (isComplete(shape, states) ? main : { ...main, needs: 'create' });
}

/** The main container's state, with the holder's ports and networks. */
function mainOf(shape: PodShape, states: MemberStates): RuntimeTaskState {
  const { taskId } = shape;
  const main = states.get('');
  const holder = states.get(holderOf(shape));
  if (main !== undefined) {
    const { networks: _, ...own } = main;
    const { ports = [], networks } = holder ?? {};
    const container = withSidecarVolumes(shape, states, own.container);
    return { ...own, container, ports, ...(networks === undefined ? {} : { networks }) };
  }
  // The worker stopped after creating the holder and before creating the main container.
  if (holder?.phase === 'created' && states.size === 1) return { ...holder, taskId };
  const container = { containerId: '', pid: 0, exitCode: 137 };
  return {
    taskId,
    phase: 'exited',
    container,
    ports: [],
    main: 'missing',
    error: 'its main container was removed by another program',
  };
}

/** The managers get only the main container's status. */
export function withSidecarVolumes(
  shape: PodShape,
  states: MemberStates,
  main: ContainerStatus,
): ContainerStatus {
  const added = sidecarsOf(shape).flatMap((sidecar) =>
    (states.get(sidecar)?.container.imageVolumes ?? []).map(({ path }) => ({ path, sidecar })),
  );
  if (added.length === 0) return main;
  return { ...main, imageVolumes: [...(main.imageVolumes ?? []), ...added].slice(0, IMAGE_VOLUMES_MAX) };
}

function isComplete(shape: PodShape, states: MemberStates): boolean {
  return memberNames(shape).every((name) => states.has(name));
}

/** The first init container to fail or early sidecar to exit. The others were stopped because of it. */
function failureBeforeMain(shape: PodShape, states: MemberStates): RuntimeTaskState | null {
  const [first] = [...states]
    .filter(
      ([name, { phase }]) =>
        phase === 'exited' && shape.init.includes(name) && !isPassed(shape, states, name),
    )
    .toSorted(([, a], [, b]) => (a.finishedAtMs ?? 0) - (b.finishedAtMs ?? 0));
  return first === undefined ? null : failedBy(shape, ...first);
}

/** The next step of a pod whose main container has not started, while another one runs and none has failed. */
function nextBeforeMain(shape: PodShape, states: MemberStates): Partial<RuntimeTaskState> {
  const unhealthy = sidecarsOf(shape).find((name) => states.get(name)?.health === 'unhealthy');
  if (unhealthy !== undefined) return lostTo(unhealthy, 'is unhealthy', states);
  const awaited = memberNames(shape).find(
    (name) =>
      states.get(name)?.phase === 'running' && !(shape.init.includes(name) && isPassed(shape, states, name)),
  );
  if (awaited !== undefined) return { waitsFor: memberTitle(shape, awaited) };
  return { needs: isComplete(shape, states) ? 'start' : 'create' };
}

/**
 * A main container that exits with 0 after a sidecar failed was stopped because of it, possibly by a previous worker
 * process. The pod has then failed.
 */
function ended(shape: PodShape, states: MemberStates, main: RuntimeTaskState): RuntimeTaskState {
  for (const name of hasSucceeded(main) ? sidecarsOf(shape) : []) {
    const state = states.get(name);
    if (state?.finishedAtMs === undefined || hasSucceeded(state)) continue;
    const isAwaited = shape.awaitsSidecars === true && shape.mayExit?.includes(name) === true;
    if (isAwaited || state.finishedAtMs < (main.finishedAtMs ?? 0)) return failedBy(shape, name, state);
  }
  return main;
}

function failedBy(shape: PodShape, name: string, state: RuntimeTaskState): RuntimeTaskState {
  const how = hasSucceeded(state) ? 'ended before the main container began' : `failed${causeOf(state)}`;
  return {
    ...state,
    taskId: shape.taskId,
    error: `${memberTitle(shape, name)} ${how}`,
    cause: blaming(name, state),
  };
}

/** The cause of a pod's end that its init container or sidecar is to blame for. */
export function blaming(member: string, state: RuntimeTaskState | undefined): ExitCause {
  return { ...(state?.cause?.isOutOfMemory && { isOutOfMemory: true }), member };
}

function lostTo(sidecar: string, fault: string, states: MemberStates): Partial<RuntimeTaskState> {
  const cause = blaming(sidecar, states.get(sidecar));
  return { health: 'unhealthy', isFinal: true, reason: `sidecar ${sidecar} ${fault}`, cause };
}

/** Adds the sidecars' state. Init containers are ignored from here on: exited containers may have been pruned. */
function withSidecars(shape: PodShape, states: MemberStates, main: RuntimeTaskState): RuntimeTaskState {
  for (const name of sidecarsOf(shape)) {
    const state = states.get(name);
    // One that has done its work may have been pruned.
    if (shape.mayExit?.includes(name) === true && (state === undefined || hasSucceeded(state))) continue;
    const fault = faultOf(state);
    const lost = state?.phase === 'exited' && {
      hasLostSidecar: true as const,
      ...compact({ wasInterrupted: state.wasInterrupted }),
    };
    if (fault !== null) return { ...main, ...lost, ...lostTo(name, fault, states) };
  }
  if (dueToStart(shape, states).length > 0) return { ...main, needs: 'start' };
  const starting = shape.sidecars.find((name) => states.get(name)?.health === 'starting');
  return starting === undefined ? main : { ...main, waitsFor: `sidecar ${starting}` };
}

function faultOf(sidecar: RuntimeTaskState | undefined): string | null {
  if (sidecar === undefined) return 'was removed by another program';
  if (sidecar.phase === 'exited')
    return `ended with exit code ${sidecar.container.exitCode}${causeOf(sidecar)}`;
  return sidecar.health === 'unhealthy' ? 'is unhealthy' : null;
}

function causeOf({ error }: RuntimeTaskState): string {
  return error === '' ? '' : `: ${error}`;
}
