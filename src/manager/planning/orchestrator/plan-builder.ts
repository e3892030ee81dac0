/** A builder for plans, with helpers for the orchestrators' common actions. */
import type { NodeId, ServiceId, TaskId } from '../../../model/ids.ts';
import type { Service, Task } from '../../../model/objects.ts';
import type { Action, TaskPatch } from '../../state/actions.ts';
import { earlier, servicesOf, type Plan, type PlanContext, type PlanNote } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';

/** Collects one planner's actions, notes and deadlines. */
export interface PlanBuilder {
  readonly context: PlanContext;
  readonly actions: Action[];
  readonly notes: PlanNote[];
  /** The service or node being planned; '' if none. */
  subject: ServiceId | NodeId | '';
  readonly wakes: Map<string, number>;
  /** The length of each service's streak of failures, with those that this plan has counted. */
  readonly failures: Map<ServiceId, number>;
  readonly budgets: BudgetLedger;
  /** Caches by service and spec version whether any node could take a task. */
  readonly placeable: Map<string, boolean>;
  /** @see Plan.blocked */
  readonly blocked: Set<ServiceId>;
}

/** What a plan has taken from disruption budgets so far. */
export interface BudgetLedger {
  readonly stopped: Set<TaskId>;
  /** By budget, the slots that lose their ready task. */
  readonly spent: Map<string, number>;
  /** Caches each service's ready tasks by slot. */
  readonly ready: Map<ServiceId, ReadonlyMap<number, readonly Task[]>>;
}

/** An empty ledger, or a copy of `from`. */
export function newLedger(from?: BudgetLedger): BudgetLedger {
  return { stopped: new Set(from?.stopped), spent: new Map(from?.spent), ready: new Map(from?.ready) };
}

export function newPlanBuilder(context: PlanContext): PlanBuilder {
  return {
    context,
    actions: [],
    notes: [],
    subject: '',
    wakes: new Map(),
    failures: new Map(),
    budgets: newLedger(),
    placeable: new Map(),
    blocked: new Set(),
  };
}

export function finishPlan({ actions, notes, wakes, blocked }: PlanBuilder): Plan {
  let wakeAt: number | null = null;
  for (const at of wakes.values()) wakeAt = earlier(wakeAt, at);
  return { actions, wakeAt, notes, wakes, blocked };
}

/** Yields the services to plan, setting each as the builder's subject. */
export function* eachService(builder: PlanBuilder, view: StateView): Generator<Service> {
  for (const service of servicesOf(view, builder.context)) {
    builder.subject = service.id;
    yield service;
  }
  builder.subject = '';
}

/** Requests that the current subject be planned again no later than `atMs`. */
export function wakeBy(builder: PlanBuilder, atMs: number): void {
  builder.wakes.set(builder.subject, Math.min(atMs, builder.wakes.get(builder.subject) ?? Infinity));
}

/** Only ../replacement changes a desired state. */
export function patchTask(builder: PlanBuilder, task: Task, patch: Omit<TaskPatch, 'desiredState'>): void {
  builder.actions.push({ kind: 'patch-task', id: task.id, patch, expect: null });
}

/** Replaces the service; rejected if it has changed since it was read. */
export function updateService(builder: PlanBuilder, service: Service): void {
  builder.actions.push({ kind: 'update', table: 'service', object: service, expect: service.meta.version });
}
