/** Names the check that keeps a started task from being ready. */
import type { Task } from '../model/objects.ts';
import { wholeMember } from '../model/status/restarts.ts';
import { hasError } from '../model/status/task-codes.ts';
import { isLive } from '../model/task-state.ts';

/** Only the program, because arguments and assignments often have a password, and progress ends up in logs. */
function programText([first = '']: readonly string[]): string {
  const [, program] = /^\s*([\w./-]+)(?:\s|$)/.exec(first) ?? [];
  return program === undefined ? '' : `: ${program}`;
}

/** '' unless the task's program runs, and only its start hook, health check or probes have yet to pass. */
export function awaitedCheck(task: Task): string {
  const { state, healthy, error, members = [] } = task.status;
  if (isLive(task) && hasError(task.status, 'StartHookRuns')) return error;
  if (!isLive(task) || healthy !== false || error !== '') return '';
  const main = members.find(({ name }) => name === '');
  if (main === undefined ? state !== 'starting' : main.state !== 'running' || main.isReady) return '';
  const { healthCheck, hooks, probes } = task.spec.container;
  const [, ...command] = healthCheck?.test ?? [];
  const awaited = [
    hooks?.postStart !== undefined &&
      hooks.postStart.kind !== 'commands' &&
      main?.reached === undefined &&
      'its post_start hook',
    probes !== undefined && 'its probes',
    command.length > 0 && `its health check${programText(command)}`,
  ].filter((text) => text !== false);
  // After a restart in place, a container without any check is also not ready at once.
  if (awaited.length === 0 && state === 'running' && wholeMember(task.spec, task.status) !== undefined)
    return 'waiting for its restarted container to be ready';
  const other = (task.spec.sidecars ?? []).length > 0 ? "its containers' checks" : "its image's health check";
  return `waiting for ${awaited.join(' and ') || other}`;
}
