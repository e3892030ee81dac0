/**
 * Decides whether an atomic deployment has succeeded or failed, from the state alone, so that any leader can.
 * Invariants: only the services that the deployment changed or restarts count. One that waits, for a node or for a
 * dependency, fails only at the deadline, or when that dependency has failed.
 */
import type { ServiceSpec } from '../../../model/spec.ts';
import { isNodeUp, type Service, type Task, isRollback } from '../../../model/objects.ts';
import {
  type SlotTally,
  type RolloutVerdict,
  rolloutVerdict,
  fillsSlot,
} from '../../../model/status/rollout-verdict.ts';
import { hasSucceededEarly, runFailure } from '../../../model/status/job-status.ts';
import { rolloutStall } from '../../../model/status/rollout-status.ts';
import { isPaused, isUpdating } from '../../../model/status/service-status.ts';
import { failedTaskOf } from '../../../model/status/update-codes.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import { providerNames } from '../../../model/placement/sharing.ts';
import type { AtomicDeployment } from '../../../model/stack/objects.ts';
import { runSameTasks } from '../../../model/task-currency.ts';
import { hasFailed, isActive, isUp, hasEnded } from '../../../model/task-state.ts';
import { monitoredSince } from '../../planning/dependencies/readiness.ts';
import { owesRestart } from '../../planning/dependencies/restarts.ts';
import { settlesAt } from '../../planning/replacement/settling.ts';
import { clusterDigest } from '../../../model/images/reference.ts';
import { hasData, survivesFailure } from '../../../model/workload/unhealthy.ts';
import { isDue } from '../../state/deadline.ts';
import { nodeVerdict } from '../../planning/orchestrator/global.ts';
import { byCreation, slotKey } from '../../../model/slots/slot.ts';
import { slotsOf } from '../../planning/orchestrator/slots.ts';
import { runsOnce } from '../../state/dependency-index.ts';
import type { StateView } from '../../state/view.ts';
import { dirtyCheck } from '../../planning/update/dirty.ts';
import { revisionOf, servicesOf } from '../../records/stacks/revisions.ts';
import { servicesWithKeys } from '../../../compat/controllers/adopted-keys.ts';
import { awaitsPromotion } from '../../../model/canary/status.ts';
import { crashingMember } from '../../../model/status/restarts.ts';
import { isLate, isOverdue, SLOW_START_MS } from '../../../model/workload/slow-start.ts';
import { policyFor } from '../../../model/workload/update-policy.ts';
import { awaitsImageOf } from '../../planning/update/pod-updates.ts';
import { hasChangedImage } from '../../../model/workload/run-labels.ts';
import { portFaultText } from '../../../model/routes/port-faults.ts';
import { taskEndpointSpec } from '../../../model/routes/task-ports.ts';
import { isComplete } from './migrations.ts';

/** Tasks of one slot that end by themselves before the service counts as crash-looping. */
const CRASHES_MAX = 3;
/** A rollback removes a new service with its logs, so a client gets this long to read those of its only attempt. */
const LOG_GRACE_MS = 2_000;

export type Verdict =
  | { readonly kind: 'succeeded' }
  | { readonly kind: 'failed'; readonly message: string }
  /** Without a change of the state, the verdict is the same until `wakeAt`. */
  | { readonly kind: 'waiting'; readonly wakeAt: number };

export function atomicVerdict(
  view: StateView,
  stack: string,
  atomic: AtomicDeployment,
  nowMs: number,
): Verdict {
  const verdict = verdictOfServices(view, stack, atomic, nowMs);
  // A commit's rollback must not stop a migration or the upgrade of a database halfway.
  const mayWait =
    verdict.kind === 'failed' && atomic.isLenient && atomic.previous > 0 && nowMs < atomic.deadline;
  return mayWait && migrations(view, stack, atomic, nowMs).some(({ isUnfinished }) => isUnfinished)
    ? { kind: 'waiting', wakeAt: atomic.deadline }
    : verdict;
}

