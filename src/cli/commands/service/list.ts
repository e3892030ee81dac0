/** `service ls`, `service ps`, `service inspect` and `service rm`. */
import { SwarmdError } from '../../../base/errors.ts';
import type { ScaledView, ServiceView } from '../../../model/api.ts';
import type { ClusterNode, Task } from '../../../model/objects.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { autoUpdateFacts } from '../../../presentation/auto-update.ts';
import { autoscaleFacts, withAutoscaling } from '../../../presentation/autoscale.ts';
import { matchesFilter, matchesLabels, parseFilters } from '../../flags/filters.ts';
import { withConnectionFlags } from '../../connection/host.ts';
import { withAtFlag } from '../../connection/past.ts';
import { findEach, forEachRef, withNearestName } from '../../connection/lookup.ts';
import { isFitted, printError, printInspect, printLine, printList } from '../../output/format.ts';
import {
  autoscaleColumns,
  scheduleColumns,
  serviceColumns,
  serviceRouteColumns,
  serviceRow,
  taskColumns,
  taskName,
  taskRows,
} from '../../output/rows.ts';
import { naturalCompare } from '../../../presentation/format.ts';
import { lastRunText, nextRunText } from '../../../presentation/schedule.ts';
import { selectsTask } from '../../../model/network/selection.ts';
import { runForEach, runWithApi } from '../../connection/run.ts';
import { fullRef } from '../../connection/short-names.ts';

interface ListFlags {
  readonly filter: readonly string[];
  readonly format?: string;
  readonly quiet?: boolean;
}

/** The flags of every listing. */
export function withListFlags(command: SwarmdCommand): SwarmdCommand {
  command
    .list('-f, --filter <key=value>', 'show only what matches')
    .value('--format <format>', 'table, json, or a template such as "{{.Name}}"')
    .flag('-q, --quiet', 'ids only');
  return withConnectionFlags(command);
}

/** The flags of the task listings. */
export function withTaskFlags(command: SwarmdCommand): SwarmdCommand {
  return withListFlags(command)
    .flag('--no-resolve', 'ids instead of names')
    .flag('--no-trunc', 'full ids and errors');
}

export function registerServiceList(parent: SwarmdCommand, run: Run): void {
  const list = parent.sub('ls', 'list services').alias('list');
  runWithApi(withListFlags(withAtFlag(list)), run, async (api, cli) => {
    const services = await api.call('service.list', { stack: null });
    printServices(cli, await withAutoscaling(api, services, cli.interrupt), list.opts<ListFlags>(), []);
  });
}

/** Prints services as `service ls` and `stack services` do. */
export function printServices(
  cli: CliEnv,
  services: readonly ServiceView[],
  options: ListFlags,
  moreFilters: readonly string[],
): void {
  const filters = parseFilters(options.filter, ['id', 'label', 'mode', 'name', ...moreFilters]);
  const rows = services
    .filter(
      ({ id, spec }) =>
        matchesFilter(filters, 'id', (value) => id.startsWith(value)) &&
        matchesFilter(filters, 'name', (value) => spec.name.startsWith(value)) &&
        matchesFilter(filters, 'service', (value) => spec.name === value || id.startsWith(value)) &&
        matchesFilter(filters, 'mode', (value) => (spec.selector ? 'selector' : spec.mode.kind) === value) &&
        matchesLabels(filters, 'label', spec.labels),
    )
    .sort((a, b) => naturalCompare(a.spec.name, b.spec.name))
    .map((service) => serviceRow(service, cli.clock.nowMs()));
  // Omit columns that are empty for every service.
  const extras = [autoscaleColumns, scheduleColumns, serviceRouteColumns].filter((columns) =>
    rows.some((row) => columns.some(([, field]) => row[field] !== '')),
  );
  // Scripts get the JSON of 0.1.0 until a route exists.
  const omitsRoutes = options.format === 'json' && !extras.includes(serviceRouteColumns);
  const shown = omitsRoutes ? rows.map(({ Routes: _empty, ...row }) => row) : rows;
  printList(cli, shown, [...serviceColumns, ...extras.flat()], {
    ...options,
    optional: ['IMAGE', 'MODE', 'ID'],
  });
}

interface TaskFlags extends ListFlags {
  readonly trunc?: boolean;
  readonly resolve?: boolean;
}

