/** `compose ps`: a row for each replica and for a successor that runs beside it, with Compose's names for states. */
import type { ServiceView } from '../../../model/api.ts';
import { type ClusterNode, type Task, STACK_IMAGE_LABEL, STACK_LABEL } from '../../../model/objects.ts';
import { awaitsDependency, hasMessage, volumeRemedyOf } from '../../../model/status/task-codes.ts';
import { hasEnded, hasRun, isUp } from '../../../model/task-state.ts';
import { capitalized, humanDuration, shortId } from '../../../presentation/format.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import { matchesFilter, parseFilters } from '../../flags/filters.ts';
import {
  columnsOf,
  isFitted,
  type ListOptions,
  type NestedRow,
  printList,
  type Row,
} from '../../output/format.ts';
import { isStoppedService } from '../../../model/stack/stopped.ts';
import { isKept } from '../../../model/slots/kept-container.ts';
import { taskName } from '../../output/rows.ts';
import { findDeployed, hasStarted, keyOf, SERVICES_ARGUMENT, STOPPED_LABEL } from './deployed.ts';
import { composeName, currentTasks, hasComposeNames } from '../../../model/stack/compose-names.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { CLUSTER_IMAGE_PREFIX } from '../../../model/images/reference.ts';
import { isBetweenRuns, isStarting, lastExitOf, wholeMember } from '../../../model/status/restarts.ts';
import type { Annotations } from '../../../model/spec.ts';
import { serviceWorkOf, workOf } from '../../../model/summary/texts.ts';
import { findDeclared } from './declared.ts';
import { portFields } from './publishers.ts';
import { findCondition, waitingFor } from '../../../model/status/conditions.ts';

interface PsFlags extends ListOptions {
  readonly all?: boolean;
  readonly services?: boolean;
  readonly trunc: boolean;
  readonly status: readonly string[];
  readonly filter: readonly string[];
}

const COLUMNS = columnsOf('Name', 'Image', 'Service', 'Node', 'Status', 'Ports');

/** Without names, it also finds the services that the files lack. */
export const findListed: typeof findDeployed = (cli, api, command, keys) =>
  (keys.length === 0 ? findDeployed : findDeclared)(cli, api, command, keys);

export function registerProjectPs(
  compose: SwarmdCommand,
  run: Run,
  find: typeof findDeployed = findListed,
  { marksDownNodes = false }: { readonly marksDownNodes?: boolean } = {},
): SwarmdCommand {
  const command = compose
    .sub('ps', 'list the replicas of services')
    .argument(...SERVICES_ARGUMENT)
    .flag('-a, --all', 'also those that have exited')
    .list('--status <state>', 'only those that are created, running, paused, restarting or exited')
    .list('--filter <status=state>', 'the same as --status')
    .flag('--services', 'names of services only')
    .value('--format <format>', 'table, json, or a template such as "{{.Name}}"')
    .option('--orphans', 'also services that are no longer in the file (default)')
    .flag('--no-trunc', 'full ids')
    .flag('-q, --quiet', 'ids of containers only');
  runWithApi(command, run, async (api, cli, keys) => {
    const flags = command.opts<PsFlags>();
    const terms = [...flags.filter, ...flags.status.map((state) => `status=${state}`)];
    const filters = parseFilters(terms, ['status']);
    const { stack, services, tasks } = await find(cli, api, command, keys);
    const listing = {
      stack,
      tasks,
      nodes: await api.call('node.list', {}),
      nowMs: cli.clock.nowMs(),
      full: !flags.trunc,
      isQuiet: flags.quiet === true,
      isFitted: isFitted(cli, flags),
      marksDownNodes,
      findsContainers: await clusterSupports(api, 'keptContainers'),
    };
    const showsAll = flags.all === true || terms.length > 0;
    const rows = services
      .flatMap((service) =>
        replicaRows(service, listing).filter(
          ({ State }) =>
            showsAll || (State !== 'exited' && !(State === 'created' && isStoppedService(service.spec))),
        ),
      )
      .filter(({ State }) => matchesFilter(filters, 'status', (value) => value === State));
    if (flags.services === true) {
      const distinct = new Map(rows.map((row) => [row['Service'], row]));
      printList(cli, [...distinct.values()], COLUMNS, { quiet: true }, 'Service');
    } else
      printList(cli, flags.quiet === true ? rows.filter(({ ID }) => ID !== '') : rows, COLUMNS, {
        ...flags,
        optional: ['SERVICE', 'IMAGE'],
      });
  });
  return command;
}

interface Listing {
  readonly stack: string;
  /** The newest of a slot first. */
  readonly tasks: readonly Task[];
  readonly nodes: readonly ClusterNode[];
  readonly nowMs: number;
  readonly full: boolean;
  readonly isQuiet: boolean;
  readonly isFitted: boolean;
  /** Also in a pipe, where `compose ps` keeps to Compose's statuses. */
  readonly marksDownNodes: boolean;
  /** Whether all managers know a container by its id and by Compose's name. */
  readonly findsContainers: boolean;
}