function verdictOfServices(view: StateView, stack: string, atomic: AtomicDeployment, nowMs: number): Verdict {
  let wakeAt = Infinity;
  const late: Service[] = [];
  const before = new Map(servicesWithKeys(view, stack, atomic.previous).map((spec) => [spec.name, spec]));
  const isJudged = (task: Task): boolean =>
    !atomic.isLenient || !isOverdue(task) || isDue(task.meta.updatedAt, SLOW_START_MS, nowMs);
  for (const [service, since] of watchedServices(view, stack, atomic, before)) {
    const tasks = currentTasks(view, service).filter((task) => !awaitsImageOf(view, service, task));
    const rollout = rolloutVerdict(service, tallySlots(view, service, tasks));
    const failure = lostEveryNode(view, service, before.get(service.spec.name))
      ? 'its new placement leaves it no eligible node'
      : failureOf(view, service, rollout, tasks.filter(isJudged), since);
    if (failure !== null && !before.has(service.spec.name)) {
      const endedAt = tasks.find((task) => isOverdue(task) || (hasFailed(task) && task.finished === true))
        ?.meta.updatedAt;
      if (endedAt !== undefined && !isDue(endedAt, LOG_GRACE_MS, nowMs))
        return { kind: 'waiting', wakeAt: endedAt + LOG_GRACE_MS };
    }
    if (failure !== null) return { kind: 'failed', message: `service ${service.spec.name}: ${failure}` };
    for (const { meta } of tasks.filter((task) => !isJudged(task)))
      wakeAt = Math.min(wakeAt, meta.updatedAt + SLOW_START_MS);
    const unreachable = unreachableTask(service, tasks);
    if (unreachable !== undefined) {
      // A server may pass its health check before it opens the routed port.
      const dueAt = Math.min(unreachable.sinceMs + SLOW_START_MS, atomic.deadline);
      if (nowMs >= dueAt)
        return { kind: 'failed', message: `service ${service.spec.name}: ${unreachable.problem}` };
      wakeAt = Math.min(wakeAt, dueAt);
    }
    if (!isReady(view, service, rollout, nowMs)) late.push(service);
    else wakeAt = Math.min(wakeAt, monitoredUntil(service, tasks, nowMs));
  }
  // After the loop, so that a dependency that is part of the deployment is named for its own failure.
  for (const { spec, dependencyStatus } of late)
    if (dependencyStatus?.wait?.state === 'failed')
      return { kind: 'failed', message: `service ${spec.name}: ${dependencyStatus.wait.problem}` };
  if (late.length > 0 && nowMs >= atomic.deadline) return { kind: 'failed', message: lateText(view, late) };
  if (late.length > 0) wakeAt = Math.min(wakeAt, atomic.deadline);
  return wakeAt === Infinity ? { kind: 'succeeded' } : { kind: 'waiting', wakeAt };
}

/**
 * A new task that is up, although its node sees that it does not listen where a route leads. While another route works,
 * only a new port counts, because an older one may have been dead before.
 */
function unreachableTask(
  service: Service,
  tasks: readonly Task[],
): { readonly problem: string; readonly sinceMs: number } | undefined {
  const routed = taskEndpointSpec(service.spec).routedPorts ?? [];
  const earlier = (service.previousSpec && taskEndpointSpec(service.previousSpec).routedPorts) ?? [];
  for (const task of tasks) {
    const faults =
      task.status.portFaults?.filter(({ port, isOnHost }) => routed.includes(port) && !isOnHost) ?? [];
    const isCutOff = routed.every((port) => faults.some((one) => one.port === port));
    const fault = faults.find(({ port }) => isCutOff || !earlier.includes(port));
    if (fault === undefined || !isFresh(service, task) || !isActive(task) || !isUp(task)) continue;
    const problem = `its route to port ${fault.port} does not work: ${portFaultText(fault)}`;
    return { problem, sinceMs: task.meta.updatedAt };
  }
  return undefined;
}

/**
 * The services that a commit's rollback skips. Their new version has not failed and may have changed data:
 * - A migration. Many tools fail on a schema that is newer than they are, and that would block the dependants.
 * - A service with data and other software, such as a database that has upgraded its files.
 */
export function migratedServices(
  view: StateView,
  stack: string,
  atomic: AtomicDeployment,
  nowMs: number,
): string[] {
  return migrations(view, stack, atomic, nowMs).flatMap(({ name, isNew, tasks }) =>
    isNew || tasks.some(isLate) ? [] : name,
  );
}

interface Migration {
  readonly name: string;
  /** The previous revision lacks the service. */
  readonly isNew: boolean;
  readonly isUnfinished: boolean;
  /** The tasks that have started with the new version. */
  readonly tasks: readonly Task[];
}

/** The services that may have begun to migrate data in this deployment, and have not crashed. */
function migrations(view: StateView, stack: string, atomic: AtomicDeployment, nowMs: number): Migration[] {
  const before = new Map(servicesWithKeys(view, stack, atomic.previous).map((spec) => [spec.name, spec]));
  return servicesOf(view, revisionOf(view, stack, atomic.revision)).flatMap(({ name }) => {
    const [old, service] = [before.get(name), view.byName('service', name)];
    if (service === undefined || (old !== undefined && runSameTasks(old, service.spec))) return [];
    const all = currentTasks(view, service);
    const running = all.filter(({ status }) => status.state === 'starting' || status.state === 'running');
    const found = { name, isNew: old === undefined };
    const isOnce = runsOnce(view, service);
    if (isOnce && isComplete(view, service, nowMs)) return { ...found, isUnfinished: false, tasks: [] };
    // A database that upgrades its files fails its health check meanwhile.
    const judged = all.filter((task) => !isOverdue(task));
    const rollout = rolloutVerdict(service, tallySlots(view, service, all));
    if (service.spec.schedule !== undefined || failureOf(view, service, rollout, judged, 0) !== null)
      return [];
    if (!isOnce && (old === undefined || softwareOf(view, old) === softwareOf(view, service.spec))) return [];
    const tasks = running.filter(({ spec, status }) => isOnce || hasData(spec, status.container));
    return tasks.length === 0 ? [] : { ...found, isUnfinished: isOnce || !tasks.every(isUp), tasks };
  });
}

