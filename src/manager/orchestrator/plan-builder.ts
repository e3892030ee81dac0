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
}

export function newPlanBuilder(context: PlanContext): PlanBuilder {
  return { context, actions: [], notes: [], subject: '', wakes: new Map() };
}

export function finishPlan({ actions, notes, wakes }: PlanBuilder): Plan {
  let wakeAt: number | null = null;
  for (const at of wakes.values()) wakeAt = earlier(wakeAt, at);
  return { actions, wakeAt, notes, wakes };
}

/** Yields the services to plan, setting each as the builder's subject. */
export function* eachService(draft: PlanBuilder, view: StateView): Generator<Service> {
  for (const service of servicesOf(view, draft.context)) {
    draft.subject = service.id;
    yield service;
  }
  draft.subject = '';
}

/** Requests that the current subject be planned again no later than `atMs`. */
export function wakeBy(draft: PlanBuilder, atMs: number): void {
  draft.wakes.set(draft.subject, Math.min(atMs, draft.wakes.get(draft.subject) ?? Infinity));
}

export function createTask(draft: PlanBuilder, task: Task): void {
  draft.actions.push({ kind: 'create', table: 'task', object: task });
}

export function patchTask(draft: PlanBuilder, task: Task, patch: TaskPatch): void {
  draft.actions.push({ kind: 'patch-task', id: task.id, patch, expect: null });
}

/** Raises the desired state, unless it is already that high. */
export function raiseDesired(draft: PlanBuilder, task: Task, desiredState: DesiredState): void {
  if (taskStateRank[task.desiredState] < taskStateRank[desiredState]) {
    patchTask(draft, task, { desiredState });
  }
}

/** Replaces the service; rejected if it has changed since it was read. */
export function updateService(draft: PlanBuilder, service: Service): void {
  draft.actions.push({ kind: 'update', table: 'service', object: service, expect: service.meta.version });
}
