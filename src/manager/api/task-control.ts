/** The methods that the leader passes on to the node of a task: signals, pauses, processes and the image. */
import { failedPrecondition, invalidArgument } from '../../base/errors.ts';
import { nodeSupports } from '../../base/feature-level.ts';
import type { ApiParams } from '../../model/api.ts';
import type { NamedTask } from '../../model/api/services.ts';
import type { Task } from '../../model/objects.ts';
import type { TaskImage, TaskProcesses } from '../../model/task-io.ts';
import { readControlRequest } from '../../model/validation/task-io-schema.ts';
import { ownTask } from '../access/visibility.ts';
import { admitEntry } from '../admission/confinement.ts';
import type { NodeApiContext } from '../calls/context.ts';
import { findTask } from '../calls/lookup.ts';
import { connectionTo } from '../calls/task-lookup.ts';
import type { Handlers } from './handler.ts';

const NODE_TIMEOUT_MS = 30_000;

async function callNode<T>(
  context: NodeApiContext,
  task: Task,
  method: string,
  params: unknown,
  signal: AbortSignal,
): Promise<T> {
  const node = context.view.get('node', task.nodeId);
  if (node !== undefined && !nodeSupports(node, 'inPlaceRestarts'))
    throw failedPrecondition(
      `task ${task.id} is on node ${node.description.hostname}, whose version cannot do this; upgrade the node`,
    );
  const { connection } = connectionTo(context.view, context, task);
  return (await connection.call(method, params, { signal, timeoutMs: NODE_TIMEOUT_MS })) as T;
}

/** The task, if the caller may also run a command in it. */
function enteredTask({ view, caller }: NodeApiContext, ref: string): Task {
  const task = findTask(view, ref);
  admitEntry(view, caller, task);
  return task;
}

async function controlTask(
  context: NodeApiContext,
  { ref, action }: ApiParams<'task.control'>,
  signal: AbortSignal,
): Promise<NamedTask> {
  const task = enteredTask(context, ref);
  const { id, serviceId, serviceAnnotations, slot, nodeId } = task;
  const request = readControlRequest({ taskId: id, action, ...(context.call && { once: context.call.key }) });
  if (!request.ok) throw invalidArgument(request.reason);
  await callNode(context, task, 'worker.control', request.value, signal);
  return { id, serviceId, serviceAnnotations, slot, nodeId };
}

export const taskControlHandlers = {
  'task.control': { run: controlTask, visibility: { params: ownTask }, repeated: null },
  'task.processes': {
    run: (context, { ref }, signal): Promise<TaskProcesses> => {
      const task = enteredTask(context, ref);
      return callNode(context, task, 'worker.processes', task.id, signal);
    },
    visibility: { params: ownTask },
  },
  'task.image': {
    run: (context, { ref }, signal): Promise<TaskImage> => {
      const task = findTask(context.view, ref);
      return callNode(context, task, 'worker.image', task.id, signal);
    },
    visibility: { params: ownTask },
  },
} satisfies Handlers;
