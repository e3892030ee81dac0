/**
 * Explains, node by node, why a task runs where it does or cannot be scheduled.
 * It runs the scheduler's own filters and ranking, so an explanation cannot differ from what the scheduler does. It
 * changes nothing.
 */
import { assertNever } from '../../../base/assert.ts';
import { NEW_META } from '../../../model/meta.ts';
import { spreadValue } from '../../../model/placement/constraint.ts';
import type {
  NodeExplanation,
  NodeRefusal,
  ServiceExplanation,
  TaskExplanation,
  TaskPlacementExplanation,
} from '../../../model/forecast.ts';
import type { TaskId } from '../../../model/ids.ts';
import { localVolumes } from '../../../model/placement/local-volumes.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { awaitsDependency, filtersOf, isExitUnconfirmed } from '../../../model/status/task-codes.ts';
import { startCommand } from '../../../model/status/commands.ts';
import { formatOfTask, settingName } from '../../../model/workload/format-advice.ts';
import { isGlobal, isJob } from '../../../model/workload/service-mode.ts';
import { hasExited, holdsPlace, isDesired, isPending, isRejected } from '../../../model/task-state.ts';
import { findCondition } from '../../../model/status/conditions.ts';
import { withHeldUpdate } from '../../../model/status/dependency-conditions.ts';
import { byCreation, occupantsOf } from '../../../model/slots/slot.ts';
import { canarySlotsOf, slotsOf } from '../orchestrator/slots.ts';
import { preparePipeline } from '../scheduler/pipeline.ts';
import { recentFailures, tasksOf, versionKey, type NodeInfo } from '../scheduler/node-info.ts';
import { FAILURES_MIN, rankAll } from '../scheduler/ranking.ts';
import { replacedTasks } from '../scheduler/replaced.ts';
import { clusterUsage, type ClusterUsage } from '../scheduler/usage.ts';
import { volumeBinding } from '../volumes/binding.ts';
import { lostData } from '../../state/volume-locations.ts';
import { strategyOf } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { groupRefusals } from '../sharing/place-groups.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import { taskEndpointSpec } from '../../../model/routes/task-ports.ts';
import { spreadKeysOf } from '../../../model/placement/requirements.ts';
import { pendingCause } from '../../../model/status/task-origin.ts';
import { preemptedText } from '../../../model/placement/priority.ts';
import { isBehindError, replacesSchedulingError, WaitReader } from '../replacement/wait-reader.ts';
import { needsPerson, waitCondition, waitHelp } from '../replacement/wait-texts.ts';
import type { Wait } from '../replacement/wait.ts';
import { victimsFor } from '../preemption/preempt.ts';
import { homeOfFiles } from '../../../model/stack/file-copies.ts';
import { refusalDetail } from './refusals.ts';

/** Explains a service's live tasks (for a job, those of its last run) and evaluates every node for the next task. */
export function explainService(view: StateView, service: Service, nowMs: number): ServiceExplanation {
  if (service.spec.selector !== undefined)
    return { service: service.spec.name, mode: 'selector', tasks: [], nodes: [] };
  const nodes = explainNodes(view, hypotheticalTask(service), null, nowMs);
  const isShared = view.derived(sharerIndex).includes(service);
  const tasks = isJob(service.spec)
    ? tasksOfRun(view, service)
    : [...slotsOf(view, service), ...canarySlotsOf(view, service)].flatMap(occupantsOf);
  // A task that waits for its data is the next one: a further replica would fit where this one does not.
  const waiting = tasks.find((task) => isPending(task) && volumeBinding(view, task, { nowMs }) !== null);
  const waits = new WaitReader(view, { nowMs });
  return {
    service: service.spec.name,
    mode: service.spec.mode.kind,
    tasks: tasks.map((task) => {
      // A slot's volumes and group constrain this task, but not the hypothetical next one.
      const isBound =
        isPending(task) &&
        (localVolumes(task).length > 0 || isShared || volumeBinding(view, task, { nowMs }) !== null);
      return explainState(view, waits, task, isBound ? explainNodes(view, task, task, nowMs) : nodes);
    }),
    nodes: waiting === undefined ? nodes : explainNodes(view, waiting, waiting, nowMs),
  };
}

