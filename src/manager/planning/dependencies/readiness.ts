/** Decides whether one service, by its own tasks and update, meets the condition of a dependency. */
import { UPDATE_START_DEADLINE_MS } from '../../../model/defaults.ts';
import { isRollback, type Service, type Task } from '../../../model/objects.ts';
import { hasStartedProgram } from '../../../model/slots/task-phase.ts';
import { hasSucceededEarly, runFailure } from '../../../model/status/job-status.ts';
import { isPaused } from '../../../model/status/service-status.ts';
import { awaitsDependency } from '../../../model/status/task-codes.ts';
import { isGlobal, isJob } from '../../../model/workload/service-mode.ts';
import type { DependencyCondition } from '../../../model/stack/dependencies.ts';
import { findCondition } from '../../../model/status/conditions.ts';
import {
  awaitsNode,
  awaitsRelease,
  hasEnded,
  hasLeftSlot,
  isActive,
  isCompleted,
  isReleased,
  isUp,
} from '../../../model/task-state.ts';
import { isDue } from '../../state/deadline.ts';
import { crashingMember, restartsOf } from '../../../model/status/restarts.ts';
import { isOfEarlierRun } from '../../../model/slots/kept-container.ts';
import { policyFor } from '../../../model/workload/update-policy.ts';
import { isOverdue } from '../../../model/workload/slow-start.ts';
import { isKeptUnhealthy } from '../../../model/workload/unhealthy.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { nodeVerdict } from '../orchestrator/global.ts';
import { restartCause } from '../orchestrator/restart.ts';
import { byCreation, slotKey } from '../../../model/slots/slot.ts';
import type { StateView } from '../../state/view.ts';
import { dirtyCheck } from '../update/dirty.ts';
import { stableService } from '../../../model/canary/status.ts';
import { isExternal } from '../../../model/network/selector.ts';
import { selectedServices, selectedTasks } from '../../state/selector-index.ts';

export type Readiness =
  | { readonly state: 'ready' }
  /** `goal` replaces the condition in the message. At `wakeAt` the state may change by time alone. */
  | { readonly state: 'waiting'; readonly goal?: string; readonly wakeAt?: number }
  | { readonly state: 'failing' | 'failed'; readonly cause: string; readonly wakeAt?: number };

export const READY: Readiness = { state: 'ready' };
export const UPDATING: Readiness = { state: 'waiting', goal: 'finish its update' };

/** Orders the states from good to bad. */
export const SEVERITY = { ready: 0, waiting: 1, failing: 2, failed: 3 } as const;

/** Failed tasks in a slot from which it counts as failing even while the next one starts. */
const REPEATED_FAILURES = 2;

export function readinessOf(
  view: StateView,
  service: Service,
  condition: DependencyCondition,
  nowMs: number,
): Readiness {
  const { scheduleStatus, updateStatus } = service;
  if (service.spec.selector !== undefined)
    return isExternal(service.spec.selector) ? READY : readinessOfSelection(view, service, condition);
  if (scheduleStatus !== undefined && scheduleStatus.lastRun === undefined)
    return condition === 'completed' ? { state: 'waiting', goal: 'complete its first run' } : READY;
  if (hasSucceededEarly(service)) return READY;
  // Ready canaries may wait for days, and the old tasks serve meanwhile.
  if (service.canaryStatus?.state === 'ready')
    return readinessOfTasks(view, stableService(service), condition, nowMs);
  const own = readinessOfTasks(view, service, condition, nowMs);
  const failure = scheduleStatus === undefined && own.state !== 'ready' ? runFailure(service) : null;
  if (failure !== null) return { state: 'failed', cause: 'cause' in own ? own.cause : failure };
  if (updateStatus === undefined || updateStatus.completedAt !== undefined || isJob(service.spec)) return own;
  if (own.state === 'ready' && releasesEarly(service)) return own;
  // Tasks that have completed cannot fail any more, so there is nothing left to monitor.
  const mayBeOver = own.state === 'ready' && updateStatus.state !== 'rollback_started';
  if (mayBeOver && readinessOfTasks(view, service, 'completed', nowMs).state === 'ready') return own;
  if (isPaused(updateStatus)) return { cause: updateStatus.message, ...own, state: 'failed' };
  return own.state === 'ready' ? UPDATING : own;
}

/**
 * A rollback, or an update with `failure_action: rollback`, keeps the dependants on their old version.
 * A safe update does not, although it may be undone too (ADR 143).
 */
function releasesEarly({ spec, updateStatus }: Service): boolean {
  const holdsDependants = policyFor(spec, 'update').failureAction === 'rollback' || isRollback(updateStatus);
  return traitsOf(spec).releasesDependantsEarly && !holdsDependants;
}

/** A selector service can be used as soon as one of its tasks can. */
function readinessOfSelection(view: StateView, { spec }: Service, condition: DependencyCondition): Readiness {
  if (condition === 'completed') return { state: 'failed', cause: 'a selector service never completes' };
  const meets = (task: Task): boolean =>
    condition === 'started' ? isActive(task) && hasStartedProgram(task) : isHealthy(view, task);
  if (selectedTasks(view, spec).some(meets)) return READY;
  return selectedServices(view, spec).length === 0 ? failing('it selects nothing') : WAITING;
}

function readinessOfTasks(
  view: StateView,
  service: Service,
  condition: DependencyCondition,
  nowMs: number,
): Readiness {
  const { slots, needed } = currentSlots(view, service, condition);
  if (needed === 0 && isGlobal(service)) return { state: 'failing', cause: 'no node can run it' };
  let ready = 0;
  let worst: Readiness = service.updateStatus?.state === 'updating' ? updating(condition) : WAITING;
  for (const tasks of slots) {
    const slot = readinessOfSlot(view, service, tasks, condition, nowMs);
    if (slot.state === 'ready') ready++;
    else if (slot.state === 'waiting' && worst.state === 'waiting')
      worst = { ...worst, wakeAt: Math.min(slot.wakeAt ?? Infinity, worst.wakeAt ?? Infinity) };
    else if (SEVERITY[slot.state] > SEVERITY[worst.state]) worst = slot;
  }
  return ready >= needed ? READY : worst;
}

