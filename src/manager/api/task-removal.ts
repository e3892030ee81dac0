/** `task.remove`: records the request on the task. The orchestrators then stop it, and give its slot a successor. */
import { failedPrecondition } from '../../base/errors.ts';
import type { ApiParams } from '../../model/api.ts';
import { ownTask } from '../access/visibility.ts';
import { markRemoved } from '../calls/task-removal.ts';
import type { ApiContext } from '../calls/context.ts';
import { findTask } from '../calls/lookup.ts';
import type { Handlers } from './handler.ts';

async function removeTask(
  context: ApiContext,
  { ref }: ApiParams<'task.remove'>,
  signal: AbortSignal,
): Promise<null> {
  const task = findTask(context.view, ref);
  const service = context.view.get('service', task.serviceId);
  if (service?.launch !== undefined)
    throw failedPrecondition(
      `task ${task.id} belongs to a framework; remove the service ${service.spec.name} to stop it`,
    );
  await markRemoved(context, task, signal);
  return null;
}

export const taskRemovalHandlers = {
  'task.remove': { run: removeTask, visibility: { params: ownTask }, repeated: null },
} satisfies Handlers;