/** The tasks of a job's last run that are active, complete or abandoned. */
function tasksOfRun(view: StateView, service: Service): Task[] {
  return [...view.tasksOfService(service.id)]
    .filter((task) => (task.jobIteration ?? 0) === (service.jobIteration ?? 0))
    .filter((task) => isDesired(task) || task.finished === true)
    .toSorted((a, b) => a.slot - b.slot || byCreation(a, b));
}

/** Explains one task, evaluating the nodes as if it were not placed yet. */
export function explainTask(view: StateView, task: Task, nowMs: number): TaskPlacementExplanation {
  const nodes = explainNodes(view, task, task, nowMs);
  return { task: explainState(view, new WaitReader(view, { nowMs }), task, nodes), nodes };
}

/** A hypothetical pending task of the service's current version. It is never stored. */
function hypotheticalTask(service: Service): Task {
  const { spec } = service;
  return {
    id: '' as TaskId,
    meta: NEW_META,
    serviceId: service.id,
    serviceAnnotations: { name: spec.name, labels: spec.labels },
    slot: 0,
    nodeId: '',
    spec: spec.task,
    specVersion: service.specVersion,
    status: { state: 'pending', at: 0, message: '', error: '' },
    desiredState: 'running',
    networks: [],
    endpointPorts: service.endpoint.ports.length > 0 ? service.endpoint.ports : spec.endpoint.ports,
    endpointSpec: taskEndpointSpec(spec),
  };
}

/** Evaluates every node for the task: best first, rejected nodes last. The task `without` is not counted as load. */
function explainNodes(view: StateView, task: Task, without: Task | null, nowMs: number): NodeExplanation[] {
  const usage = view.derived(clusterUsage);
  const ofGroup = groupRefusals(view, task, nowMs);
  return usage.attempt(() => {
    const place = without === null ? undefined : usage.get(without.nodeId);
    if (without !== null && place !== undefined && holdsPlace(without)) usage.displace(place, without);
    return evaluateNodes(view, usage, task, replacedTasks(view, task.serviceId, without?.id), ofGroup, nowMs);
  });
}

function evaluateNodes(
  view: StateView,
  usage: ClusterUsage,
  task: Task,
  replaced: ReadonlyMap<string, number>,
  ofGroup: ReadonlyMap<NodeInfo, string>,
  nowMs: number,
): NodeExplanation[] {
  const { nodes } = usage;
  // The hypothetical task has no slot, and therefore no volume data.
  const binding = task.id === '' ? null : volumeBinding(view, task, { nowMs });
  const intact = nodes.filter(({ node }) => lostData(view, task, node, nowMs).length === 0);
  const holders = binding?.nodes ?? (intact.length < nodes.length ? new Set(intact) : undefined);
  const pipeline = preparePipeline(task, usage, replaced, holders);
  const { placement } = task.spec;
  const keys = spreadKeysOf(placement);
  const branches = branchCounts(nodes, keys, task);
  const version = versionKey(task);

  const victimsOn = victimsFor(view, task, pipeline);
  const ranks = new Map<NodeInfo, number>();
  const ranking = rankAll(nodes, {
    serviceId: task.serviceId,
    version,
    keys,
    strategy: strategyOf(view, placement),
    nowMs,
    accepts: (info) => pipeline.accepts(info) && !ofGroup.has(info),
    unmet: pipeline.unmet,
    home: homeOfFiles(task.spec),
    replaced,
  });
  for (let best = ranking.best(); best !== null; best = ranking.best()) {
    ranks.set(best, ranks.size + 1);
    ranking.placed(false);
  }

  return nodes
    .map((info): NodeExplanation => {
      const failures = recentFailures(info, version, nowMs);
      const victims = victimsOn(info)?.map((one) => victimName(view, one));
      const own = pipeline.failedFilters(info).map((filter) => ({
        filter: filter.name,
        ...refusalDetail(view, filter, task, info, pipeline.describe(filter, info)),
      }));
      return {
        nodeId: info.node.id,
        hostname: info.node.description.hostname,
        refusals: own.length > 0 ? own : groupRefusal(ofGroup.get(info)),
        ...(victims && { victims }),
        rank: ranks.get(info) ?? null,
        serviceTasks: tasksOf(info, task.serviceId),
        allTasks: info.activeTasks,
        failures,
        avoided: failures >= FAILURES_MIN,
        ...(info.pressure > 0 && { isUnderPressure: true }),
        unmetWishes: pipeline.unmet?.(info) ?? 0,
        branches: branches(info),
      };
    })
    .toSorted((a, b) => (a.rank ?? Infinity) - (b.rank ?? Infinity) || (a.hostname < b.hostname ? -1 : 1));
}

