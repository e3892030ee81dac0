/**
 * Runs the canaries of an update beside the old tasks, which the orchestrator keeps on the stable spec meanwhile.
 * Invariants:
 * 1. Before the promotion, no old task is stopped for a canary.
 * 2. A slot has at most one canary, and only while it is occupied.
 * 3. A canary's failure counts against the update for as long as it waits, not only for the monitor period.
 * 4. One plan stops the losing tasks and drops `canaryStatus`, so traffic switches at once.
 */
import {
  awaitsPromotion,
  canaryCount,
  type CanaryStatus,
  isCanary,
  stableService,
} from '../../../model/canary/status.ts';
import type { Service, Task, UpdateStatus } from '../../../model/objects.ts';
import { bestOf, drainingTask } from '../../../model/slots/slot-state.ts';
import { isActive, isUp } from '../../../model/task-state.ts';
import { policyFor } from '../../../model/workload/update-policy.ts';
import { isDue, laterThan } from '../../state/deadline.ts';
import { drainSlot } from '../orchestrator/drain.ts';
import { slotFacts } from '../orchestrator/slot-facts.ts';
import {
  eachService,
  finishPlan,
  newPlanBuilder,
  patchTask,
  type PlanBuilder,
  updateService,
  wakeBy,
} from '../orchestrator/plan-builder.ts';
import { restartCause, superviseSlot } from '../orchestrator/restart.ts';
import { isOccupied, type Slot } from '../../../model/slots/slot.ts';
import { canarySlotsOf, slotsOf } from '../orchestrator/slots.ts';
import { stopTask } from '../replacement/replace.ts';
import { addTask } from '../replacement/task-factory.ts';
import type { StateView } from '../../state/view.ts';
import { STARTING_MESSAGE, startingStatus } from './canary-changes.ts';
import { dirtyCheck } from './dirty.ts';
import { failureAction } from './failure-action.ts';
import { readProgress } from './progress.ts';
import { clearSlot } from './slot-step.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { Action } from '../../state/actions.ts';

/** Starts, replaces and watches canaries. Runs after the orchestrator, which fills the slots. */
export function planCanaries(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    if (service.canaryStatus !== undefined && awaitsPromotion(service) && !service.pendingDelete)
      planService(builder, view, service, service.canaryStatus);
  }
  return finishPlan(builder);
}

/** Carries out promotions and rollbacks. Runs before the updater, which continues in the same iteration. */
export function planCanaryEnds(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    if (service.pendingDelete) continue;
    if (service.canaryStatus?.state === 'promoted') promote(builder, view, service);
    else if (service.canaryStatus?.state === 'abandoned') abandon(builder, view, service);
  }
  return finishPlan(builder);
}

function planService(builder: PlanBuilder, view: StateView, service: Service, canary: CanaryStatus): void {
  const { nowMs } = builder.context;
  const update = service.updateStatus ?? startingStatus(service, nowMs);
  const slots = slotsOf(view, service).filter(isOccupied);
  clearOldSlots(builder, view, service, slots);
  const canaries = keptCanaries(builder, view, service, update, slots);
  const active = [...canaries.values()].flat();
  const { stableVersion } = canary;
  const starting = { state: 'starting', stableVersion } as const;
  const isWaiting = update.state === 'paused' || service.dependencyStatus?.hold !== undefined;
  const stopped = isWaiting ? service : afterFailures(builder, view, service, update, active);
  if (stopped !== null) {
    for (const task of active) {
      const cause = restartCause(view, task);
      // It may be the only task of its slot that works, so a drain must ask the budget.
      if (cause !== null) stopTask(builder, view, task, cause === 'drain' ? cause : 'surplus');
    }
    if (stopped === service) return;
    updateService(builder, awaitsPromotion(stopped) ? { ...stopped, canaryStatus: starting } : stopped);
    return;
  }
  runCanaries(builder, view, service, update, slots, canaries);
  const count = canaryCount(service.spec);
  const isReady = canaries.size === count && arePastMonitoring(builder, view, service, canaries);
  if (isReady === (canary.state === 'ready') && update === service.updateStatus) return;
  const message = isReady ? READY_MESSAGE : STARTING_MESSAGE;
  updateService(builder, {
    ...service,
    canaryStatus: isReady ? { state: 'ready', stableVersion, readyAt: nowMs } : starting,
    updateStatus: { ...update, message },
  });
}

const READY_MESSAGE = 'canaries ready, waiting for promotion';

function needsReplacement(view: StateView, task: Task): boolean {
  return restartCause(view, task) !== null;
}

/** The active canaries of each slot that has one, oldest first. None if it has ended for good. */
type Canaries = ReadonlyMap<number, readonly Task[]>;

/** Completes the start-first replacements of an update that this one superseded. */
function clearOldSlots(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  slots: readonly Slot[],
): void {
  const isDirty = dirtyCheck(view, stableService(service));
  for (const slot of slots)
    if (slot.active.length > 1) clearSlot(builder, view, service, slot, isDirty, null);
}

