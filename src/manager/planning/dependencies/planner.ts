/**
 * The planner of dependencies: releases held services whose dependencies are ready, restarts those whose dependency was
 * updated, and records what the others wait for. Its only state is `service.dependencyStatus`.
 * Invariants:
 * 1. It never begins a hold. Only a change of the service does (orchestrator/hold.ts), so the trouble of a dependency
 *    never stops a released service from being repaired, drained or scaled.
 * 2. A task is held exactly while its service holds new tasks, and never starts with a superseded spec.
 *
 * @see docs/internals/adr/0047-dependencies.md
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { ServiceId } from '../../../model/ids.ts';
import type { Service } from '../../../model/objects.ts';
import { type DependencyWait, withDependencyStatus } from '../../../model/status/dependency-status.ts';
import { automaticRefusal } from '../../admission/spec-checks.ts';
import {
  finishPlan,
  newPlanBuilder,
  patchTask,
  updateService,
  wakeBy,
} from '../orchestrator/plan-builder.ts';
import { stopTask } from '../replacement/replace.ts';
import { initialStatus } from '../replacement/task-factory.ts';
import { dependencyIndex } from '../../state/dependency-index.ts';
import { type Plan, type PlanContext, servicesOf } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { blockerOf, rollbacksOf, type Survey, withoutDeadlock } from './blockers.ts';
import { currentDigests, owesRestart, restarted, sparedInTurn } from './restarts.ts';

/** How often one plan looks at a service. The next plan continues, because a changed service marks its watchers. */
const VISITS_MAX = 4;
/** No change marks a service whose release was refused, so it is checked again at this interval. */
const RECHECK_MS = 5_000;

/** Must precede the orchestrators and the updater, so that they act on a release in the same iteration. */
export function planDependencies(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  const survey: Survey = { view, builder, changed: new Map(), readiness: new WeakMap() };
  const { heldTasks, watchers } = view.derived(dependencyIndex);
  const queue = new Set<ServiceId>();
  for (const { id, spec, dependencyStatus } of servicesOf(view, context))
    if ((spec.dependsOn ?? dependencyStatus) !== undefined || heldTasks.get(id).size > 0) queue.add(id);
  const visits = new Map<ServiceId, number>();
  for (const id of queue) {
    queue.delete(id);
    const service = survey.changed.get(id) ?? view.get('service', id);
    if (service === undefined || service.pendingDelete) continue;
    visits.set(id, (visits.get(id) ?? 0) + 1);
    builder.subject = id;
    const next = nextState(survey, service);
    if (deepEqual(next.dependencyStatus, service.dependencyStatus)) continue;
    survey.changed.set(id, next);
    // Trouble, and its end, reach the end of a chain in one plan.
    for (const watcher of watchers.get(service.spec.name))
      if ((visits.get(watcher) ?? 0) < VISITS_MAX) queue.add(watcher);
  }
  for (const service of survey.changed.values()) updateService(builder, service);
  for (const id of visits.keys()) planHeldTasks(survey, id);
  return finishPlan(builder);
}

function nextState(survey: Survey, service: Service): Service {
  const { view, builder } = survey;
  const { hold } = service.dependencyStatus ?? {};
  const caughtUp = (): Service =>
    withDependencyStatus(service, { hold: undefined, wait: undefined, seen: currentDigests(view, service) });
  if (hold === undefined && !owesRestart(view, service)) return caughtUp();
  // A restart must not supersede the service's own update, nor resume a paused one.
  if (hold === undefined && isUpdateOpen(service)) return withDependencyStatus(service, { wait: undefined });
  const blocker = blockerOf(survey, service);
  const wait = (blocker && withoutDeadlock(survey, service, blocker)) ?? refusedRelease(survey, service);
  if (wait !== undefined) {
    const known = hold && {
      ...hold,
      earlierRollbacks: hold.earlierRollbacks ?? rollbacksOf(survey, service),
    };
    return withDependencyStatus(service, { hold: known, wait });
  }
  const fields = { service: service.spec.name };
  if (hold === undefined) {
    builder.notes.push({ message: 'restarting a service after an update of its dependency', fields });
    const spared = sparedInTurn(view, service);
    return withDependencyStatus(restarted(caughtUp(), builder.context.nowMs), { spared });
  }
  if (blocker !== undefined) {
    builder.notes.push({ message: 'updating a service before a dependency that needs its place', fields });
    // `seen` stays, so that a restart after the dependency's update is still due.
    return nextState(survey, withDependencyStatus(service, { hold: undefined, wait: undefined }));
  }
  builder.notes.push({ message: 'dependencies are ready', fields });
  return caughtUp();
}

/** A held update is checked again before its release, because the cluster may have changed since it was admitted. */
function refusedRelease({ view, builder }: Survey, service: Service): DependencyWait | undefined {
  const task = service.dependencyStatus?.hold?.released?.task;
  if (task === undefined) return undefined;
  const problem = automaticRefusal(view, { ...service, spec: { ...service.spec, task } }, service);
  if (problem === null) return undefined;
  wakeBy(builder, builder.context.nowMs + RECHECK_MS);
  return {
    state: 'failed',
    service: service.spec.name,
    message: 'waiting until its tasks can start',
    problem,
  };
}

function isUpdateOpen({ updateStatus, spec, specVersion, dependencyStatus }: Service): boolean {
  // A restart that failed is tried again after the dependency's next update, which may be the fix.
  if (updateStatus?.state === 'paused' && dependencyStatus?.restartVersion === specVersion) return false;
  const isUpdated = spec.mode.kind === 'replicated' || spec.mode.kind === 'global';
  return isUpdated && updateStatus !== undefined && updateStatus.completedAt === undefined;
}

/** Gives the service's held tasks the status that a new task would get, which releases them if the hold has ended. */
function planHeldTasks({ view, builder, changed }: Survey, id: ServiceId): void {
  const service = changed.get(id) ?? view.get('service', id);
  if (service === undefined) return;
  const status = initialStatus(service, builder.context.nowMs);
  for (const taskId of view.derived(dependencyIndex).heldTasks.get(id)) {
    const task = view.get('task', taskId);
    if (task === undefined) continue;
    // The orchestrator creates it again from the current spec.
    if (task.specVersion !== service.specVersion || task.jobIteration !== service.jobIteration)
      stopTask(builder, view, task, 'removal');
    else if (task.status.message !== status.message || task.status.error !== status.error)
      patchTask(builder, task, { status });
  }
}