/** The image, or its base images if a commit built it: `FROM mariadb:11` decides the format of the data. */
function softwareOf(view: StateView, { task: { container } }: ServiceSpec): string {
  return view.get('image', clusterDigest(container.image) ?? '')?.builds?.[0]?.from ?? container.image;
}

/** Whether the service is ready and past its monitor period, whatever failed before. */
export function isSteady(view: StateView, service: Service, nowMs: number): boolean {
  const tasks = currentTasks(view, service);
  const rollout = rolloutVerdict(service, tallySlots(view, service, tasks));
  return isReady(view, service, rollout, nowMs) && monitoredUntil(service, tasks, nowMs) === Infinity;
}

/** The services that count, each with the time from which its failures do. */
function watchedServices(
  view: StateView,
  stack: string,
  atomic: AtomicDeployment,
  before: ReadonlyMap<string, ServiceSpec>,
): Map<Service, number> {
  const revision = revisionOf(view, stack, atomic.revision);
  const since = new Map<string, number>();
  const replaced = new Set<string>();
  const followers = new Map<string, string[]>();
  for (const spec of servicesOf(view, revision)) {
    const old = before.get(spec.name);
    // Revisions share the parts that did not change.
    if (old !== spec) since.set(spec.name, 0);
    if (old !== spec && (old === undefined || !runSameTasks(old, spec))) replaced.add(spec.name);
    const restartsAfter = (spec.dependsOn ?? []).flatMap(({ service, restart }) => (restart ? service : []));
    for (const name of [...restartsAfter, ...providerNames(spec.task)])
      followers.getOrInsert(name, []).push(spec.name);
  }
  for (const name of replaced) for (const next of followers.get(name) ?? []) replaced.add(next);
  for (const name of replaced) since.getOrInsert(name, revision?.meta.createdAt ?? 0);
  const watched = new Map<Service, number>();
  for (const [name, from] of since) {
    const service = view.byName('service', name);
    // An update that was paused before is not this deployment's to judge, and holds back a restart.
    const { startedAt = from } = service?.updateStatus ?? {};
    if (service !== undefined && !(isPaused(service.updateStatus) && startedAt < from))
      watched.set(service, from);
  }
  return watched;
}

/** The tasks that have the service's spec, oldest first. */
function currentTasks(view: StateView, service: Service): Task[] {
  const isDirty = dirtyCheck(view, service);
  const isCurrent = (task: Task): boolean =>
    isJob(service.spec) ? (task.jobIteration ?? 0) === (service.jobIteration ?? 0) : !isDirty(task);
  return [...view.tasksOfService(service.id)]
    .filter((task) => task.desiredState !== 'remove' && isCurrent(task))
    .sort(byCreation);
}

/** Whether a current task has yet to prove the service's spec. */
function isFresh({ specVersion }: Service, task: Task): boolean {
  return task.specVersion === specVersion || hasChangedImage(task.spec);
}

function reasonOf(task: Task | undefined): string {
  const text = task?.status.error || task?.status.message || '';
  return text === '' ? '' : `: ${text}`;
}

/** Whether a global service must leave every node, although its old spec would not. No slot is left that could fail. */
function lostEveryNode(view: StateView, service: Service, old: ServiceSpec | undefined): boolean {
  if (old === undefined || service.spec.mode.kind !== 'global') return false;
  const hasNode = (spec: ServiceSpec): boolean =>
    [...view.all('node')].map(nodeVerdict(view, { ...service, spec })).some((verdict) => verdict !== 'stop');
  return !hasNode(service.spec) && hasNode(old);
}