function groupRefusal(obstacle: string | undefined): NodeRefusal[] {
  if (obstacle === undefined) return [];
  const help = 'services that share namespaces or volumes need one node that suits them all';
  return [{ filter: 'group', reason: `cannot take ${obstacle}`, help }];
}

/** Counts the service's tasks in each branch of the nested spread preferences. */
function branchCounts(
  nodes: readonly NodeInfo[],
  keys: readonly string[],
  task: Task,
): (info: NodeInfo) => NodeExplanation['branches'] {
  const path = (info: NodeInfo, depth: number): string =>
    JSON.stringify(keys.slice(0, depth + 1).map((key) => spreadValue(key, info.node)));
  const counts = new Map<string, number>();
  for (const info of nodes) {
    const here = tasksOf(info, task.serviceId);
    for (const depth of keys.keys()) {
      counts.set(path(info, depth), (counts.get(path(info, depth)) ?? 0) + here);
    }
  }
  return (info) =>
    keys.map((key, depth) => ({
      key,
      value: spreadValue(key, info.node),
      serviceTasks: counts.get(path(info, depth)) ?? 0,
    }));
}

function nameOf(view: StateView, task: Task, hostname: string): string {
  const service = view.get('service', task.serviceId);
  const place = service !== undefined && isGlobal(service) ? hostname : task.slot;
  return `${task.serviceAnnotations.name}.${place}`;
}

function victimName(view: StateView, task: Task): string {
  return nameOf(view, task, view.get('node', task.nodeId)?.description.hostname ?? '');
}

function explainState(
  view: StateView,
  waits: WaitReader,
  task: Task,
  nodes: readonly NodeExplanation[],
): TaskExplanation {
  const hostname = nodes.find((node) => node.nodeId === task.nodeId)?.hostname ?? task.nodeId;
  return {
    taskId: task.id,
    name: nameOf(view, task, hostname),
    nodeId: task.nodeId,
    hostname,
    state: task.status.state,
    ...reasonOf(view, task, waits.waitOf(task), nodes),
  };
}

type Reason = Pick<TaskExplanation, 'reason' | 'help'>;

function reasonOf(view: StateView, task: Task, wait: Wait | null, nodes: readonly NodeExplanation[]): Reason {
  if (wait === null || isBehindError(task, wait)) return reasonOfState(view, task, nodes);
  const { message } = waitCondition(view, task, wait);
  if (holdsPlace(task) || replacesSchedulingError(task, wait))
    return { reason: message, help: waitHelp(wait) };
  // The task needs a node first. The wait matters already if it delays that, or if a person has to act.
  const own = reasonOfState(view, task, nodes);
  const matters = wait.reason === 'image-pull' || needsPerson(wait);
  return matters && own.reason !== message ? { ...own, reason: `${own.reason}; ${message}` } : own;
}

