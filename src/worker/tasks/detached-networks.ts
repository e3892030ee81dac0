/**
 * Tasks that somebody took off a network of theirs, such as with `docker network disconnect`.
 *
 * The name of their service goes on leading to them, so they are put back, with their addresses. One that cannot return
 * counts as unhealthy: it is replaced, and the reason is told.
 */
import { toSwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { Task } from '../../model/objects.ts';
import type { AssignedNetwork } from '../../model/session/messages.ts';
import type { Observation } from '../core/local-task.ts';
import type { Runtime, RuntimeTaskState, TaskNetworkProvider } from '../types.ts';

export interface DetachedNetworksDependencies {
  readonly networks: TaskNetworkProvider;
  readonly log: Logger;
}

/** Puts a running `task` back where it should be. Gives what is to be thought of it now; never rejects. */
export async function reattachNetworks(
  { networks, log }: DetachedNetworksDependencies,
  runtime: Runtime,
  task: Task,
  seen: RuntimeTaskState,
  assigned: ReadonlyMap<string, AssignedNetwork>,
  signal: AbortSignal,
): Promise<Observation> {
  const { networks: on } = seen;
  if (runtime.join === undefined || on === undefined || task.networks.length === 0) return seen;
  try {
    const networking = await networks.prepare(task, assigned, signal);
    const lost = networking.attachments
      .map(({ engineNetwork }) => engineNetwork)
      .filter((name) => !on.includes(name));
    if (lost.length === 0) return seen;
    await runtime.join(task.id, networking, lost, signal);
    log.warn('a task was taken off its network, and is back', { task: task.id, networks: lost.join(', ') });
    return seen;
  } catch (error) {
    const { code, message, details } = toSwarmdError(error, 'RUNTIME');
    log.warn('a task was taken off its network, and could not return', { task: task.id, error: message });
    // What may go over says nothing about the task.
    const isOver = details['waits'] === true || code === 'UNAVAILABLE' || code === 'CANCELLED';
    return isOver ? seen : { ...seen, health: 'unhealthy', reason: `taken off its network: ${message}` };
  }
}
