/** `compose logs`. */
import { hasCode } from '../../../base/errors.ts';
import { FanIn } from '../../../base/fan-in.ts';
import { thenFollowed } from '../../../base/then-followed.ts';
import type { Annotations } from '../../../model/spec.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { parseTime } from '../../flags/time.ts';
import {
  batchPrinter,
  GREP_FLAG,
  type Lines,
  type LogFlags,
  logSelectionOf,
  searchOf,
  SINCE_FLAG,
} from '../service/logs.ts';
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
import type { ServiceLogBatch, ServiceLogsParams, ServiceView, TaskOrigin } from '../../../model/api.ts';
import { currentTasks, hasComposeNames, logName } from '../../../model/stack/compose-names.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';

type Selection = Omit<ServiceLogsParams, 'ref'>;

/** How often `--follow` looks for services that were deployed since. */
const SERVICES_POLL_MS = 1_000;

export function registerProjectLogs(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('logs', 'show the output of services')
    .argument(...SERVICES_ARGUMENT)
    .flag('-f, --follow', 'keep showing new lines')
    .value('-n, --tail <lines>', 'last lines of each task only', 'all')
    .flag('-t, --timestamps', 'with the time of each line')
    .value(...SINCE_FLAG)
    .value(...GREP_FLAG)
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

function isDeployed(project: DeployedProject, key: string): boolean {
  const isService = project.all.some(({ spec }) => keyOf(project.stack, spec.name) === key);
  return isService || (containerTask(project, key) ?? prefixedTask(project, key)) !== undefined;
}

/** The prefix for the lines of a service that no longer exists. */
function removedLabel(stack: string, { serviceName, slot, hostname, oneOffOf }: Lines): string {
  return keyOf(stack, serviceName) + (oneOffOf ? '' : `-${slot || hostname}`);
}

/** What a search reads. A key that names nothing deployed may name a removed service. */
function searchedRefs(project: DeployedProject, keys: readonly string[]): [string, ...string[]] {
  const [first = '*', ...others] = keys.map((key) => {
    const service = project.all.find(({ spec }) => keyOf(project.stack, spec.name) === key);
    return (
      (service ?? containerTask(project, key) ?? prefixedTask(project, key))?.id ?? `${project.stack}_${key}`
    );
  });
  return [first, ...others];
}

export async function printProjectLogs(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  keys: readonly string[],
): Promise<number> {
  const selection = logSelectionOf(cli, command);
  const [flags, untilMs] = [command.opts<LogFlags>(), untilOf(cli, command)];
  const print = batchPrinter(cli, flags, untilMs);
  const index = indexOf(command);
  const project = await findDeployed(cli, api, command, []);
  const { stack } = project;
  const search = selection.tail === 0 ? null : await searchOf(cli, api, flags, untilMs);
  const removed = search === null ? [] : keys.filter((key) => !isDeployed(project, key));
  const deployed = keys.filter((key) => !removed.includes(key));
  const sources =
    removed.length > 0 && deployed.length === 0
      ? new Map<string, ServiceView>()
      : sourcesOf(project, deployed);
  const labelOf = (
    { spec }: { readonly spec: Annotations },
    { slot, nodeId, hostname }: Pick<TaskOrigin, 'slot' | 'nodeId' | 'hostname'>,
  ): string =>
    hasComposeNames(spec) && (slot > 0 || isOneOff(spec))
      ? logName({ slot, nodeId, serviceAnnotations: spec })
      : `${keyOf(stack, spec.name)}-${slot || hostname}`;
  const width = Math.max(
    0,
    ...sources.values().map((service) => labelOf(service, { slot: 1, nodeId: '', hostname: '' }).length),
  );
  // A prune may have removed their containers, which Compose would not have kept at all.
  const current = new Set(currentTasks(project.tasks));
  const replaced = project.tasks.filter((task) => hasEnded(task) && !current.has(task));
  const signal = cli.interrupt;
  let exitCode = 0;
  const services = new Map<string, ServiceView>(project.all.map((one) => [one.id, one]));
  const showBatch = (batch: ServiceLogBatch): void => {
    if (batch.kind === 'notice') {
      if (replaced.some(({ id }) => id === batch.taskId)) return;
      if (batch.gap === undefined) exitCode = 1;
      print(batch);
    } else if (index === null || batch.slot === index) {
      // Compose prints both streams on standard output, where `| grep` finds them.
      const records = batch.records.map((one) => ({ ...one, stream: 'stdout' as const }));
      const owner = services.get(batch.serviceId);
      const label = owner ? labelOf(owner, batch) : removedLabel(stack, batch);
      print({ ...batch, records }, () => `${label.padEnd(width)} `);
    }
  };
  const searched = async function* (): AsyncGenerator<ServiceLogBatch> {
    const [ref, ...moreRefs] = searchedRefs(project, keys);
    try {
      yield* api.serviceLogs({ ...selection, ...search, follow: false, stack, ref, moreRefs }, { signal });
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND')) throw error;
      // As without a search, a wrong name gets a suggestion, and a project that is not deployed has no lines.
      sourcesOf(project, keys);
    }
  };
  const deployedLater = async function* (ended: AbortSignal): AsyncGenerator<string> {
    while (selection.follow) {
      await sleep(cli.clock, SERVICES_POLL_MS, ended);
      // The streams outlast a change of leader, and report a lasting failure themselves.
      for (const service of await api.call('service.list', { stack }, { signal: ended }).catch(() => [])) {
        const { id, spec } = service;
        if (sources.has(id) || spec.selector !== undefined || isOneOff(spec)) continue;
        if (keys.length > 0 && !keys.some((key) => [spec.name, keyOf(stack, spec.name)].includes(key)))
          continue;
        sources.set(id, service);
        services.set(id, service);
        yield id;
      }
    }
  };
  const live = (rest: Selection): AsyncIterable<ServiceLogBatch> =>
    liveLogs(api, rest, { refs: [...sources.keys()], later: deployedLater }, signal);
  const batches = search === null ? live(selection) : thenFollowed(searched(), selection, live);
  try {
    for await (const batch of batches) showBatch(batch);
  } catch (error) {
    if (!signal.aborted) throw error;
  }
  return exitCode;
}

/** Merges the logs of `refs`, and of those that `later` names while any of them lasts. One that is gone ends quietly. */
async function* liveLogs(
  api: ApiConnection,
  selection: Selection,
  { refs, later }: { readonly refs: readonly string[]; later(ended: AbortSignal): AsyncIterable<string> },
  interrupt: AbortSignal,
): AsyncGenerator<ServiceLogBatch> {
  const ended = new AbortController();
  const signal = AbortSignal.any([interrupt, ended.signal]);
  const batches = new FanIn<ServiceLogBatch>();
  let open = 0;
  const read = async (ref: string): Promise<void> => {
    open++;
    try {
      for await (const batch of api.serviceLogs({ ...selection, ref }, { signal }))
        await batches.offer(batch);
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND')) batches.close(error);
    }
    if (--open === 0) batches.close();
  };
  const readLater = async (): Promise<void> => {
    for await (const ref of later(signal)) void read(ref);
  };
  if (refs.length === 0) return;
  for (const ref of refs) void read(ref);
  readLater().catch((error: unknown) => batches.close(error));
  try {
    for (let batch = await batches.take(); batch !== undefined; batch = await batches.take()) yield batch;
  } finally {
    ended.abort();
    batches.abandon();
  }
}
