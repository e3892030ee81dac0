/**
 * Tasks that use the namespaces or volumes of other tasks on this node (ADR 48).
 *
 * - A sharer is created once its providers' containers have started. Their health does not matter: a provider's health
 *   check or published port may need the sharer.
 * - A provider's container is removed after those that use its volumes, so that its anonymous volumes go with it.
 */
import { SwarmdError } from '../../base/errors.ts';
import type { TaskId } from '../../model/ids.ts';
import type { Task } from '../../model/objects.ts';
import { needsRunning, volumeProviders } from '../../model/placement/sharing.ts';
import type { Mount } from '../../model/spec.ts';
import { containerIdOf, type TaskWithContainer } from '../../model/slots/kept-container.ts';
import { isLive, isTerminalState } from '../../model/task-state.ts';
import type { RuntimeTaskState, TaskNetworking, TaskSetup } from '../types.ts';
import { isDown, type LocalTask } from './local-task.ts';

type LocalTasks = ReadonlyMap<TaskId, LocalTask>;

/** The name of a service whose container the task has to wait for; undefined if there is none. */
export function awaitedProvider(task: Task | null, tasks: LocalTasks): string | undefined {
  return task?.providers?.find(({ service, taskId }) => {
    const provider = tasks.get(taskId);
    if (provider === undefined || provider.observed === 'unknown') return true;
    if (isDown(provider)) return needsRunning(task.spec, service);
    const { observed, status } = provider;
    if (observed?.phase === 'running' && observed.main === undefined) return false;
    // It never had a container. The managers replace the sharer once the provider has a successor.
    if (observed === null && status.state === 'rejected') return true;
    return needsRunning(task.spec, service) || !isTerminalState(status.state);
  })?.service;
}

/** The ids of the tasks whose namespaces the task has joined. Each of their runs has new ones. */
function namespaceProviders({ providers = [], spec }: Task): TaskId[] {
  return providers.flatMap(({ service, taskId }) => (needsRunning(spec, service) ? taskId : []));
}

export function hasProviderDown(task: Task, tasks: LocalTasks): boolean {
  return namespaceProviders(task).some((id) => isDown(tasks.get(id)));
}

/** The tasks that are meant to run in the namespaces of task `id`. */
export function namespaceSharers(id: TaskId, tasks: LocalTasks): LocalTask[] {
  return [...tasks.values()].filter(
    ({ task, status, assigned }) =>
      task?.providers !== undefined &&
      assigned &&
      isLive({ ...task, status }) &&
      namespaceProviders(task).includes(id),
  );
}

/** Whether an earlier task still uses the container that this task takes over. */
export function awaitsContainer(task: TaskWithContainer | null, tasks: LocalTasks): boolean {
  if (task?.inherits === undefined) return false;
  const { containerId } = task.inherits;
  const isInUse = ({ status, busy }: LocalTask): boolean => !isTerminalState(status.state) || busy !== null;
  return tasks
    .values()
    .some((one) => one.id !== task.id && containerIdOf(one) === containerId && isInUse(one));
}

/** Whether another task on this node mounts, or mounted, the volumes of task `id`. */
export function lendsVolumes(id: TaskId, tasks: LocalTasks): boolean {
  for (const { task } of tasks.values()) {
    const name = task?.providers?.find(({ taskId }) => taskId === id)?.service;
    if (name === undefined) continue;
    if (task && volumeProviders(task.spec).includes(name)) return true;
  }
  return false;
}

/** The tasks that may be able to advance because of a change to others, from `before` to `after`. */
export function waitingForOthers(before: LocalTasks, after: LocalTasks): TaskId[] {
  const ids: TaskId[] = [];
  for (const { id, task } of before.values()) {
    if (task !== null && 'inherits' in task && after.get(id)?.status.state === 'preparing') ids.push(id);
    if (task?.providers === undefined) continue;
    const now = after.get(id);
    const providers = task.providers.map(({ taskId }) => taskId);
    const isRestarting = [id, ...providers].some((one) => isDown(before.get(one)) || isDown(after.get(one)));
    if (isRestarting || now?.status.state === 'preparing') ids.push(id);
    if (isRestarting || now === undefined) ids.push(...providers);
  }
  return ids;
}

/** The networking of a container that joins the network namespace of another. */
export function namespaceOf(state: Pick<RuntimeTaskState, 'container' | 'pause'>): TaskNetworking {
  const container = state.pause ?? state.container;
  const attachment = { engineNetwork: `container:${container.containerId}`, address: '', aliases: [] };
  return { attachments: [attachment], dnsServers: [], publishOnNode: false };
}

/** What a task takes from its providers. The mounts and `namespaces` are for its main container only. */
export interface Borrowed extends Pick<TaskSetup, 'namespaces'> {
  readonly networking?: TaskNetworking;
  readonly mounts: readonly Mount[];
}

/** Resolves a task's shares, given the states of its providers by service name. */
export function borrowed({ spec }: Task, states: ReadonlyMap<string, RuntimeTaskState | null>): Borrowed {
  let result: Omit<Borrowed, 'mounts'> = {};
  const mounts = new Map<string, Mount>();
  for (const { kind, service, readOnly = false } of spec.shares ?? []) {
    const state = states.get(service) ?? null;
    if (state === null || state.main === 'missing') {
      throw new SwarmdError(
        'FAILED_PRECONDITION',
        `the container of ${service} was removed by another program; run it again: swarmd service update --force ${service}`,
      );
    }
    if (kind === 'network') result = { ...result, networking: namespaceOf(state) };
    else if (kind === 'volumes') {
      for (const mount of state.mounts ?? [])
        mounts.set(mount.target, { ...mount, readOnly: readOnly || mount.readOnly });
    } else {
      const isHeld = kind === 'ipc' || state.pod?.shape.sharesProcesses === true;
      const { containerId } = (isHeld ? state.pause : undefined) ?? state.container;
      result = { ...result, namespaces: { ...result.namespaces, [kind]: containerId } };
    }
  }
  return { ...result, mounts: [...mounts.values()] };
}

/** Adds mounts to a task. As in the engine, its own mounts win. */
export function withMounts(task: Task, mounts: readonly Mount[]): Task {
  if (mounts.length === 0) return task;
  const { container } = task.spec;
  const own = new Set(container.mounts.map(({ target }) => target.replace(/\/$/, '')));
  const all = [...mounts.filter(({ target }) => !own.has(target)), ...container.mounts];
  return { ...task, spec: { ...task.spec, container: { ...container, mounts: all } } };
}
