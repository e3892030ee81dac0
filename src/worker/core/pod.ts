/**
 * PURE: a pod as tasks of one container each, and what their states say of it (ADR 22).
 *
 * Invariants: everything follows from the containers themselves, so a worker that starts again goes on where it was; no
 * container is started twice; a pod has not ended while any of its containers runs.
 */
import { hash } from 'node:crypto';
import { ID_LENGTH, type TaskId } from '../../model/ids.ts';
import type { Task } from '../../model/objects.ts';
import { isPod, sharedMount } from '../../model/pod.ts';
import type { ContainerSpec, PodContainer } from '../../model/spec.ts';
import type { PodPlace, PodShape, RuntimeTaskState } from '../types.ts';
import type { Observation } from './local-task.ts';

/** The id under which a runtime holds a container of a pod; the main one has the task's. */
export function memberId({ taskId }: PodShape, name: string): TaskId {
  return name === '' ? taskId : (hash('sha256', `${taskId}/${name}`).slice(0, ID_LENGTH) as TaskId);
}

/** Names of all containers, the main one last. */
export function memberNames({ init, sidecars }: PodShape): string[] {
  return [...init, ...sidecars, ''];
}

/** `sidecar proxy`, `init container migrate`. */
export function memberTitle({ init }: PodShape, name: string): string {
  return `${init.includes(name) ? 'init container' : 'sidecar'} ${name}`;
}

/** The shape in the label of the container `id`. Null where it is no part of it: images and users write labels, too. */
export function parseShape(label: string | undefined, id: TaskId): PodShape | null {
  if (label === undefined) return null;
  try {
    const shape = JSON.parse(label) as PodShape;
    return memberNames(shape).some((name) => memberId(shape, name) === id) ? shape : null;
  } catch {
    return null;
  }
}

/** The task as tasks of one container each, the main one first; itself where it is no pod. */
export function splitPod(task: Task): readonly { readonly task: Task; readonly pod?: PodPlace }[] {
  if (!isPod(task.spec)) return [{ task }];
  const { initContainers = [], sidecars = [], ...spec } = task.spec;
  const namesOf = (list: readonly PodContainer[]): string[] => list.map(({ name }) => name);
  const shape = { taskId: task.id, init: namesOf(initContainers), sidecars: namesOf(sidecars) };
  const { hostname, hosts, dns } = spec.container;
  // Sidecars have these by the namespace that they join.
  const names = {
    ...(hostname === undefined ? {} : { hostname }),
    ...(hosts === undefined ? {} : { hosts }),
    ...(dns === undefined ? {} : { dns }),
  };
  const inits = initContainers.map((one) => ({ ...one, container: { ...one.container, ...names } }));
  const others = [...inits, ...sidecars].map(({ name, container, limits = {} }) => ({
    task: {
      ...task,
      id: memberId(shape, name),
      endpointPorts: [],
      spec: { ...spec, container: withSharedMounts(container, spec.container), resources: { limits } },
    },
    pod: { shape, name },
  }));
  return [{ task: { ...task, spec }, pod: { shape, name: '' } }, ...others];
}

/** Anonymous volumes stay as they are: only the engine knows their names. */
function withSharedMounts(container: ContainerSpec, main: ContainerSpec): ContainerSpec {
  const mounts = container.mounts.map((own) => {
    const shared = sharedMount(own, main);
    return shared?.source ? { ...shared, readOnly: shared.readOnly || own.readOnly } : own;
  });
  return { ...container, mounts };
}

/** The containers of a pod that exist, by name. */
export type MemberStates = ReadonlyMap<string, RuntimeTaskState>;

/** Whether a task that runs is whole and can be judged by its health. */
export function isSettled({ needs, waitsFor }: Observation): boolean {
  return needs === undefined && waitsFor === undefined;
}

function hasSucceeded(state: RuntimeTaskState | undefined): boolean {
  return state?.phase === 'exited' && state.container.exitCode === 0 && state.error === '';
}

/** The containers to start now, in order: the next init container, or the main one and the sidecars. */
export function dueToStart(shape: PodShape, states: MemberStates): string[] {
  const phase = states.get('')?.phase;
  if (phase === undefined || phase === 'exited') return [];
  const init = phase === 'created' ? shape.init.find((name) => !hasSucceeded(states.get(name))) : undefined;
  const next = init === undefined ? ['', ...shape.sidecars] : [init];
  return next.filter((name) => states.get(name)?.phase === 'created');
}

/** The state of the task; null where nothing is left of it. */
export function podState(shape: PodShape, states: MemberStates): RuntimeTaskState | null {
  if (states.size === 0) return null;
  const main = states.get('') ?? {
    taskId: shape.taskId,
    phase: 'exited',
    container: { containerId: '', pid: 0, exitCode: 137 },
    ports: [],
    error: 'its main container was removed by somebody else',
  };
  if (main.phase === 'running') return withSidecars(shape, states, main);
  const [running] = [...states].find(([, { phase }]) => phase === 'running') ?? [];
  if (main.phase === 'exited')
    return running === undefined ? ended(shape, states, main) : { ...main, phase: 'running', needs: 'stop' };
  if (running !== undefined) return { ...main, phase: 'running', waitsFor: memberTitle(shape, running) };
  for (const name of shape.init) {
    const state = states.get(name);
    if (state?.phase === 'exited' && !hasSucceeded(state)) return failedBy(shape, name, state);
  }
  return memberNames(shape).every((name) => states.has(name)) ? main : { ...main, needs: 'create' };
}

/** A main container that ends well after a sidecar failed was stopped for that, perhaps by the worker before this one. */
function ended(shape: PodShape, states: MemberStates, main: RuntimeTaskState): RuntimeTaskState {
  for (const name of hasSucceeded(main) ? shape.sidecars : []) {
    const state = states.get(name);
    if (state?.finishedAtMs === undefined || hasSucceeded(state)) continue;
    if (state.finishedAtMs < (main.finishedAtMs ?? 0)) return failedBy(shape, name, state);
  }
  return main;
}

function failedBy(shape: PodShape, name: string, state: RuntimeTaskState): RuntimeTaskState {
  return { ...state, taskId: shape.taskId, error: `${memberTitle(shape, name)} failed${causeOf(state)}` };
}

/** Init containers do not count any more: ended containers may have been pruned. */
function withSidecars(shape: PodShape, states: MemberStates, main: RuntimeTaskState): RuntimeTaskState {
  for (const name of shape.sidecars) {
    const fault = faultOf(states.get(name));
    if (fault !== null) return { ...main, health: 'unhealthy', reason: `sidecar ${name} ${fault}` };
  }
  if (dueToStart(shape, states).length > 0) return { ...main, needs: 'start' };
  const starting = shape.sidecars.find((name) => states.get(name)?.health === 'starting');
  return starting === undefined ? main : { ...main, waitsFor: `sidecar ${starting}` };
}

function faultOf(sidecar: RuntimeTaskState | undefined): string | null {
  if (sidecar === undefined) return 'was removed by somebody else';
  if (sidecar.phase === 'exited')
    return `ended with exit code ${sidecar.container.exitCode}${causeOf(sidecar)}`;
  return sidecar.health === 'unhealthy' ? 'is unhealthy' : null;
}

function causeOf({ error }: RuntimeTaskState): string {
  return error === '' ? '' : `: ${error}`;
}
