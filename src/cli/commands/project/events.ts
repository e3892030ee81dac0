/** `compose events`: the cluster's events of tasks, in the words and forms of Docker's events of containers. */
import { escapeValue } from '../../../base/control-characters.ts';
import type { HistoryEvent } from '../../../model/history/event.ts';
import type { Task } from '../../../model/objects.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { hasRun } from '../../../model/task-state.ts';
import { localTime } from '../../../presentation/format.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import { followEvents } from '../history/events.ts';
import { rangeOf, withRangeFlags } from '../history/range.ts';
import { containerName, imageOf, pollTasks } from './replicas.ts';
import { type DeployedProject, keyOf, SERVICES_ARGUMENT } from './deployed.ts';
import { findDeclared } from './declared.ts';

const ACTIONS: Readonly<Record<string, readonly string[]>> = {
  running: ['start'],
  restarted: ['start'],
  completed: ['die'],
  failed: ['die'],
  stopped: ['stop', 'die'],
  paused: ['pause'],
  unpaused: ['unpause'],
  healthy: ['health_status: healthy'],
  unhealthy: ['health_status: unhealthy'],
};

export function registerProjectEvents(compose: SwarmdCommand, run: Run): void {
  const command = withRangeFlags(compose.sub('events', 'follow the starts, exits and health of containers'))
    .argument(...SERVICES_ARGUMENT)
    .flag('--json', 'one object per line');
  runWithApi(command, run, async (api, cli, keys) => {
    const range = rangeOf(command, cli);
    const project = await findDeclared(cli, api, command, keys);
    const { stack } = project;
    const query = { ...range, kinds: ['task'], actions: Object.keys(ACTIONS), stacks: [stack] };
    const isJson = command.opts<{ json?: boolean }>().json === true;
    let { tasks } = project;
    await followEvents(cli, api, query, async (events) => {
      // A task's record may go with its last event.
      const earlier = tasks;
      tasks = await pollTasks(cli, api, stack);
      const byId = new Map<string, Task>([...earlier, ...tasks].map((task) => [task.id, task]));
      return events
        .filter(({ serviceName = '' }) => keys.length === 0 || keys.includes(keyOf(stack, serviceName)))
        .flatMap((event) => linesOf(project, event, byId.get(event.objectId), isJson));
    });
  });
}

function linesOf(
  project: DeployedProject,
  event: HistoryEvent,
  task: Task | undefined,
  isJson: boolean,
): string[] {
  if (task !== undefined && (isOneOff(task.serviceAnnotations) || !hasRun(task))) return [];
  const { containerId: id = event.objectId, exitCode: lastCode } = task?.status.container ?? {};
  const { exitCode = event.action === 'completed' ? '0' : lastCode?.toString(), oom } = event.attributes;
  const service = keyOf(project.stack, event.serviceName ?? '');
  const isChecked = (task?.spec.container.healthCheck?.test[0] ?? 'NONE') !== 'NONE';
  // A task counts as running once its check has passed. Without a check, it is unhealthy only while it restarts.
  const own = [event.action, ...(event.action === 'running' ? ['healthy'] : [])]
    .filter((action) => isChecked || !action.endsWith('healthy'))
    .flatMap((action) => ACTIONS[action] ?? []);
  // A container that is stopped while it waits for a restart has died before.
  const hasDied = event.action === 'stopped' && task?.status.members?.[0]?.run?.exitCode !== undefined;
  return [...(oom === undefined ? [] : ['oom']), ...(hasDied ? ['stop'] : own)].map((action) => {
    const attributes = {
      ...(action === 'die' && exitCode !== undefined && { exitCode }),
      ...(task && { image: imageOf(task) }),
      name: task === undefined ? event.name : containerName(project, task),
      node: event.nodeName ?? '',
    };
    const time = new Date(event.atMs).toISOString();
    if (isJson) return `${JSON.stringify({ action, attributes, id, service, time, type: 'container' })}\n`;
    const pairs = Object.entries(attributes).map(([key, value]) => `${key}=${value}`);
    return `${escapeValue(`${localTime(event.atMs).replace('T', ' ')} container ${action} ${id} (${pairs.join(', ')})`)}\n`;
  });
}
