/**
 * The one place that releases a task to start. A task that may have to wait is created with desired state READY, so its
 * node can prepare it. It starts once its delay has passed, its turn has come, its predecessor is gone and no claim is in its way.
 */
import { STOP_WAIT_MS } from '../../../model/defaults.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { sharesLocalVolume } from '../../../model/placement/local-volumes.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { drainingOf, taskDraining } from '../../../model/routes/task-ports.ts';
import { isUpToDate } from '../../../model/task-currency.ts';
import { isDesired, isHeldBack, isReleased, mayHaveStarted } from '../../../model/task-state.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import { isDue } from '../../state/deadline.ts';
import { slotInTurn } from '../orchestrator/identity.ts';
import { isLost } from '../orchestrator/node-fit.ts';
import {
  eachService,
  finishPlan,
  newPlanBuilder,
  type PlanBuilder,
  wakeBy,
} from '../orchestrator/plan-builder.ts';
import { mayBeRunning, slotKey } from '../orchestrator/slots.ts';
import { claimIndex, ClaimIndex } from '../../state/claim-index.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import { withSelectorDraining } from '../../state/selected-ports.ts';
import type { StateView } from '../../state/view.ts';
import { earlierTasks, formerTasks, goneAt, isExclusive, rivalsOf } from './claims.ts';
import { takesTurns, yieldsTo } from './held-rollouts.ts';
import { awaitsRecovery } from './recovery.ts';
import { runningState } from './task-factory.ts';

export function planStarts(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  // The claims that this plan hands out.
  const taken = new ClaimIndex();
  for (const service of eachService(builder, view)) {
    if (service.pendingDelete) continue;
    const released = new Set<string>();
    const awaitsOldTasks = takesTurns(service) ? turnCheck(view, service) : recreationCheck(view, service);
    let turn: number | undefined;
    let started: ReadonlyMap<string, readonly Task[]> | undefined;
    for (const task of view.tasksOfService(service.id)) {
      if (!isHeldBack(task)) continue;
      if (awaitsOldTasks(task)) continue;
      if (task.awaitsTurn === true && task.slot > (turn ??= slotInTurn(view, service))) continue;
      // The next plan sees the task that this one released in its slot.
      if (released.has(placeOf(service, task)) && isExclusive(view, task)) continue;
      const earlier = needsEmptySlot(view, service, task)
        ? (started ??= startedTasks(view, service))
            .get(placeOf(service, task))
            ?.filter((other) => precedes(view, service, other, task))
        : undefined;
      const mayRun = (other: Task): boolean => awaits(builder, view, task, other);
      const isClaimed = (index: ClaimIndex): boolean => rivalsOf(view, index, service, task).some(mayRun);
      if (earlier?.some(mayRun) === true || isClaimed(view.derived(claimIndex)) || isClaimed(taken)) continue;
      if (earlierTasks(view, service, task).some(mayRun) || awaitsRecovery(builder, view, task)) continue;
      if (isDelayed(builder, view, service, task)) continue;
      const desiredState = runningState(service);
      builder.actions.push({ kind: 'patch-task', id: task.id, patch: { desiredState }, expect: null });
      released.add(placeOf(service, task));
      taken.add({ ...task, desiredState });
    }
  }
  return finishPlan(builder);
}

/** Returns a predicate for the tasks that wait for the other generation of their slot. */
function turnCheck(view: StateView, service: Service): (task: Task) => boolean {
  let slots: ReadonlyMap<number, readonly Task[]> | undefined;
  return (task) => {
    slots ??= Map.groupBy(view.tasksOfService(service.id), ({ slot }) => slot);
    return slots.get(task.slot)?.some((other) => yieldsTo(view, service, task, other)) === true;
  };
}

