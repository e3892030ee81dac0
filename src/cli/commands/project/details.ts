/** `compose port`, `top`, `images` and `stats`: what a project's containers have and use. */
import { failedPrecondition } from '../../../base/errors.ts';
import { hexOf } from '../../../model/images/reference.ts';
import { hostAndPort } from '../../../model/network/port-addresses.ts';
import type { Task } from '../../../model/objects.ts';
import { formatBytes } from '../../../model/quantities.ts';
import { currentTasks } from '../../../model/stack/compose-names.ts';
import type { TaskImage } from '../../../model/task-io.ts';
import { humanDuration, naturalCompare, shortId } from '../../../presentation/format.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import { columnsOf, formatTable, type ListOptions, printLine } from '../../output/format.ts';
import { showStats, statsRows, withStatsFlags } from '../stats.ts';
import { containerName, forContainers, imageOf, runningContainers } from './replicas.ts';
import { type DeployedProject, INDEX_FLAG, keyOf, runningTasks, SERVICES_ARGUMENT } from './deployed.ts';
import { findDeclared } from './declared.ts';

export function registerDetails(compose: SwarmdCommand, run: Run): void {
  for (const register of [registerPort, registerTop, registerImages, registerStats]) register(compose, run);
}

function registerPort(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('port', "print the address at which a service's port is published")
    .argument('<service>', 'name in the compose file')
    .argument('<port>', 'the port in the container')
    .value('--protocol <protocol>', 'tcp or udp', 'tcp')
    .value(...INDEX_FLAG);
  runWithApi(command, run, async (api, cli, [key = '', target = '']) => {
    if (!/^\d{1,5}$/.test(target)) throw new UsageError(`invalid port "${target}"`, fullName(command), 1);
    const wanted = `${Number(target)}/${command.opts<{ protocol: string }>().protocol.toLowerCase()}`;
    const textOf = (port: { targetPort: number; protocol: string }): string =>
      `${port.targetPort}/${port.protocol}`;
    const [task] = await runningTasks(cli, api, command, key);
    const { ports } = (await api.call('service.inspect', { ref: task.serviceId })).endpoint;
    const port = ports.find((one) => textOf(one) === wanted);
    const number = port?.publishedPort || task.status.ports?.find((one) => textOf(one) === wanted)?.hostPort;
    if (port === undefined || number === undefined)
      throw failedPrecondition(
        `no port ${wanted} for service ${key}; it publishes ${ports.map(textOf).join(', ') || 'none'}`,
      );
    // A port in host mode answers only on the node of its task.
    const isElsewhere = port.publishMode === 'host' && (await api.call('info', {})).nodeId !== task.nodeId;
    const address = isElsewhere
      ? (await api.call('node.inspect', { ref: task.nodeId })).status.address
      : '0.0.0.0';
    printLine(cli, hostAndPort(port.hostIps?.[0] ?? address, number));
  });
}

function isContainer({ spec, status }: Task): boolean {
  return spec.runtime === 'docker' && status.container !== undefined;
}

function registerTop(compose: SwarmdCommand, run: Run): void {
  const command = compose.sub('top', 'list the processes of services').argument(...SERVICES_ARGUMENT);
  runWithApi(command, run, async (api, cli, keys) => {
    const project = await findDeclared(cli, api, command, keys);
    const { results, exitCode } = await forContainers(
      cli,
      project,
      runningContainers(project),
      ({ id: ref }) => api.call('task.processes', { ref }),
    );
    // The nodes' `ps` programs may have different columns.
    const headers = [...new Set(results.values().flatMap(({ titles }) => titles))];
    const cells = [...results].flatMap(([task, { titles, rows }]) =>
      rows.map((row) => [
        keyOf(project.stack, task.serviceAnnotations.name),
        String(task.slot || '-'),
        ...headers.map((header) => row[titles.indexOf(header)] ?? '-'),
      ]),
    );
    if (cells.length > 0) cli.terminal.stdout.write(formatTable(cli, ['SERVICE', '#', ...headers], cells));
    return exitCode;
  });
}

interface ImageRow {
  readonly ID: string;
  readonly ContainerName: string;
  readonly Repository: string;
  readonly Tag: string;
  readonly Platform: string;
  readonly Size: number;
  readonly Created?: string;
}

function imageRow(
  name: string,
  shown: string,
  { id, platform = '', sizeBytes = 0, createdAtMs }: TaskImage,
): ImageRow {
  const [, Repository = shown, Tag = 'latest'] = /^(.*):([^:/]+)$/.exec(shown) ?? [];
  const created = createdAtMs !== undefined && { Created: new Date(createdAtMs).toISOString() };
  return { ID: id, ContainerName: name, Repository, Tag, Platform: platform, Size: sizeBytes, ...created };
}

