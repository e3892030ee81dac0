/** The liveness check: lists where a healed cluster still differs from its desired state. */
import { slotsOf } from '../../src/manager/planning/orchestrator/slots.ts';
import { runsOnce } from '../../src/manager/state/dependency-index.ts';
import type { Store } from '../../src/manager/state/store.ts';
import type { Service, Task } from '../../src/model/objects.ts';
import { stopTimeMs } from '../../src/model/pod.ts';
import { isPaused } from '../../src/model/status/service-status.ts';
import { AWAITS_PLACE_MESSAGE, awaitsDependency, TASK_DEADLINE_ERROR } from '../../src/model/status/texts.ts';
import { isActive, isTerminalState, isUp } from '../../src/model/task-state.ts';
import { neededRecords } from '../support/fixtures/needed-records.ts';
import type { ManagerHost } from './world/manager-host.ts';
import { crashes } from './mix/promises/settled.ts';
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
}

/** Returns one line per problem. */
export function convergenceProblems(
  managers: readonly ManagerHost[],
  workers: readonly WorkerHost[],
  { kept, index, skipsServices }: Expected,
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
  for (const service of skipsServices ? [] : store.all('service'))
    problems.push(...serviceProblems(store, service, nowMs));
  for (const worker of workers) problems.push(...workerProblems(store, worker, nowMs));
  return problems;
}

function serviceProblems(store: Store, service: Service, nowMs: number): string[] {
  const { name, mode, task, schedule } = service.spec;
  if (service.pendingDelete) return [`service ${name} is not removed yet`];
  // A framework's task runs once; Frameworks checks that its end is delivered.
  if (service.launch !== undefined) return [];
  if (schedule !== undefined) {
    const leftMs = (service.scheduleStatus?.nextAt ?? Infinity) - nowMs;
    return leftMs > SCHEDULE_AHEAD_MS ? [`service ${name} runs next in ${leftMs} ms`] : [];
  }
  const tasks = [...store.tasksOfService(service.id)].filter(isActive);
  // The slot of a service that runs once stays taken by its finished task.
  if (runsOnce(store, service) && slotsOf(store, service).some(({ finished }) => finished !== null))
    return [];
  if (mode.kind === 'replicated') {
    const slots = new Set(tasks.map((each) => each.slot));
    if (slots.size !== mode.replicas && !isPaused(service.updateStatus))
      return [`service ${name} has ${slots.size} of ${mode.replicas} slots`];
  }
  // A spec that cannot run never comes up, nor do the tasks that its failed updates left.
  if (task.container.command?.[0] === 'exit') return [];
  return tasks.flatMap((each) => (isSettled(store, each) ? [] : [`service ${name}: ${describe(each)}`]));
}

/** A paused update stops no more tasks, so the successor of one that serves waits for a person. */
function awaitsResume(store: Store, task: Task): boolean {
  const { serviceId, desiredState, status, delayedStart, specVersion } = task;
  if (!isPaused(store.get('service', serviceId)?.updateStatus) || desiredState !== 'ready') return false;
  if (status.state !== 'ready' && status.message !== AWAITS_PLACE_MESSAGE) return false;
  const old = store.get('task', delayedStart?.afterTask ?? '');
  return old !== undefined && isActive(old) && isUp(old) && old.specVersion !== specVersion;
}

function isSettled(store: Store, task: Task): boolean {
  if (isUp(task) && task.desiredState === 'running') return true;
  if (task.spec.container.command?.[0] === 'exit') return true;
  // Releases checks that its dependency is in trouble.
  if (awaitsDependency(task.status)) return true;
  if (awaitsResume(store, task)) return true;
  // It waits for capacity that will never be freed.
  return task.status.state === 'pending' && (isFull(store) || task.nodeId !== '');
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
 * The sharers of a crashing task, and a job's tasks that exceed their deadline, are replaced without a pause. So one is
 * always starting or stopping, but none for long.
 */
function isChurning(store: Store, task: Task, nowMs: number): boolean {
  if (isTerminalState(task.status.state)) return false;
  const isRepeated =
    task.eviction === TASK_DEADLINE_ERROR || (task.providers !== undefined && crashes(store, task));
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
