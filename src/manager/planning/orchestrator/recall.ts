/**
 * Takes back the replacement of a task whose node has returned (ADR 135). The node has not been told to stop
 * a recallable task, so its container still runs. Its stand-ins are removed.
 * Invariant: a task that must not run twice is recalled only if no stand-in or rival can have started.
 */
import { FENCE_MARGIN_MS, OUTAGE_GRACE_MS } from '../../../model/defaults.ts';
import { type ClusterNode, type Service, stateSince, type Task } from '../../../model/objects.ts';
import { byCreation, slotKey } from '../../../model/slots/slot.ts';
import {
  hasLeftSlot,
  hasRun,
  holdsPlace,
  isDesired,
  isRecallable,
  isServing,
  isUp,
  mayHaveStarted,
} from '../../../model/task-state.ts';
import { isFenced } from '../../../model/workload/exclusivity.ts';
import { isGang } from '../../../model/workload/jobs.ts';
import { mayOutlastOutage, toleratesStandIn } from './unreachable.ts';
import { isGlobal, isJob } from '../../../model/workload/service-mode.ts';
import { claimIndex } from '../../state/claim-index.ts';
import { isDue, surelyDueAt } from '../../state/deadline.ts';
import { newMemo } from '../../state/memo.ts';
import { recallableTasks } from '../../state/outage-index.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import { dataOf, homeOf } from '../../state/task-data.ts';
import { restartsInPlace } from '../../state/in-place.ts';
import type { StateView } from '../../state/view.ts';
import { rivalsOf } from '../replacement/claims.ts';
import { isGuardedFrom } from '../replacement/held-rollouts.ts';
import { recallTask } from '../replacement/replace.ts';
import { addressHolders } from '../scheduler/successor-fit.ts';
import { dirtyCheck } from '../update/dirty.ts';
import { nodeMismatch } from './constraint-enforcer.ts';
import { fenceEndsAt } from './fencing.ts';
import { isLost } from './node-fit.ts';
import {
  eachService,
  finishPlan,
  newPlanBuilder,
  patchTask,
  type PlanBuilder,
  updateService,
  wakeBy,
} from './plan-builder.ts';
import { isLastRunOpen, withRunResumed } from './schedules.ts';
import { stopTimeMs } from '../../../model/pod.ts';
import { isServed } from '../../state/last-endpoints.ts';
import { wasWithdrawn } from '../../../model/slots/withdrawn.ts';

/** A stand-in that serves stays this long after the node's return, which may have been a reboot. */
const REPORT_MS = 5_000;

type Verdict = 'wait' | 'recall' | 'give-up';

export function planRecalls(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  const removed = new Set<Task>();
  for (const service of eachService(builder, view)) {
    let hasRecalled = false;
    // Oldest first, because a stand-in may have lost its node too.
    for (const task of recallableTasks(view, service.id).sort(byCreation)) {
      const verdict = removed.has(task) ? 'wait' : verdictOf(builder, view, task);
      if (verdict === 'give-up') patchTask(builder, task, { outage: 'given-up' });
      if (verdict === 'wait' && task.outage === 'recallable' && isDispensable(builder, view, service, task))
        patchTask(builder, task, { outage: 'dormant' });
      if (verdict !== 'recall') continue;
      const standIns = slotMates(view, service, task).filter((one) => byCreation(task, one) < 0);
      recallTask(builder, view, service, task, standIns);
      for (const one of standIns) removed.add(one);
      hasRecalled = true;
    }
    if (hasRecalled && service.scheduleStatus !== undefined && !isLastRunOpen(service.scheduleStatus))
      updateService(builder, withRunResumed(service));
  }
  return finishPlan(builder);
}

/** Whether the service has gone on without the task, which must then not become its last endpoint. */
function isDispensable(builder: PlanBuilder, view: StateView, service: Service, task: Task): boolean {
  const node = view.get('node', task.nodeId);
  if (node === undefined || !isLost(node) || !isServed(view, service)) return false;
  if (isDue(stateSince(node), OUTAGE_GRACE_MS, builder.context.nowMs)) return true;
  wakeBy(builder, stateSince(node) + OUTAGE_GRACE_MS);
  return false;
}

const tasksBySlot = newMemo<ReadonlyMap<string, readonly Task[]>>();

function slotMates(view: StateView, service: Service, task: Task): Task[] {
  const slots = tasksBySlot(view, service.id, () =>
    Map.groupBy(view.tasksOfService(service.id), (one) => slotKey(service, one)),
  );
  return (slots.get(slotKey(service, task)) ?? []).filter(
    (one) =>
      one !== task &&
      !hasLeftSlot(one) &&
      one.jobIteration === task.jobIteration &&
      !wasWithdrawn(service, one, task) &&
      !isGuardedFrom(service, task, one) &&
      !isGuardedFrom(service, one, task),
  );
}