function registerImages(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('images', 'list the images of the containers of services')
    .argument(...SERVICES_ARGUMENT)
    .oneOf('--format <format>', 'format of the output (default: table)', ['table', 'json'])
    .flag('-q, --quiet', 'ids only');
  runWithApi(command, run, async (api, cli, keys) => {
    const { quiet, format } = command.opts<ListOptions>();
    const project = await findDeclared(cli, api, command, keys);
    const tasks = currentTasks(project.tasks).filter(isContainer);
    const { results, exitCode } = await forContainers(cli, project, tasks, async (task) =>
      imageRow(containerName(project, task), imageOf(task), await api.call('task.image', { ref: task.id })),
    );
    const rows = [...results.values()].sort((a, b) => naturalCompare(a.ContainerName, b.ContainerName));
    const cells = rows.map(({ ContainerName, Repository, Tag, Platform, ID, Size, Created }) => {
      const age =
        Created === undefined ? 'N/A' : `${humanDuration(cli.clock.nowMs() - Date.parse(Created))} ago`;
      return [ContainerName, Repository, Tag, Platform, shortId(hexOf(ID)), formatBytes(Size), age];
    });
    const headers = ['CONTAINER', 'REPOSITORY', 'TAG', 'PLATFORM', 'IMAGE ID', 'SIZE', 'CREATED'];
    if (quiet === true) for (const id of new Set(rows.map(({ ID }) => ID))) printLine(cli, hexOf(id));
    else if (format === 'json') printLine(cli, JSON.stringify(rows));
    else
      cli.terminal.stdout.write(
        formatTable(cli, headers, cells, { format, optional: ['CREATED', 'PLATFORM'] }),
      );
    return exitCode;
  });
}

const STATS_COLUMNS = columnsOf(
  ['CONTAINER ID', 'ID'],
  'Name',
  ['CPU %', 'CPUPerc'],
  ['MEM USAGE / LIMIT', 'MemUsage'],
  ['MEM %', 'MemPerc'],
  ['NET I/O', 'NetIO'],
  ['BLOCK I/O', 'BlockIO'],
  'PIDs',
  'Node',
);

const UNUSED = { CPUPerc: '0.00%', MemUsage: '0B / 0B', NetIO: '0B / 0B', BlockIO: '0B / 0B', PIDs: '0' };

function registerStats(compose: SwarmdCommand, run: Run): void {
  const command = withStatsFlags(compose.sub('stats', 'show live resource usage of services'))
    .argument(...SERVICES_ARGUMENT)
    .flag('-a, --all', 'also containers that do not run');
  runWithApi(command, run, async (api, cli, keys) => {
    const flags = command.opts<{ all?: boolean; stream: boolean; trunc: boolean }>();
    const nodes = await api.call('node.list', {});
    let project: DeployedProject;
    return await showStats(cli, flags, {
      columns: STATS_COLUMNS,
      alwaysStreams: true,
      sample: async () => {
        project = await findDeclared(cli, api, command, keys);
        const samples = await Promise.all(
          project.services.map(({ id }) => api.call('task.stats', { service: id })),
        );
        const missing = new Map(samples.flatMap((one) => one.missing).map((one) => [one.nodeId, one]));
        return { tasks: samples.flatMap(({ tasks }) => tasks), missing: [...missing.values()] };
      },
      rowsOf: (before, now) => {
        const rows = statsRows(before, now);
        return (flags.all === true ? currentTasks(project.tasks) : runningContainers(project)).map((task) => {
          const index = now.tasks.findIndex(({ taskId }) => taskId === task.id);
          const { memoryBytes = 0, memoryLimitBytes = 0 } = now.tasks[index] ?? {};
          const { description } = nodes.find(({ id }) => id === task.nodeId) ?? {};
          const limitBytes = memoryLimitBytes || description?.resources.memoryBytes || Infinity;
          const ID = shortId(task.status.container?.containerId ?? '', !flags.trunc);
          const MemPerc = `${((100 * memoryBytes) / limitBytes).toFixed(2)}%`;
          const names = {
            ID,
            Container: ID,
            Name: containerName(project, task),
            Node: description?.hostname ?? '',
          };
          return { ...(rows[index] ?? UNUSED), ...names, MemPerc };
        });
      },
    });
  });
}
