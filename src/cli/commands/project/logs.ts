/** `compose logs`. */
import { hasCode } from '../../../base/errors.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { parseTime } from '../../flags/time.ts';
import { batchPrinter, type LogFlags, logSelectionOf } from '../service/logs.ts';
import {
  type DeployedProject,
  findDeployed,
  INDEX_FLAG,
  indexOf,
  keyOf,
  SERVICES_ARGUMENT,
} from './deployed.ts';
import { nameOf } from '../../../projects/find.ts';
import type { Task } from '../../../model/objects.ts';
import { hasEnded } from '../../../model/task-state.ts';
import { containerTask } from './containers.ts';
import { sleep } from '../../../base/clock.ts';
import type { ServiceView, TaskOrigin } from '../../../model/api.ts';
import { currentTasks, hasComposeNames, logName } from '../../../model/stack/compose-names.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';

/** How often `--follow` looks for services that were deployed since. */
const SERVICES_POLL_MS = 1_000;

export function registerProjectLogs(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('logs', 'show the output of services')
    .argument(...SERVICES_ARGUMENT)
    .flag('-f, --follow', 'keep showing new lines')
    .value('-n, --tail <lines>', 'last lines of each task only', 'all')
    .flag('-t, --timestamps', 'with the time of each line')
    .value('--since <time>', 'lines after a time (2026-01-31T12:00:00Z) or duration (10m)')
    .value(...INDEX_FLAG);
  withComposeLogFlags(command);
  runWithApi(command, run, (api, cli, keys) => printProjectLogs(cli, api, command, keys));
}

export function withComposeLogFlags(command: SwarmdCommand): void {
  command
    .value('--until <time>', 'lines before a time or duration')
    .flag('--no-log-prefix', 'the lines only')
    .flag('--no-color', 'has no effect: prefixes have no color');
}

/** Throws UsageError. */
export function untilOf(cli: CliEnv, command: SwarmdCommand): number {
  const { until } = command.opts<{ until?: string }>();
  return until === undefined ? Infinity : parseTime(command, '--until', until, cli.clock.nowMs());
}

/** The task whose lines have this prefix, unless a service has that name. */
function prefixedTask({ stack, all, tasks }: DeployedProject, prefix: string): Task | undefined {
  if (all.some(({ spec }) => keyOf(stack, spec.name) === prefix)) return undefined;
  return currentTasks(tasks).find((task) => logName(task) === prefix);
}

/** The ids of the services and tasks to read, each with its service. Throws NOT_FOUND. */
function sourcesOf(project: DeployedProject, keys: readonly string[]): Map<string, ServiceView> {
  const { stack, services } = project;
  const names = services.map(({ spec }) => spec.name);
  const tasks = keys.map((key) => containerTask(project, key) ?? prefixedTask(project, key));
  const whole =
    keys.length === 0 ? names : keys.flatMap((key, at) => (tasks[at] ? [] : nameOf(stack, names, key)));
  const sources = new Map<string, ServiceView>();
  for (const service of services.filter(({ spec }) => spec.selector === undefined)) {
    if (whole.includes(service.spec.name)) sources.set(service.id, service);
    else for (const task of tasks) if (task?.serviceId === service.id) sources.set(task.id, service);
  }
  return sources;
}

export async function printProjectLogs(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  keys: readonly string[],
): Promise<number> {
  const selection = logSelectionOf(cli, command);
  const print = batchPrinter(cli, command.opts<LogFlags>(), untilOf(cli, command));
  const index = indexOf(command);
  const project = await findDeployed(cli, api, command, []);
  const { stack } = project;
  const sources = sourcesOf(project, keys);
  const labelOf = (
    { spec }: ServiceView,
    { slot, nodeId, hostname }: Pick<TaskOrigin, 'slot' | 'nodeId' | 'hostname'>,
  ): string =>
    hasComposeNames(spec) && (slot > 0 || isOneOff(spec))
      ? logName({ slot, nodeId, serviceAnnotations: spec })
      : `${keyOf(stack, spec.name)}-${slot || hostname}`;
  const width = Math.max(
    ...sources.values().map((service) => labelOf(service, { slot: 1, nodeId: '', hostname: '' }).length),
  );
  // A prune may have removed their containers, which Compose would not have kept at all.
  const current = new Set(currentTasks(project.tasks));
  const replaced = project.tasks.filter((task) => hasEnded(task) && !current.has(task));
  const ended = new AbortController();
  const signal = AbortSignal.any([cli.interrupt, ended.signal]);
  let exitCode = 0;
  const show = async (ref: string, service: ServiceView): Promise<void> => {
    for await (const batch of api.serviceLogs({ ...selection, ref }, { signal })) {
      if (batch.kind === 'notice') {
        if (replaced.some(({ id }) => id === batch.taskId)) continue;
        exitCode = 1;
        print(batch);
      } else if (index === null || batch.slot === index) {
        // Compose prints both streams on standard output, where `| grep` finds them.
        const records = batch.records.map((one) => ({ ...one, stream: 'stdout' as const }));
        const label = `${labelOf(service, batch).padEnd(width)} `;
        print({ ...batch, records }, () => label);
      }
    }
  };
  const errors: unknown[] = [];
  const failed = (error: unknown): void => {
    if (signal.aborted || hasCode(error, 'NOT_FOUND')) return;
    ended.abort();
    errors.push(error);
  };
  const readers = [...sources].map(([ref, service]) => show(ref, service).catch(failed));
  const followLater = async (): Promise<void> => {
    for (;;) {
      await sleep(cli.clock, SERVICES_POLL_MS, signal);
      // The streams outlast a change of leader, and report a lasting failure themselves.
      for (const service of await api.call('service.list', { stack }, { signal }).catch(() => [])) {
        const { id, spec } = service;
        if (sources.has(id) || spec.selector !== undefined || isOneOff(spec)) continue;
        sources.set(id, service);
        readers.push(show(id, service).catch(failed));
      }
    }
  };
  if (selection.follow && keys.length === 0) followLater().catch(failed);
  // The list may grow meanwhile.
  for (const reader of readers) await reader;
  ended.abort();
  if (errors.length > 0) throw errors[0];
  return exitCode;
}
