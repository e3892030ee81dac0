/** A builder for plans, with helpers for the orchestrators' common actions. */
import type { NodeId, ServiceId } from '../../model/ids.ts';
import type { Service, Task } from '../../model/objects.ts';
import { taskStateRank, type DesiredState } from '../../model/task-state.ts';
import type { Action, TaskPatch } from '../state/actions.ts';
import { earlier, servicesOf, type Plan, type PlanContext, type PlanNote } from '../state/planner.ts';
import type { StateView } from '../state/view.ts';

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
  /** The tasks that each disruption budget counts, without the ready ones that this plan stops. */
  readonly budgets: Map<string, { readonly total: number; readonly ready: number }>;
}

export function newPlanBuilder(context: PlanContext): PlanBuilder {
  return {
    context,
    actions: [],
    notes: [],
    subject: '',
    wakes: new Map(),
    failures: new Map(),
    budgets: new Map(),
  };
}

export function finishPlan({ actions, notes, wakes }: PlanBuilder): Plan {
  let wakeAt: number | null = null;
  for (const at of wakes.values()) wakeAt = earlier(wakeAt, at);
  return { actions, wakeAt, notes, wakes };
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

export function createTask(builder: PlanBuilder, task: Task): void {
  builder.actions.push({ kind: 'create', table: 'task', object: task });
}

export function patchTask(builder: PlanBuilder, task: Task, patch: TaskPatch): void {
  builder.actions.push({ kind: 'patch-task', id: task.id, patch, expect: null });
}

/** Raises the desired state, unless it is already that high. */
export function raiseDesired(builder: PlanBuilder, task: Task, desiredState: DesiredState): void {
  if (taskStateRank[task.desiredState] < taskStateRank[desiredState]) {
    patchTask(builder, task, { desiredState });
  }
}

/** Replaces the service; rejected if it has changed since it was read. */
export function updateService(builder: PlanBuilder, service: Service): void {
  builder.actions.push({ kind: 'update', table: 'service', object: service, expect: service.meta.version });
}