/** A task that shares can go on only with its providers, and has to when they do. */
function verdictOf(builder: PlanBuilder, view: StateView, task: Task): Verdict {
  const own = ownVerdict(builder, view, task);
  const ofProviders = (task.providers ?? []).flatMap(({ taskId }): Verdict[] => {
    const provider = view.get('task', taskId);
    if (provider !== undefined && isDesired(provider)) return [];
    return [
      provider !== undefined && isRecallable(provider) ? verdictOf(builder, view, provider) : 'give-up',
    ];
  });
  if ([own, ...ofProviders].includes('give-up')) return 'give-up';
  return ofProviders.includes('wait') ? 'wait' : (ofProviders[0] ?? own);
}

function ownVerdict(builder: PlanBuilder, view: StateView, task: Task): Verdict {
  const { context } = builder;
  const [service, node] = [view.get('service', task.serviceId), view.get('node', task.nodeId)];
  if (service === undefined || node === undefined || !mayOutlastOutage(node)) return 'give-up';
  const { earlier = [], standIns = [] } = Object.groupBy(slotMates(view, service, task), (one) =>
    byCreation(one, task) < 0 ? 'earlier' : 'standIns',
  );
  if (earlier.some(isDesired) || !isStillWanted(service, task, standIns)) return 'give-up';
  const mayRunTwice = toleratesStandIn(view, service, task);
  const hasStoodIn = standIns.some(hasRun);
  if (hasStoodIn && !mayRunTwice) return 'give-up';
  const sinceMs = stateSince(node);
  if (isLost(node)) {
    const goneMs = isFenced(task.spec) ? fenceEndsAt(view, node, task, context) : null;
    const leaseEndMs = goneMs === null ? null : goneMs - stopTimeMs(task.spec) - FENCE_MARGIN_MS;
    const endMs = hasStoodIn ? surelyDueAt(sinceMs, OUTAGE_GRACE_MS, context) : leaseEndMs;
    if (endMs !== null && context.nowMs >= endMs) return 'give-up';
    if (endMs !== null) wakeBy(builder, endMs);
    return 'wait';
  }
  if (!mayRunTwice && standIns.some((one) => holdsPlace(one) && mayHaveStarted(one))) return 'give-up';
  // After a reboot, the daemon may be back before its engine.
  if (!hasStoodIn && node.description.isEngineAwaited && restartsInPlace(view, node, task)) {
    wakeBy(builder, context.nowMs + REPORT_MS);
    return 'wait';
  }
  if (isOutdated(view, service, task, standIns) || !hasItsPlace(view, service, node, task, standIns))
    return 'give-up';
  return returnVerdict(builder, node, task, standIns, mayRunTwice);
}

/** For a task that could go on, on a node that is back: when its stand-ins give way. */
function returnVerdict(
  builder: PlanBuilder,
  node: ClusterNode,
  task: Task,
  standIns: readonly Task[],
  mayRunTwice: boolean,
): Verdict {
  const { context } = builder;
  const sinceMs = stateSince(node);
  // A link that flaps would otherwise cost requests and a new stand-in each time.
  const { flappedAt = -Infinity } = node;
  const hasStandIn = mayRunTwice && standIns.some((one) => isDesired(one) && holdsPlace(one));
  if (hasStandIn && task.outage !== 'dormant' && !isDue(flappedAt, OUTAGE_GRACE_MS, context.nowMs)) {
    wakeBy(builder, flappedAt + OUTAGE_GRACE_MS);
    return 'wait';
  }
  if (!standIns.some(isServing)) return 'recall';
  if (isDue(sinceMs, REPORT_MS, context.nowMs)) return isUp({ status: task.status }) ? 'recall' : 'give-up';
  wakeBy(builder, sinceMs + REPORT_MS);
  return 'wait';
}

/** Whether the task would still be desired, had its node not been lost. */
function isStillWanted(service: Service, task: Task, standIns: readonly Task[]): boolean {
  const { spec, launch } = service;
  if (service.pendingDelete || task.jobIteration !== service.jobIteration || isGang(spec)) return false;
  if ((task.removedAt ?? task.eviction ?? task.preemptedBy) !== undefined) return false;
  const active = standIns.filter(isDesired);
  // A framework, or a client of Kubernetes' API, has seen the task end for good.
  if (task.finished === true) return (launch ?? spec.job ?? spec.unreachableGraceMs) === undefined;
  if (isGlobal(service)) return true;
  return active.length > 0 || (!isJob(spec) && standIns.some(({ finished }) => finished === true));
}

/** Asked only once the node is back, because an update may be rolled back until then. */
function isOutdated(view: StateView, service: Service, task: Task, standIns: readonly Task[]): boolean {
  const active = standIns.filter(isDesired);
  const hasSameSpec =
    active.length > 0 && active.every(({ specVersion }) => specVersion === task.specVersion);
  return !hasSameSpec && dirtyCheck(view, service)(task);
}

/** Whether the node still suits the task, and nothing has taken over its data, its claims or its address. */
function hasItsPlace(
  view: StateView,
  service: Service,
  node: ClusterNode,
  task: Task,
  standIns: readonly Task[],
): boolean {
  return (
    nodeMismatch(node, task) === null &&
    dataOf(view, task).every((data) => data.record === undefined || homeOf(data)?.id === node.id) &&
    addressHolders(view, task).length === 0 &&
    rivalsOf(view, view.derived(claimIndex), service, task).every(
      (one) => standIns.includes(one) || !isDesired(one),
    )
  );
}
