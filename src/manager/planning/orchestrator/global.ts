/**
 * The orchestrator for global services: one task on each eligible node.
 * Invariants:
 * - A task has slot 0, and its node is set at creation.
 * - The task is shut down on a node that is DOWN, drained, or excluded by constraints, platforms or `no-execute`,
 *   unless it waits for that node (unreachable.ts).
 * - A node that is paused, lacks the runtime or is ruled out by other taints keeps its running task but gets no new one.
 *   A pause does not hold for a DaemonSet.
 */
import type { NodeId } from '../../../model/ids.ts';
import type { ClusterNode, Service, Task } from '../../../model/objects.ts';
import { awaitsNode, hasEnded } from '../../../model/task-state.ts';
import { stopTask } from '../replacement/replace.ts';
import { addTask } from '../replacement/task-factory.ts';
import type { Plan, PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { eachService, finishPlan, newPlanBuilder, type PlanBuilder } from './plan-builder.ts';
import { isDrained, isLost } from './node-fit.ts';
import { removeAllTasks } from './replicated.ts';
import { closeSlot, restartCause, superviseSlot } from './restart.ts';
import { isOccupied, type Slot } from '../../../model/slots/slot.ts';
import { slotsOf } from './slots.ts';
import { releasedTemplate } from '../../../model/status/dependency-status.ts';
import { closedNodeCheck } from '../../../model/placement/closed-nodes.ts';
import { evictingTaint } from '../../../model/placement/taints.ts';
import { taintIndex } from '../../state/taint-index.ts';
import { placementCheck } from '../../../model/placement/requirements.ts';

/** What a global service does on a node: run a task, keep an existing task but add none, or stop its task. */
export type NodeVerdict = 'run' | 'keep' | 'stop';

/** Returns a function that gives the service's verdict for a node. */
export function nodeVerdict(view: StateView, service: Service): (node: ClusterNode) => NodeVerdict {
  const { placement } = releasedTemplate(service).task;
  const fits = placementCheck(placement);
  const { tolerations } = placement;
  const isClosed = closedNodeCheck(service, tolerations === undefined ? [] : view.derived(taintIndex).taints);
  return (node) => {
    const { taints } = node.spec;
    if (isLost(node) || isDrained(node) || !fits(node) || evictingTaint(taints, tolerations)) return 'stop';
    return isClosed(node) ? 'keep' : 'run';
  };
}

export function planGlobal(view: StateView, context: PlanContext): Plan {
  const builder = newPlanBuilder(context);
  for (const service of eachService(builder, view)) {
    if (service.spec.mode.kind !== 'global') continue;
    if (service.pendingDelete) removeAllTasks(builder, view, service);
    else planService(builder, view, service);
  }
  return finishPlan(builder);
}

function planService(builder: PlanBuilder, view: StateView, service: Service): void {
  const verdictOf = nodeVerdict(view, service);
  const slots = new Map<string, Slot>(slotsOf(view, service).map((slot) => [slot.key, slot]));
  for (const node of view.all('node')) {
    const slot = slots.get(node.id);
    slots.delete(node.id);
    planNode(builder, view, service, node.id, slot, verdictOf(node));
  }
  // The remaining slots belong to removed nodes.
  for (const slot of slots.values()) leaveNode(builder, view, slot.active, 'stop');
}

function planNode(
  builder: PlanBuilder,
  view: StateView,
  service: Service,
  nodeId: NodeId,
  slot: Slot | undefined,
  verdict: NodeVerdict,
): void {
  if (verdict !== 'run') leaveNode(builder, view, slot?.active ?? [], verdict);
  else if (slot !== undefined && isOccupied(slot)) {
    if (!superviseSlot(builder, view, service, slot.active)) closeSlot(builder, view, slot);
  } else addTask(builder, view, service, { slot: 0, nodeId });
}

/** One that waits for an object can start only as a new task. */
function isSpent(task: Task): boolean {
  return hasEnded(task) || task.removedAt !== undefined || task.spec.waitsFor !== undefined;
}

/** Stops the tasks on a node that gets no new one. It may keep those that could still run. */
export function leaveNode(
  builder: PlanBuilder,
  view: StateView,
  active: readonly Task[],
  verdict: Exclude<NodeVerdict, 'run'>,
): void {
  for (const task of active)
    if ((verdict === 'stop' && !awaitsNode(task)) || isSpent(task))
      stopTask(builder, view, task, restartCause(view, task) ?? 'eviction');
}