const WAITING: Readiness = { state: 'waiting' };

function updating(condition: DependencyCondition): Readiness {
  return condition === 'completed' ? WAITING : UPDATING;
}

/** The up-to-date tasks of each slot, oldest first, and the number of slots that must meet the condition. */
function currentSlots(
  view: StateView,
  service: Service,
  condition: DependencyCondition,
): { readonly slots: readonly Task[][]; readonly needed: number } {
  const { mode } = service.spec;
  const isOutdated = isJob(service.spec) ? (): boolean => false : dirtyCheck(view, service);
  const slots = new Map<string, Task[]>();
  for (const task of [...view.tasksOfService(service.id)].sort(byCreation)) {
    if (hasLeftSlot(task) || task.jobIteration !== service.jobIteration) continue;
    const key = slotKey(service, task);
    const before = slots.get(key) ?? [];
    // What ended before another spec was tried proves nothing, even if the spec has returned since.
    // Nor does the run before a stop.
    const isPast = isOutdated(task) || isOfEarlierRun(task);
    slots.set(key, isPast ? before.filter(isActive) : [...before, task]);
  }
  if (mode.kind === 'replicated') return { slots: [...slots.values()], needed: mode.replicas };
  if (mode.kind === 'replicated-job') {
    const { totalCompletions: total, maxConcurrent } = mode;
    const needed = condition === 'completed' ? total : Math.min(total, maxConcurrent || total);
    return { slots: [...slots.values()], needed };
  }
  const verdictOf = nodeVerdict(view, service);
  // A node that joined after a scheduled run has no part in it.
  const hasEnded = service.scheduleStatus?.lastRun?.endedAt !== undefined;
  const mayComplete = (id: string): boolean =>
    condition === 'completed' && slots.get(id)?.some(awaitsNode) === true;
  const nodes = [...view.all('node')]
    .filter((node) => (hasEnded ? slots.has(node.id) : verdictOf(node) === 'run' || mayComplete(node.id)))
    .sort((a, b) => (a.id < b.id ? -1 : 1));
  return { slots: nodes.map(({ id }) => slots.get(id) ?? []), needed: nodes.length };
}

function readinessOfSlot(
  view: StateView,
  service: Service,
  tasks: readonly Task[],
  condition: DependencyCondition,
  nowMs: number,
): Readiness {
  const last = tasks.at(-1);
  if (last === undefined) return WAITING;
  const isFinal = condition !== 'healthy' || isJob(service.spec) || last.finished === true;
  if (isCompleted(last) && isFinal) return READY;
  if (condition === 'started' && tasks.some(hasStartedProgram)) return READY;
  const healthy = condition === 'healthy' ? tasks.find((task) => isHealthy(view, task)) : undefined;
  if (healthy !== undefined) return readinessOfHealthy(service, healthy, nowMs);
  if (last.finished === true)
    return { state: 'failed', cause: last.status.error || 'its task ended and is not restarted' };
  if (condition === 'healthy' && (isOverdue(last) || isKeptUnhealthy(last)))
    return { state: 'failed', cause: last.status.error };
  return troubleOf(tasks, last, nowMs);
}

/** Without a check, a program that exits at once is up for a moment, which must not release its dependants. */
function readinessOfHealthy({ spec }: Service, task: Task, nowMs: number): Readiness {
  if (task.status.healthy !== undefined || !traitsOf(spec).monitorsUnchecked) return READY;
  const [since, { monitorMs }] = [monitoredSince(task), policyFor(spec, 'update')];
  return isDue(since, monitorMs, nowMs) ? READY : { state: 'waiting', wakeAt: since + monitorMs };
}

/** When the monitor period of a task that is up began, at the latest, by a leader's clock. */
export function monitoredSince({ status, update, meta }: Task): number {
  return (restartsOf(status) > 0 ? undefined : update?.runningAt) ?? meta.updatedAt;
}

export function isHealthy(view: StateView, task: Task): boolean {
  return isReleased(task) && isUp(task) && restartCause(view, task) === null;
}

/** Whether a slot that is not ready is failing, or only needs time. `last` is its newest task. */
function troubleOf(tasks: readonly Task[], last: Task, nowMs: number): Readiness {
  // The plan that ends a hold still sees the tasks as they were held.
  if (awaitsDependency(last.status)) return WAITING;
  const blocked = findCondition(last, 'Blocked');
  if (blocked !== undefined && blocked.reason !== 'NotReady') return failing(blocked.message);
  if (crashingMember(last.status) !== undefined) return failing(last.status.error);
  // A job may run for as long as it needs.
  if (isUp(last)) return WAITING;
  const failed = tasks.filter((task) => findCondition(task, 'Failed') !== undefined);
  const isRestarting = awaitsRelease(last) || hasEnded(last);
  if (failed.length >= (isRestarting ? 1 : REPEATED_FAILURES))
    return failing(failed.at(-1)?.status.error ?? '');
  const { updatedAt } = last.meta;
  if (isDue(updatedAt, UPDATE_START_DEADLINE_MS, nowMs))
    return failing(last.status.error || 'its task makes no progress');
  return { state: 'waiting', wakeAt: updatedAt + UPDATE_START_DEADLINE_MS };
}

function failing(cause: string): Readiness {
  return { state: 'failing', cause };
}