function reasonOfState(view: StateView, task: Task, nodes: readonly NodeExplanation[]): Reason {
  const statusText = task.status.error === '' ? task.status.message : task.status.error;
  const { state } = task.status;
  const service = view.get('service', task.serviceId);
  if (!isDesired(task) && !hasExited(task) && !isRejected(task)) {
    const reason = task.preemptedBy
      ? preemptedText(task.preemptedBy)
      : `asked to stop (${task.desiredState})`;
    return { reason, help: [] };
  }
  switch (state) {
    case 'new':
      if (awaitsDependency(task.status)) return { reason: statusText, help: dependencyHelp(service) };
      return { reason: task.status.error === '' ? 'waits for addresses and ports' : statusText, help: [] };
    case 'pending':
      return waiting(task, statusText, nodes);
    case 'assigned':
    case 'accepted':
    case 'preparing':
    case 'ready':
    case 'starting':
      return { reason: `its node is starting it: ${statusText}`, help: [] };
    case 'running': {
      if (isExitUnconfirmed(task.status)) return { reason: statusText, help: [] };
      const held = findCondition(withHeldUpdate(task, service), 'Waiting');
      return held === undefined
        ? placed(task, nodes)
        : { reason: held.message, help: dependencyHelp(service) };
    }
    case 'complete':
      return { reason: 'completed successfully', help: [] };
    case 'failed':
    case 'rejected':
      return { reason: `${state}: ${statusText}`, help: [failureHelp(service, task)] };
    case 'shutdown':
    case 'remove':
    case 'orphaned':
      return { reason: `ended: ${statusText}`, help: [] };
    default:
      return assertNever(state);
  }
}

function failureHelp(service: Service | undefined, task: Task): string {
  if (task.finished !== true) return `see "swarmd service logs ${task.id}"`;
  const then = service === undefined ? '' : `, then run "${startCommand(service.spec)}"`;
  return `its restart policy allows no further attempt; correct the cause${then}`;
}

function dependencyHelp(service: Service | undefined): string[] {
  const wait = service?.dependencyStatus?.wait;
  return wait === undefined ? [] : [`see "swarmd service explain ${wait.service}"`];
}

function waiting(task: Task, statusText: string, nodes: readonly NodeExplanation[]): Reason {
  const reason = findCondition(task, 'Waiting')?.reason;
  if (reason === 'AwaitingPredecessor' || reason === 'AwaitingVolume' || reason === 'AwaitingProvider')
    return { reason: statusText, help: [] };
  if (reason === 'AwaitingGang' || reason === 'AwaitingRoom') return { reason: statusText, help: [] };
  if (filtersOf(task.status).includes('gang'))
    return {
      reason: statusText,
      help: [
        `make room for all its tasks, add nodes, or lower ${settingName(formatOfTask(task), 'gangSize')}`,
      ],
    };
  const considered = task.nodeId === '' ? nodes : nodes.filter((node) => node.nodeId === task.nodeId);
  // A group may be waiting for its own node although others have room.
  if (considered.some((node) => node.refusals.length === 0) && !filtersOf(task.status).includes('group'))
    return { reason: 'a node can take it; it will be scheduled shortly', help: [] };
  if (considered.length === 0) return { reason: 'the cluster has no node for it', help: ['add a node'] };
  // The most useful advice is for nodes that fail only one filter.
  const lacksData = (node: NodeExplanation): number => Number(node.refusals[0]?.filter === 'volumes');
  const first = considered.toSorted(
    (a, b) => a.refusals.length - b.refusals.length || lacksData(a) - lacksData(b),
  );
  const help = first.flatMap((node) =>
    node.refusals.length === 1
      ? node.refusals.map((refusal) => `${node.hostname} ${refusal.reason}: ${refusal.help}`)
      : [],
  );
  return { reason: task.status.error === '' ? statusText : pendingCause(task), help: help.slice(0, 3) };
}

function placed(task: Task, nodes: readonly NodeExplanation[]): Reason {
  const node = nodes.find((one) => one.nodeId === task.nodeId);
  if (node === undefined) return { reason: 'its node is not part of the cluster any more', help: [] };
  const branches = node.branches.map(({ key, value }) => `${key}=${value === '' ? '(none)' : value}`);
  const where = branches.length === 0 ? '' : `, in the branch ${branches.join(', ')}`;
  if (node.refusals.length === 0)
    return {
      reason: `passes every filter; number ${node.rank ?? 0} in the order of nodes now${where}`,
      help: [],
    };
  return {
    reason: `placed there earlier; would not go there now: ${node.refusals.map((one) => one.reason).join('; ')}`,
    help: [],
  };
}