/** Prints tasks as `service ps`, `stack ps` and `node ps` do. */
export function printTasks(
  cli: CliEnv,
  tasks: readonly Task[],
  nodes: readonly ClusterNode[],
  options: TaskFlags,
): void {
  const filters = parseFilters(options.filter, ['id', 'name', 'node', 'desired-state', 'label']);
  const matching = tasks.filter((task) => {
    const hostname = nodes.find((node) => node.id === task.nodeId)?.description.hostname ?? '';
    return (
      matchesFilter(filters, 'id', (value) => task.id.startsWith(value)) &&
      matchesFilter(filters, 'name', (value) => taskName(task).startsWith(value)) &&
      matchesFilter(filters, 'node', (value) => task.nodeId.startsWith(value) || hostname === value) &&
      matchesFilter(filters, 'desired-state', (value) => task.desiredState === value.toLowerCase()) &&
      matchesLabels(filters, 'label', task.serviceAnnotations.labels)
    );
  });
  const rows = taskRows(matching, nodes, {
    full: options.trunc === false,
    raw: options.resolve === false,
    isFitted: isFitted(cli, options),
    nowMs: cli.clock.nowMs(),
  });
  printList(cli, rows, taskColumns, { ...options, optional: ['IMAGE', 'ID', 'PORTS'] });
}

export function registerServicePs(parent: SwarmdCommand, run: Run): void {
  const command = parent.sub('ps', 'list the tasks of services').argument('<service...>', 'names or ids');
  runWithApi(withTaskFlags(withAtFlag(command)), run, async (api, cli, refs) => {
    const nodes = await api.call('node.list', {});
    const tasks: Task[] = [];
    const notes: string[] = [];
    const exitCode = await forEachRef(cli, refs, async (ref) => {
      const service = await viewService(cli, api, ref);
      notes.push(...notesOf(service, cli.clock.nowMs()));
      for (const owner of service.selection?.services ?? [service.id]) {
        const own = await api.call('task.list', { service: owner, node: null, stack: null });
        tasks.push(...own.filter((task) => owner === service.id || selectsTask(service.spec, task)));
      }
    });
    const options = command.opts<TaskFlags>();
    if (exitCode === 0 || tasks.length > 0) printTasks(cli, tasks, nodes, options);
    // Omit the notes from output meant for scripts.
    if (options.quiet !== true && options.format === undefined)
      for (const note of notes) printError(cli, note);
    return exitCode;
  });
}

/** Notes on a service's autoscaling, automatic updates, and its last and next scheduled run. */
function notesOf(service: ScaledView, nowMs: number): string[] {
  const { name } = service.spec;
  const notes = [...autoscaleFacts(service, nowMs), ...autoUpdateFacts(service, nowMs)].map(
    ([label, text]) => `${name}: ${label.toLowerCase()} ${text}`,
  );
  const [last, next] = [lastRunText(service, nowMs), nextRunText(service, nowMs)];
  if (last === '' && next === '') return notes;
  return [...notes, `${name}: last run ${last || 'none yet'}, next run ${next || 'none'}`];
}

/** Fetches a service. A NOT_FOUND error suggests the nearest name. */
export async function inspectService(api: ApiConnection, ref: string): Promise<ServiceView> {
  try {
    return await api.call('service.inspect', { ref });
  } catch (error) {
    throw await withNearestService(api, error, ref);
  }
}

/** Like {@link inspectService}, for a name that the user has typed. It may be short. */
export async function findService(cli: CliEnv, api: ApiConnection, ref: string): Promise<ServiceView> {
  return await inspectService(api, await fullRef(cli, api, ref));
}

/** Like {@link findService}, with the leader's autoscaling measurement. */
export async function viewService(cli: CliEnv, api: ApiConnection, ref: string): Promise<ScaledView> {
  const service = await findService(cli, api, ref);
  const [view = service] = await withAutoscaling(api, [service], cli.interrupt);
  return view;
}

/** Adds the nearest service name to a NOT_FOUND error; returns other errors unchanged. */
export async function withNearestService(api: ApiConnection, error: unknown, ref: string): Promise<unknown> {
  if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND') return error;
  const services = await api.call('service.list', { stack: null });
  return withNearestName(
    error,
    ref,
    services.map((service) => service.spec.name),
  );
}

export function registerServiceInspect(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('inspect', 'show details of services')
    .argument('<service...>', 'names or ids')
    .value('-f, --format <format>', 'json or a template such as "{{.Spec.Name}}"')
    .flag('--pretty', 'print in a human-readable format');
  runWithApi(withAtFlag(command), run, async (api, cli, refs) => {
    const { format, pretty } = command.opts<{ format?: string; pretty?: boolean }>();
    const { found, exitCode } = await findEach(cli, refs, (ref) => viewService(cli, api, ref));
    if (pretty === true) {
      const { prettyService } = await import('../../../presentation/pretty.ts');
      const networks = await api.call('network.list', { stack: null });
      for (const service of found)
        cli.terminal.stdout.write(prettyService(service, networks, cli.clock.nowMs()));
    } else printInspect(cli, found, format);
    return exitCode;
  });
}

export function registerServiceRemove(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('rm', 'remove services')
    .alias('remove')
    .argument('<service...>', 'names or ids');
  runForEach(command, run, async (api, cli, ref) => {
    const service = await findService(cli, api, ref);
    await api.call('service.remove', { ref: service.id });
    printLine(cli, ref);
  });
}
