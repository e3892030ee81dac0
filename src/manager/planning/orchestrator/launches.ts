/**
 * The orchestrator of launches: stops their tasks, records how they ended, and removes those of a removed framework.
 * Invariants: no task is ever created here; an outcome is written once, and before the reaper can delete the task.
 */
import { STATUS_MESSAGE_LENGTH_MAX } from '../../../model/frameworks/limits.ts';
import type { LaunchOutcome, ServiceLaunch } from '../../../model/frameworks/objects.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { isStoppedByFence } from '../../../model/status/task-codes.ts';
import {
  awaitsNode,
  hasEnded,
  isActive,
  isCompleted,
  isOrphaned,
  isPastScheduling,
} from '../../../model/task-state.ts';
import { isDrained, isLost } from './node-fit.ts';
import { eachService, finishPlan, newPlanBuilder, type PlanBuilder, updateService } from './plan-builder.ts';
import { stopTask } from '../replacement/replace.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';

export function planLaunches(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    const { launch } = service;
    if (launch === undefined) continue;
    if (view.get('framework', launch.frameworkId) === undefined) {
      if (!service.pendingDelete) updateService(builder, { ...service, pendingDelete: true });
    } else if (launch.outcome === undefined) supervise(builder, view, service, launch);
  }
  return finishPlan(builder);
}

function supervise(builder: PlanBuilder, view: StateView, service: Service, launch: ServiceLaunch): void {
  const task = view.get('task', launch.taskId);
  const outcome = outcomeOf(view, service, launch, task);
  if (outcome !== null) {
    const message = outcome.message.slice(0, STATUS_MESSAGE_LENGTH_MAX);
    updateService(builder, { ...service, launch: { ...launch, outcome: { ...outcome, message } } });
    if (task !== undefined) stopTask(builder, view, task, 'ended', { finished: true });
  } else if (task !== undefined && isActive(task)) {
    const isEvicted = launch.stop === undefined && isDrained(view.get('node', launch.nodeId));
    if (isEvicted) updateService(builder, { ...service, launch: { ...launch, stop: 'node-drained' } });
    if (isEvicted || launch.stop !== undefined)
      stopTask(builder, view, task, launch.stop === 'requested' ? 'surplus' : 'drain');
  }
}

/** The outcome of a task that is being stopped; null for any other. */
function killing(service: Service, { stop }: ServiceLaunch, task: Task): LaunchOutcome | null {
  const state = 'killed';
  if (stop === 'requested') return { state, reason: stop, message: 'the framework killed it' };
  if (stop === 'node-drained') return { state, reason: stop, message: 'its node was drained' };
  if (service.pendingDelete) return { state, reason: 'removed', message: 'its service was removed' };
  // Only preemptions and evictions leave no mark on the service.
  return isActive(task) || task.eviction !== undefined
    ? null
    : { state, reason: 'preempted', message: 'a service needed its resources' };
}

function outcomeOf(
  view: StateView,
  service: Service,
  launch: ServiceLaunch,
  task: Task | undefined,
): LaunchOutcome | null {
  const lost = { state: 'lost', reason: 'node-lost', message: 'its node is down or was removed' } as const;
  if (task === undefined) return lost;
  const { error, message, container } = task.status;
  const killed = killing(service, launch, task);
  if (hasEnded(task) && !isOrphaned(task)) {
    const exit = container?.exitCode === undefined ? {} : { exitCode: container.exitCode };
    if (killed !== null) return { ...killed, ...exit };
    if (isStoppedByFence(task.status)) return { ...lost, message: error };
    return { state: isCompleted(task) ? 'finished' : 'failed', message: error || message, ...exit };
  }
  if (isOrphaned(task) || (isLost(view.get('node', launch.nodeId)) && !awaitsNode(task))) return lost;
  if (isPastScheduling(task)) return null;
  // It must not wait for its node, whose resources would be withheld from everyone meanwhile.
  return killed ?? (error === '' ? null : { state: 'lost', reason: 'unschedulable', message: error });
}
