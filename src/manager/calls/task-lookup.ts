/** Resolves a reference to a running task, for exec, logs and stats. */
import { failedPrecondition, hasCode, SwarmdError } from '../../base/errors.ts';
import type { TaskOrigin } from '../../model/api.ts';
import type { Service, Task } from '../../model/objects.ts';
import { podContainers } from '../../model/pod.ts';
import type { StateView } from '../state/view.ts';
import { hostnameOf } from '../state/hostname.ts';
import { findService, findTask, taskOfContainerRef } from './lookup.ts';
import type { NodeId } from '../../model/ids.ts';
import type { RpcConnection } from '../../rpc/types.ts';

/** Limit on the task names listed in an error. */
const NAMES_SHOWN_MAX = 5;

/** Identifies the task that logs or stats come from. */
export function originOf(view: StateView, task: Task): TaskOrigin {
  const { id: taskId, serviceId, slot, nodeId, serviceAnnotations } = task;
  const hostname = hostnameOf(view, nodeId);
  return { taskId, serviceId, serviceName: serviceAnnotations.name, slot, nodeId, hostname };
}

/** The connection of the task's node to this leader. Throws if there is none. */
export function connectionTo(
  view: StateView,
  leader: { connectionOf(nodeId: NodeId): RpcConnection | null },
  { id, nodeId }: Task,
): { readonly nodeId: NodeId; readonly connection: RpcConnection } {
  if (nodeId === '') throw failedPrecondition(`task ${id} is not assigned to a node yet`);
  const connection = leader.connectionOf(nodeId);
  if (connection !== null) return { nodeId, connection };
  // A ready node is about to reconnect to this leader, so a retry may succeed.
  const code = view.get('node', nodeId)?.status.state === 'ready' ? 'UNAVAILABLE' : 'FAILED_PRECONDITION';
  throw new SwarmdError(code, `task ${id} is on node ${hostnameOf(view, nodeId)}, which is not connected`);
}

/** Finds a task by id, id prefix or name (`web.1`: the slot's running task), or the only running task of a service. */
export function findReachableTask(view: StateView, ref: string): Task {
  const ofContainer = taskOfContainerRef(view, ref);
  const service = ofContainer === undefined ? serviceNamed(view, ref) : null;
  if (service === null) {
    const task = findTask(view, ref);
    if (task.status.state === 'running' || task.id.startsWith(ref) || task.id === ofContainer?.id)
      return task;
    return runningTasks(view, task.serviceId).find(({ slot }) => slot === task.slot) ?? task;
  }
  const running = preferReachable(view, runningTasks(view, service.id));
  const [only, ...others] = running;
  if (only === undefined) {
    throw failedPrecondition(`service ${service.spec.name} has no running task`);
  }
  if (others.length === 0) return only;
  const names = running.slice(0, NAMES_SHOWN_MAX).map((task) => nameOf(task));
  const more = running.length > names.length ? ', ...' : '';
  throw new SwarmdError(
    'AMBIGUOUS',
    `service ${service.spec.name} has ${running.length} running tasks; name one: ${names.join(', ')}${more}`,
  );
}

/** Finds a service, or else a task. If there is neither, the error is about the service. */
export function findLogSource(view: StateView, ref: string): Service | Task {
  if (taskOfContainerRef(view, ref) !== undefined) return findTask(view, ref);
  try {
    return findService(view, ref);
  } catch (error) {
    if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND') throw error;
    try {
      return findTask(view, ref);
    } catch {
      throw error;
    }
  }
}

/** Whether the task has an init container or a sidecar of that name. */
export function hasContainer({ spec }: Task, container: string): boolean {
  return podContainers(spec).some(({ name }) => name === container);
}

/** Throws NOT_FOUND, listing the existing names, if there are tasks and none has this container. */
export function requireContainer(tasks: readonly Task[], ref: string, container: string): void {
  if (tasks.length === 0 || tasks.some((task) => hasContainer(task, container))) return;
  const names = new Set(tasks.flatMap(({ spec }) => podContainers(spec).map(({ name }) => name)));
  const known =
    names.size === 0 ? 'it has only its main one' : `besides its main one it has ${[...names].join(', ')}`;
  throw new SwarmdError('NOT_FOUND', `${ref} has no container ${container}; ${known}`);
}

/** The running tasks of a service, or of all services if `serviceId` is null. */
export function runningTasks(view: StateView, serviceId: string | null): Task[] {
  return [...view.all('task')].filter(
    (task) => task.status.state === 'running' && (serviceId === null || task.serviceId === serviceId),
  );
}

/** A dead node's tasks keep the state `running` beside their successors. They count only if no other runs. */
function preferReachable(view: StateView, tasks: readonly Task[]): readonly Task[] {
  const reachable = tasks.filter(({ nodeId }) => view.get('node', nodeId)?.status.state !== 'down');
  return reachable.length > 0 ? reachable : tasks;
}

function serviceNamed(view: StateView, ref: string): Service | null {
  try {
    return findService(view, ref);
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return null;
    throw error;
  }
}

function nameOf({ id, slot, serviceAnnotations }: Task): string {
  return slot > 0 ? `${serviceAnnotations.name}.${slot}` : id;
}