/** Returns a predicate for the new tasks that the strategy `recreate` holds, because an outdated one may still run. */
function recreationCheck(view: StateView, service: Service): (task: Task) => boolean {
  if (!updatePolicy(service).stopsAllFirst) return () => false;
  // One that stops for a new placement is up to date otherwise.
  const isDirty = (task: Task): boolean =>
    !isUpToDate(service, task) || (!isDesired(task) && task.specVersion !== service.specVersion);
  const hasOld = [...view.tasksOfService(service.id)].some(
    (task) => mayBeRunning(view, task) && isDirty(task),
  );
  return (task) => hasOld && !isDirty(task);
}

/** Whether the task waits for the earlier tasks of its slot, however long they take to stop. */
function needsEmptySlot(view: StateView, service: Service, task: Task): boolean {
  if (service.spec.identity !== undefined || isExclusive(view, task)) return true;
  const { pacing } = updatePolicy(service);
  return task.update !== undefined && task.delayedStart !== undefined && pacing === 'availability';
}

/** Whether `task`, which needs an empty slot, waits for `other` in its place. */
function precedes(view: StateView, service: Service, other: Task, task: Task): boolean {
  if (isExclusive(view, task)) return true;
  if (slotKey(service, other) !== slotKey(service, task)) return false;
  // An update keeps the old task until a surge's task is up, or the task that replaced that one.
  return service.spec.identity !== undefined || !isReleased(other);
}

/** The tasks that were released to start and have not stopped, by slot. Those of a removed slot or namesake are among them. */
function startedTasks(view: StateView, service: Service): ReadonlyMap<string, readonly Task[]> {
  // On a lost node, only claims and `earlierTasks` count.
  const inherited = formerTasks(view, service).filter(({ nodeId }) => !isLost(view.get('node', nodeId)));
  const tasks = [...view.tasksOfService(service.id), ...inherited].filter(mayHaveStarted);
  return Map.groupBy(tasks, (task) => placeOf(service, task));
}

/** Unlike `slotKey`, it is the same for a canary and the old task beside it. */
function placeOf(service: Service, task: Task): string {
  return isGlobal(service) ? task.nodeId : String(task.slot);
}

/** Whether `other` may still run. If so, the task's service is planned again when that may have changed. */
function awaits(builder: PlanBuilder, view: StateView, task: Task, other: Task): boolean {
  const endMs = goneAt(view, other, builder.context, task);
  if (endMs <= builder.context.nowMs) return false;
  if (endMs < Infinity) wakeBy(builder, endMs);
  if (other.serviceId !== task.serviceId) builder.blocked.add(task.serviceId);
  return true;
}

/** Whether the task waits for its restart delay, or for a predecessor that has no claim. */
function isDelayed(builder: PlanBuilder, view: StateView, service: Service, task: Task): boolean {
  if (task.delayedStart === undefined) return false;
  const { notBefore, afterTask } = task.delayedStart;
  const isWithin = (fromMs: number, periodMs: number): boolean => {
    if (isDue(fromMs, periodMs, builder.context.nowMs)) return false;
    wakeBy(builder, fromMs + periodMs);
    return true;
  };
  const { createdAt } = task.meta;
  if (isWithin(createdAt, notBefore - createdAt)) return true;
  const before = view.get('task', afterTask);
  if (before === undefined || !awaits(builder, view, task, before)) return false;
  if (isReleased(before) && slotKey(service, before) === slotKey(service, task)) return true;
  // Two tasks must not write to one volume, however long the old one takes to stop.
  if ((task.nodeId === '' || task.nodeId === before.nodeId) && sharesLocalVolume(task, before)) return true;
  // Without its engine, the node cannot stop it.
  if (view.get('node', before.nodeId)?.description.runtimes.includes(before.spec.runtime) === false)
    return false;
  const { endpointSpec } = withSelectorDraining(view, before);
  const drainMs = taskDraining(endpointSpec, drainingOf(service.spec))?.drainMs ?? 0;
  // An update may have kept the old task until this one was prepared.
  const isRestart = task.update === undefined && task.specVersion === before.specVersion;
  const fromMs = isRestart ? createdAt : Math.max(createdAt, before.meta.updatedAt);
  return isWithin(fromMs, STOP_WAIT_MS + drainMs);
}
