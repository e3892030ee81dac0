/** The liveness check: lists where a healed cluster still differs from its desired state. */
import type { Store } from '../../src/manager/state/store.ts';
import type { Service, Task } from '../../src/model/objects.ts';
import { stopTimeMs } from '../../src/model/pod.ts';
import { isActive, isTerminalState, isUp } from '../../src/model/task-state.ts';
import { neededRecords } from '../support/fixtures/needed-records.ts';
import { TASK_DEADLINE_ERROR } from '../support/released-sentences.ts';
import type { ManagerHost } from './world/manager-host.ts';
import { isOverrun, shortfalls } from './model/services.ts';
import { type Healed, readState } from './model/state.ts';
import { programBlocker } from './model/waits.ts';
import { startsSlowly } from './world/runtime.ts';
import type { WorkerHost } from './world/worker-host.ts';

/** Jobs run every minute, and a next time computed by a clock that was slightly ahead is kept. */
const SCHEDULE_AHEAD_MS = 120_000;
/** Time for a node to learn of a stop, and to report it. */
const REPORT_MS = 10_000;

/** What the cluster must have converged to. */
export interface Expected {
  /** Services that were acknowledged and must be there. */
  readonly kept: ReadonlyMap<string, number>;
  /** The leader's index at the previous check, which all replicas must have reached by now. */
  readonly index: number;
  /** The caller judges the services itself. */
  readonly skipsServices: boolean;
  /** The last state of every task that has existed. */
  readonly history: readonly Task[];
}

/** Returns one line per problem. */
export function convergenceProblems(
  managers: readonly ManagerHost[],
  workers: readonly WorkerHost[],
  { kept, index, skipsServices, history }: Expected,
): string[] {
  const leaders = managers.filter((host) => host.raft?.status().role === 'leader' && host.live !== null);
  const [leader] = leaders;
  if (leader === undefined || leaders.length !== 1) return [`there are ${leaders.length} leaders`];
  const store = leader.state?.store;
  const status = leader.raft?.status();
  if (store === undefined || status === undefined) return ['the leader is not open'];
  const problems: string[] = [];
  for (const { id, voter } of status.members) {
    const host = managers.find((each) => each.member.id === id);
    if (host === undefined) problems.push(`member ${id} is unknown`);
    else if (!voter) problems.push(`${host.name} is no voter yet`);
    else if (host.live === null) problems.push(`${host.name} is down`);
    // Replica equality is checked at every event, so only progress is checked here. The store's index is unsuitable:
    // empty entries do not advance it, but a snapshot does.
    else if ((host.raft?.status().appliedIndex ?? 0) < index)
      problems.push(`${host.name} has not come to entry ${index}`);
  }
  for (const { id, spec, manager, description } of store.all('node')) {
    const isMember = manager !== undefined && status.members.some(({ id }) => id === manager.raftId);
    if (spec.role === 'manager' && !isMember)
      problems.push(`${description.hostname} is not a Raft member yet`);
    if (manager === undefined && managers.some(({ member }) => member.nodeId === id))
      problems.push(`${description.hostname} still runs a manager`);
    if (spec.role === 'worker' && manager !== undefined)
      problems.push(`${description.hostname} is still listed as a manager`);
  }
  for (const id of kept.keys())
    if (store.get('service', id) === undefined) problems.push(`acknowledged service ${id} is lost`);
  const nowMs = leader.clock?.nowMs() ?? 0;
  // The engines are compared with the store below, so the services are judged by the store.
  const state: Healed = {
    ...readState(store, nowMs),
    serves: isUp,
    history,
    // Only the mix has operations on volumes, and deadlines.
    wasDeleted: () => false,
    couldNotMove: () => false,
    missedDeadline: () => false,
    failedInPlace: () => false,
    specsOf: () => [],
  };
  for (const service of skipsServices ? [] : state.services)
    problems.push(...serviceProblems(state, service));
  for (const worker of workers) problems.push(...workerProblems(store, worker, nowMs));
  return problems;
}

function serviceProblems(state: Healed, service: Service): string[] {
  const { name, schedule, task } = service.spec;
  // A framework's task runs once; Frameworks checks that its end is delivered.
  if (service.launch !== undefined && !service.pendingDelete) return [];
  const leftMs = (service.scheduleStatus?.nextAt ?? Infinity) - state.nowMs;
  if (schedule !== undefined && leftMs > SCHEDULE_AHEAD_MS)
    return [`service ${name} runs next in ${leftMs} ms`];
  const isOutdated = ({ spec }: Task): boolean => spec.container.env[0] !== task.container.env[0];
  return shortfalls(state, service, isOutdated)
    .filter(({ blocker }) => blocker === null)
    .map(({ what }) => `unexplained: service ${name} ${what}`);
}