function replicaRows(service: ServiceView, listing: Listing): NestedRow[] {
  const { stack, tasks, nodes, nowMs } = listing;
  const common = {
    Project: service.spec.labels[STACK_LABEL] ?? stack,
    Service: keyOf(stack, service.spec.name),
    Image: asWritten(serviceWorkOf(service.spec), service.spec),
    ...portFields(service),
  };
  const slots = Map.groupBy(
    tasks.filter(({ serviceId }) => serviceId === service.id),
    taskName,
  );
  if (slots.size === 0 && STOPPED_LABEL in service.spec.labels)
    return [
      {
        ID: '',
        Task: '',
        Name: service.spec.name,
        ...common,
        Node: '',
        State: 'exited',
        Health: '',
        ExitCode: '',
        Status: 'Stopped',
      },
    ];
  const rowOf = (task: Task, history: readonly Task[]): NestedRow => {
    const Node = nodes.find(({ id }) => id === task.nodeId)?.description.hostname ?? '';
    const state = stateOf(task, history.some(hasEnded), nowMs);
    return {
      ...namesOf(task, service, listing),
      ...common,
      ...(!runsSameWork(task, service) && { Image: asWritten(workOf(task.spec), task.serviceAnnotations) }),
      ...portFields(service, task),
      Node,
      ...state,
      ...obstacleOf(task, state, listing),
    };
  };
  return [...slots.values()].flatMap((history) => {
    const current = currentTasks(history);
    // A start-first update runs a second container. Scripts expect one id for each replica.
    const others = listing.isQuiet ? [] : history.filter((one) => hasStarted(one) && !current.includes(one));
    return [...current, ...others].map((task) => rowOf(task, history));
  });
}

/** An image that the cluster stores is shown by its name in the files. */
function asWritten(work: string, { labels }: Annotations): string {
  return work.startsWith(CLUSTER_IMAGE_PREFIX) ? (labels[STACK_IMAGE_LABEL] ?? work) : work;
}

/** False for a task that an update has not replaced yet, or never will. */
function runsSameWork(task: Task, { spec }: ServiceView): boolean {
  return task.spec.container.image === spec.task.container.image && workOf(task.spec) === workOf(spec.task);
}

/** Compose has no status for a replica that waits for a node, or whose node is down. */
function obstacleOf(task: Task, state: Row, listing: Listing): Row {
  if (hasEnded(task)) return {};
  const node = listing.nodes.find(({ id }) => id === task.nodeId);
  if (node?.status.state === 'down' && (listing.isFitted || listing.marksDownNodes))
    return {
      Status: `Unknown: node ${node.description.hostname} is down; bring it back, or see "swarmd status"`,
    };
  if (!listing.isFitted) return {};
  const reason =
    task.status.state === 'pending'
      ? task.status.error || waitingFor(task)
      : findCondition(task, 'Blocked')?.message;
  const lead = state['State'] === 'running' ? String(state['Status']) : 'Waiting';
  return reason ? { Status: `${lead}: ${volumeRemedyOf(task.status) ?? reason}` } : {};
}

/** A task that has no container yet is listed with its own id. Like Compose's, `--quiet` prints whole ids. */
function namesOf(task: Task, { spec }: ServiceView, { full, isQuiet, findsContainers }: Listing): Row {
  const taskId = shortId(task.id, full);
  if (!findsContainers || !hasComposeNames(spec)) return { ID: taskId, Task: taskId, Name: taskName(task) };
  const ID = shortId(task.status.container?.containerId || task.id, full || isQuiet);
  return { ID, Task: taskId, Name: composeName(task, spec) };
}

export function stateOf(task: Task, hasRunBefore: boolean, nowMs: number): Row {
  const { status, spec } = task;
  const age = humanDuration(nowMs - status.at);
  const reason = status.error === '' ? '' : `: ${status.error}`;
  if (status.state === 'shutdown' && !hasRun(task) && (isKept(task) || spec.shares !== undefined))
    return { State: 'created', Health: '', ExitCode: '0', Status: 'Created' };
  if (hasEnded(task)) {
    const ExitCode = String(status.container?.exitCode ?? '');
    const Status = ExitCode === '' ? `Exited${reason}` : `Exited (${ExitCode}) ${age} ago`;
    return { State: 'exited', Health: '', ExitCode, Status };
  }
  if (awaitsDependency(status) || hasMessage(status, 'AwaitsProvider'))
    return {
      State: 'created',
      Health: '',
      ExitCode: '0',
      Status: `Created: ${status.error || status.message}`,
    };
  if (status.state !== 'running' && !hasStarted(task)) {
    const State = hasRunBefore ? 'restarting' : 'created';
    return { State, Health: '', ExitCode: '0', Status: capitalized(State) + reason };
  }
  const member = wholeMember(spec, status);
  if (isBetweenRuns(spec, status)) {
    const ExitCode = String((member && lastExitOf(member))?.exitCode ?? 0);
    return { State: 'restarting', Health: '', ExitCode, Status: `Restarting (${ExitCode}) ${age} ago` };
  }
  const uptime = humanDuration(nowMs - (member?.run?.startedAt ?? status.startedAt ?? status.at));
  if (status.container?.paused === true)
    return { State: 'paused', Health: '', ExitCode: '0', Status: `Up ${uptime} (Paused)` };
  const isChecked = (spec.container.healthCheck?.test[0] ?? 'NONE') !== 'NONE';
  const verdict = isStarting(spec, status) ? 'starting' : isUp(task) ? 'healthy' : 'unhealthy';
  const Health = isChecked || verdict !== 'healthy' ? verdict : '';
  return { State: 'running', Health, ExitCode: '0', Status: `Up ${uptime}${Health && ` (${Health})`}` };
}
