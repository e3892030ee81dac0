/**
 * Disruption budgets: whether ready tasks may stop. Nothing is stored; the ready tasks are counted.
 * Invariant: a budget is charged only for a slot that loses its last ready task.
 */
import type { ServiceId, TaskId } from '../../../model/ids.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { isLive } from '../../../model/task-state.ts';
import { requiredTasks } from '../../../model/workload/rollout-limits.ts';
import type { DisruptionBudget } from '../../../model/workload/rollout.ts';
import { isDrained, isLost } from '../orchestrator/node-fit.ts';
import type { BudgetLedger } from '../orchestrator/plan-builder.ts';
import { isAvailable } from '../orchestrator/slots.ts';
import { budgetGroupOf, budgetGroups } from '../../state/budget-groups.ts';
import { sharerIndex } from '../../state/sharer-index.ts';
import type { StateView } from '../../state/view.ts';
import { withCompanions } from './companions.ts';
import { type Rule, rules, type StopCause } from './rules.ts';
import type { Wait } from './wait.ts';
import { awaitsMove } from '../../state/volume-holds.ts';

/** A task that was removed or evicted runs until the next plan, but protects nothing. */
function counts(view: StateView, task: Task): boolean {
  return task.removedAt === undefined && isAvailable(view, task);
}

function readySlots(
  ledger: BudgetLedger,
  view: StateView,
  id: ServiceId,
): ReadonlyMap<number, readonly Task[]> {
  return ledger.ready.getOrInsertComputed(id, () =>
    Map.groupBy(
      [...view.tasksOfService(id)].filter((task) => counts(view, task)),
      ({ slot }) => slot,
    ),
  );
}

/** The state of one budget before the plan. */
interface Tally {
  readonly key: string;
  readonly owner: string;
  readonly total: number;
  readonly ready: number;
  readonly required: number;
}

function tally(ledger: BudgetLedger, view: StateView, service: Service, budget: DisruptionBudget): Tally {
  let [total, ready] = [0, 0];
  const budgets = [budget];
  for (const id of new Set([service.id, ...view.derived(budgetGroups).membersWith(service)])) {
    const { mode, disruptionBudget = budget } = view.get('service', id)?.spec ?? {};
    if (mode?.kind !== 'replicated') continue;
    budgets.push(disruptionBudget);
    total += mode.replicas;
    // The slots that scaling is about to remove protect nothing.
    ready += Math.min(readySlots(ledger, view, id).size, mode.replicas);
  }
  const owner = budget.group === undefined ? `service ${service.spec.name}` : `group ${budget.group}`;
  const key = budgetGroupOf(service) ?? service.id;
  return { key, owner, total, ready, required: Math.max(...budgets.map((one) => requiredTasks(one, total))) };
}

/** The budget of each slot that would lose its last ready task. A task may be listed more than once. */
function charges(ledger: BudgetLedger, view: StateView, tasks: readonly Task[]): Tally[] {
  const leaving = new Set<TaskId>();
  return tasks.flatMap((task) => {
    const service = view.get('service', task.serviceId);
    const budget = service?.spec.disruptionBudget;
    if (service === undefined || budget === undefined) return [];
    if (leaving.has(task.id) || ledger.stopped.has(task.id) || !counts(view, task)) return [];
    leaving.add(task.id);
    const slot = readySlots(ledger, view, service.id).get(task.slot) ?? [];
    const isCovered = slot.some(({ id }) => !leaving.has(id) && !ledger.stopped.has(id));
    return isCovered ? [] : tally(ledger, view, service, budget);
  });
}

/** A budget that does not allow these tasks to stop too; null if all do. */
export function exceededBudget(ledger: BudgetLedger, view: StateView, tasks: readonly Task[]): Tally | null {
  const all = charges(ledger, view, tasks);
  const byKey = Map.groupBy(all, ({ key }) => key);
  const lost = (key: string): number => (ledger.spent.get(key) ?? 0) + (byKey.get(key)?.length ?? 0);
  return all.find(({ key, ready, required }) => ready - lost(key) < required) ?? null;
}

/** Counts the tasks as stopped for the rest of the plan. */
export function spend(ledger: BudgetLedger, view: StateView, tasks: readonly Task[]): void {
  for (const { key } of charges(ledger, view, tasks)) ledger.spent.set(key, (ledger.spent.get(key) ?? 0) + 1);
  for (const { id } of tasks) ledger.stopped.add(id);
}

/** The tasks whose budgets must allow that `task` stops for this cause. */
export function chargedTasks(
  view: StateView,
  task: Task,
  cause: StopCause,
  together: Rule['together'] = rules[cause].together,
): readonly Task[] {
  if (!rules[cause].isBudgeted || !isLive(task)) return [];
  const mayBeForced = cause === 'drain' || cause === 'volume';
  if (mayBeForced && view.get('node', task.nodeId)?.spec.forceDrain === true) return [];
  // A gang has no budget, so only sharing can lead to another one.
  return view.derived(sharerIndex).mayLink(task) ? withCompanions(view, task, together) : [task];
}

/** The budget that keeps the task on its drained node; null if none does. It charges nothing to `ledger`. */
export function budgetWait(
  ledger: BudgetLedger,
  view: StateView,
  task: Task,
  together?: Rule['together'],
): Wait | null {
  const node = view.get('node', task.nodeId);
  if (!isDrained(node) || isLost(node) || awaitsMove(view, task, node)) return null;
  const blocker = exceededBudget(ledger, view, chargedTasks(view, task, 'drain', together));
  return blocker && { reason: 'budget', blocker, remedy: { kind: 'satisfy-budget' } };
}