/** Whether no available node has room for the largest reservation. */
export function isFull(store: Store): boolean {
  const free = [...store.all('node')].filter(
    (node) => node.spec.availability === 'active' && node.status.state === 'ready',
  );
  return free.every((node) => {
    const claims = [...store.tasksOfNode(node.id)]
      .filter((task) => !isTerminalState(task.status.state))
      .map((task) => task.spec.resources.reservations?.nanoCpus ?? 0);
    return claims.reduce((a, b) => a + b, 0) > node.description.resources.nanoCpus - 1.5e9;
  });
}

function describe(task: Task): string {
  const { state, message, error } = task.status;
  return `task ${task.id} slot ${task.slot} on ${task.nodeId || 'no node'} is ${state} (${message} ${error}), wanted ${task.desiredState}`;
}

/**
 * The sharers of a crashing task, and a job's tasks that exceed their deadline or their schedule's interval, are replaced
 * without a pause. So one is always starting or stopping, but none for long.
 */
function isChurning(store: Store, task: Task, nowMs: number): boolean {
  if (isTerminalState(task.status.state)) return false;
  const isRepeated =
    isOverrun(store.get('service', task.serviceId), task) ||
    task.eviction === TASK_DEADLINE_ERROR ||
    (task.providers !== undefined && programBlocker(readState(store, nowMs), task) !== null);
  return isRepeated && nowMs - task.meta.updatedAt <= stopTimeMs(task.spec) + REPORT_MS;
}

/** A program that ends before its slow health check passes is `starting` for as long as it runs. */
function endsUnready({ desiredState, status, spec: { container } }: Task): boolean {
  const isStarting = desiredState === 'running' && status.state === 'starting';
  return isStarting && container.command?.[0] === 'work' && startsSlowly(container);
}

function workerProblems(store: Store, worker: WorkerHost, nowMs: number): string[] {
  const { name, nodeId, agent, engine } = worker;
  const node = store.get('node', nodeId);
  // A removed node is not expected to converge.
  if (node === undefined) return [];
  if (agent?.connected !== true) return [`${name} is not connected`];
  if (node.status.state !== 'ready') return [`${name} is ${node.status.state}`];
  const desired = new Set<string>();
  for (const task of store.tasksOfNode(nodeId)) {
    const isDesired = isActive(task) || task.desiredState === 'complete';
    if (isDesired && task.status.state === 'running') desired.add(task.id);
    if (isChurning(store, task, nowMs)) continue;
    if (!isDesired && !isTerminalState(task.status.state) && task.status.state !== 'pending')
      return [`${name}: ${describe(task)}`];
  }
  const problems: string[] = [];
  const running = new Set<string>(engine.running().map(({ taskId }) => taskId));
  for (const id of desired) if (!running.has(id)) problems.push(`${name} does not run task ${id}`);
  for (const id of running) {
    if (desired.has(id)) continue;
    const task = store.get('task', id);
    const isPassing =
      task !== undefined &&
      (task.spec.container.command?.[0] === 'exit' || endsUnready(task) || isChurning(store, task, nowMs));
    if (!isPassing)
      problems.push(`${name} runs ${task === undefined ? `unknown task ${id}` : describe(task)}`);
  }
  return [...problems, ...endpointProblems(store, worker)];
}

/** The worker must route to exactly the reachable tasks that concern it. */
function endpointProblems(store: Store, { name, nodeId, endpoints }: WorkerHost): string[] {
  const node = store.get('node', nodeId);
  const records = node === undefined ? [] : neededRecords(store, node);
  const needed = new Set(records.flatMap(({ kind, id }) => (kind === 'endpoint' ? id : [])));
  const problems: string[] = [];
  const received = new Set(endpoints);
  for (const task of store.all('task')) {
    const reachable = needed.has(task.id);
    if (reachable !== received.has(task.id))
      problems.push(`${name}: endpoint of ${describe(task)} is ${reachable ? 'missing' : 'stale'}`);
    received.delete(task.id);
  }
  return [...problems, ...[...received].map((id) => `${name}: endpoint of task ${id}, which is gone`)];
}