/** Stops the canaries that are outdated or too many, and returns the others. */
function keptCanaries(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  update: UpdateStatus,
  slots: readonly Slot[],
): Canaries {
  const isDirty = dirtyCheck(view, service);
  const occupied = new Set(slots.map(({ number }) => number));
  const count = canaryCount(service.spec);
  const kept = new Map<number, readonly Task[]>();
  for (const { number, tasks, active, finished } of canarySlotsOf(view, service)) {
    if (!occupied.has(number)) {
      for (const task of tasks) stopTask(builder, view, task, 'removal');
      continue;
    }
    const current = kept.size < count ? active.filter((task) => !isDirty(task)) : [];
    for (const task of active) if (!current.includes(task)) stopTask(builder, view, task, 'surplus');
    const hasEnded = finished?.update?.startedAt === update.startedAt && kept.size < count;
    if (current.length > 0 || hasEnded) kept.set(number, current);
  }
  return kept;
}

/** The service as paused or rolled back if too many canaries have failed; otherwise null. */
function afterFailures(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  update: UpdateStatus,
  active: readonly Task[],
): Service | null {
  const { startedAt } = update;
  // A canary that outlasted a pause has the mark of the earlier attempt.
  const marked = active.map((task) => {
    if (task.update?.startedAt === startedAt) return task;
    patchTask(builder, task, { update: { startedAt } });
    return { ...task, update: { startedAt } };
  });
  const failed = [...view.tasksOfService(service.id)].filter(
    (task) => !isActive(task) && task.update?.failedAt !== undefined,
  );
  const policy = { ...policyFor(service.spec, 'update'), restMs: 0, monitorMs: Infinity };
  const progress = readProgress(builder, service, update, policy, [...marked, ...failed], new Set(), false);
  return failureAction(
    builder,
    view,
    service,
    { ...update, slots: canaryCount(service.spec) },
    policy,
    progress,
  );
}

/** Replaces canaries as the orchestrator does other tasks, and starts the missing ones in the lowest slots. */
function runCanaries(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  { startedAt }: UpdateStatus,
  slots: readonly Slot[],
  canaries: Canaries,
): void {
  // Without the status, new tasks get the new spec.
  const { canaryStatus: _status, ...updated } = service;
  const steps = { ...builder, actions: [] as Action[] };
  for (const active of canaries.values()) {
    const leaving = drainingTask(active, slotFacts(view, updated));
    if (leaving !== undefined) drainSlot(steps, view, updated, active, leaving);
    else {
      superviseSlot(steps, view, updated, active);
      // A drain that was called off leaves two.
      const sound = active.filter((task) => !needsReplacement(view, task));
      const best = bestOf(sound);
      for (const task of sound) if (task !== best) stopTask(steps, view, task, 'surplus');
    }
  }
  const free = slots.filter(({ number }) => !canaries.has(number));
  for (const { number: slot } of free.slice(0, canaryCount(service.spec) - canaries.size))
    addTask(steps, view, updated, { slot, nodeId: '' });
  // Replacements are marked too, so that their failures count.
  for (const action of steps.actions) {
    if (action.kind !== 'create' || action.table !== 'task') builder.actions.push(action);
    else builder.actions.push({ ...action, object: { ...action.object, update: { startedAt } } });
  }
}

/** Whether each slot has a canary that has been up for the monitor period. */
function arePastMonitoring(
  builder: PlanBuilder,
  view: StateView,
  { spec, updateStatus }: Service,
  canaries: Canaries,
): boolean {
  const { nowMs } = builder.context;
  const { monitorMs } = policyFor(spec, 'update');
  let isPast = true;
  for (const active of canaries.values()) {
    const task = active.find((one) => isUp(one) && !needsReplacement(view, one));
    if (task === undefined) return false;
    // The mark of a task that has just come up is written by this plan. One that came up too late gets none.
    const mark = task.update?.startedAt === updateStatus?.startedAt ? task.update : undefined;
    const since = mark?.runningAt ?? (mark?.failedAt === undefined ? nowMs : task.meta.updatedAt);
    if (isDue(since, monitorMs, nowMs)) continue;
    wakeBy(builder, since + monitorMs);
    isPast = false;
  }
  return isPast;
}

/** Each canary that is up takes over its slot. The updater then rolls the other slots, and counts failures from zero. */
function promote(builder: PlanBuilder, view: StateView, service: Service): void {
  const taken = new Set<number>();
  for (const { number, active } of canarySlotsOf(view, service)) {
    if (active.some(isUp)) taken.add(number);
    else for (const task of active) stopTask(builder, view, task, 'surplus');
  }
  for (const { number, active } of slotsOf(view, service))
    if (taken.has(number)) for (const task of active) stopTask(builder, view, task, 'update');
  const { canaryStatus: _ended, ...rest } = service;
  const startedAt = laterThan(service.updateStatus?.startedAt, builder.context.nowMs);
  updateService(builder, {
    ...rest,
    updateStatus: { state: 'updating', startedAt, message: 'update in progress' },
  });
}

function abandon(builder: PlanBuilder, view: StateView, service: Service): void {
  for (const task of view.tasksOfService(service.id))
    if (isCanary(service, task)) stopTask(builder, view, task, 'surplus');
  const { canaryStatus: _ended, ...rest } = service;
  updateService(builder, rest);
}