function failureOf(
  view: StateView,
  service: Service,
  { state }: RolloutVerdict,
  all: readonly Task[],
  since: number,
): string | null {
  // A scheduled job has nothing to start until its next run.
  if (service.spec.schedule !== undefined || hasSucceededEarly(service)) return null;
  const limit = runFailure(service) ?? rolloutStall(service);
  if (limit !== null)
    return `${limit}${reasonOf(all.findLast(hasFailed) ?? all.findLast((one) => !isUp(one)))}`;
  const { message, startedAt = 0 } = service.updateStatus ?? {};
  if (state === 'paused') {
    const cause = all.findLast((task) => hasFailed(task) || task.update?.failedAt !== undefined);
    return `${message}${cause?.status.state === 'complete' ? ': it ended with exit code 0' : reasonOf(cause)}`;
  }
  if (isRollback(service.updateStatus) && startedAt >= since)
    return `its update was rolled back${reasonOf(view.get('task', failedTaskOf(service.updateStatus) ?? ''))}`;
  const ends = new Map<string, number>();
  for (const task of all) {
    if (!isFresh(service, task) || task.meta.createdAt < since) continue;
    if (hasFailed(task) && task.finished === true)
      return `a task failed and is not restarted${reasonOf(task)}`;
    if (isOverdue(task)) return `a task does not become healthy${reasonOf(task)}`;
    if (survivesFailure(task)) return `a task does not work${reasonOf(task)}`;
    // The first restart in place has no delay.
    if (crashingMember(task.status, CRASHES_MAX + 1)) return `a container keeps exiting${reasonOf(task)}`;
    const isRestarted =
      task.status.state === 'complete' && !isJob(service.spec) && !isActive(task) && task.finished !== true;
    if (!hasFailed(task) && !isRestarted) continue;
    const count = (ends.get(slotKey(service, task)) ?? 0) + 1;
    if (count === CRASHES_MAX) return `its tasks keep exiting${reasonOf(task)}`;
    ends.set(slotKey(service, task), count);
  }
  return null;
}

/** Whether every slot has a task that is up, or that has completed for good. */
function isReady(view: StateView, service: Service, rollout: RolloutVerdict, nowMs: number): boolean {
  if (service.spec.schedule !== undefined || service.spec.job?.suspended === true) return true;
  // A promotion may take days, and is not part of the deployment.
  if (awaitsPromotion(service)) return service.canaryStatus?.state === 'ready';
  if (owesRestart(view, service)) return false;
  if (runsOnce(view, service)) return isComplete(view, service, nowMs);
  return rollout.isFilled;
}

function tallySlots(view: StateView, service: Service, tasks: readonly Task[]): SlotTally {
  const { mode } = service.spec;
  // An earlier run of the same spec does not count.
  const lastRuns = new Set(slotsOf(view, service).map(({ finished }) => finished));
  const isDone = (task: Task): boolean => isJob(service.spec) || lastRuns.has(task);
  const healthy = tasks.filter(
    (task) => fillsSlot(service, task) && (hasEnded(task) ? isDone(task) : isUp(task)),
  );
  const done = new Set(healthy.map((task) => slotKey(service, task)));
  if (mode.kind === 'replicated') return { done: done.size, desired: mode.replicas };
  if (hasSucceededEarly(service)) return { done: done.size, desired: done.size };
  if (mode.kind === 'replicated-job') return { done: done.size, desired: mode.totalCompletions };
  const verdictOf = nodeVerdict(view, service);
  const nodes = [...view.all('node')].filter((node) => isNodeUp(node) && verdictOf(node) === 'run');
  return { done: nodes.filter(({ id }) => done.has(id)).length, desired: nodes.length };
}

/** When the next of the service's new tasks settles, or passes its monitor time; Infinity if all have. */
function monitoredUntil(service: Service, tasks: readonly Task[], nowMs: number): number {
  const { spec, updateStatus } = service;
  const { monitorMs } = policyFor(spec, 'update');
  // The update may yet count the exit as a failure.
  const isUnderReview = ({ status }: Task): boolean =>
    status.state === 'complete' && isUpdating(updateStatus);
  const fresh = tasks.filter((task) => isFresh(service, task));
  const settling = fresh.map((task) => settlesAt(service, task, nowMs)).filter((atMs) => atMs > nowMs);
  const ends = fresh
    .filter((task) => isUp(task) || isUnderReview(task))
    .map(monitoredSince)
    .filter((since) => !isDue(since, monitorMs, nowMs))
    .map((since) => since + monitorMs);
  return ends.concat(settling).reduce((earliest, end) => Math.min(earliest, end), Infinity);
}

/** Names a late service that does not itself wait for another late one. */
function lateText(view: StateView, late: readonly Service[]): string {
  const names = new Set(late.map(({ spec }) => spec.name));
  const waits = ({ spec }: Service): boolean =>
    spec.dependsOn?.some(({ service }) => names.has(service)) === true;
  const service = late.find((one) => !waits(one)) ?? (late[0] as Service);
  const tasks = currentTasks(view, service);
  const task = tasks.findLast(({ status }) => status.error !== '') ?? tasks.findLast((one) => !isUp(one));
  const others = late.length > 1 ? ` (and ${late.length - 1} more)` : '';
  return `service ${service.spec.name}${others}: not up in time${reasonOf(task)}`;
}
