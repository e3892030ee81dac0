/**
 * Disruption budgets: whether a drain, a move or a preemption may stop a ready task. Nothing is stored; the ready tasks are counted.
 * Invariant: a task that is not ready, or whose slot has another ready task elsewhere, is never held.
 */
import type { Service, Task } from '../../model/objects.ts';
import { requiredTasks } from '../../model/workload/rollout-limits.ts';
import { budgetGroupOf, budgetGroups } from '../state/budget-groups.ts';
import type { StateView } from '../state/view.ts';
import { isDrained } from './node-fit.ts';
import type { PlanBuilder } from './plan-builder.ts';
import { isAvailable } from './slots.ts';

/** The replicas of the service, or of its group, and the slots that have a ready task. */
function tally(view: StateView, service: Service): { readonly total: number; readonly ready: number } {
  let [total, ready] = [0, 0];
  for (const id of new Set([service.id, ...view.derived(budgetGroups).membersWith(service)])) {
    const mode = view.get('service', id)?.spec.mode;
    if (mode?.kind !== 'replicated') continue;
    const slots = new Set<number>();
    for (const task of view.tasksOfService(id)) if (isAvailable(view, task)) slots.add(task.slot);
    total += mode.replicas;
    // The slots that scaling is about to remove protect nothing.
    ready += Math.min(slots.size, mode.replicas);
  }
  return { total, ready };
}

/** How many ready tasks the service's budget lets stop. */
export function spareTasks(view: StateView, service: Service): number {
  const budget = service.spec.disruptionBudget;
  if (budget === undefined) return Infinity;
  const { total, ready } = tally(view, service);
  return ready - requiredTasks(budget, total);
}

/** Whether the budget lets one more ready task stop. If so, the rest of this plan counts that task as stopped. */
export function spendBudget(builder: PlanBuilder, view: StateView, service: Service): boolean {
  const budget = service.spec.disruptionBudget;
  if (budget === undefined) return true;
  const key = budgetGroupOf(service) ?? service.id;
  const { total, ready } = builder.budgets.get(key) ?? tally(view, service);
  const isAllowed = ready > requiredTasks(budget, total);
  builder.budgets.set(key, { total, ready: ready - Number(isAllowed) });
  return isAllowed;
}

/** Whether the task is ready on a drained node, and may stop only within its service's budget. */
export function isGuarded(view: StateView, { spec }: Service, task: Task): boolean {
  if (spec.disruptionBudget === undefined || !isAvailable(view, task)) return false;
  const node = view.get('node', task.nodeId);
  return isDrained(node) && node?.spec.forceDrain !== true;
}

/** Which budget keeps the task on its drained node, and why; null if none does. */
export function drainHold(view: StateView, task: Task): string | null {
  const service = view.get('service', task.serviceId);
  const budget = service?.spec.disruptionBudget;
  if (service === undefined || budget === undefined || !isGuarded(view, service, task)) return null;
  const { total, ready } = tally(view, service);
  const required = requiredTasks(budget, total);
  if (ready > required) return null;
  const owner = budget.group === undefined ? `service ${service.spec.name}` : `group ${budget.group}`;
  return `the disruption budget of ${owner} holds the drain: ${ready} of ${total} tasks ready, ${required} required`;
}
