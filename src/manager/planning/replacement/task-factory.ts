/** Creates tasks. A new task carries its service's spec, or the previous one while dependencies hold an update. */
import { newId, type NodeId, type TaskId } from '../../../model/ids.ts';
import { STACK_LABEL } from '../../../model/meta.ts';
import type { RestartHistory, Service, Task, TaskStatus, TaskUpdateMark } from '../../../model/objects.ts';
import { storedWith } from '../../../model/status/codes.ts';
import { holdsNewTasks, releasedTemplate } from '../../../model/status/dependency-status.ts';
import type { TaskOrigin } from '../../../model/status/task-origin.ts';
import { codedMessage, errorWithCode } from '../../../model/status/texts.ts';
import { runningState } from '../../../model/workload/service-mode.ts';
import { updatePolicy } from '../../../model/workload/update-policy.ts';
import { startsNoTask } from '../../../model/stack/stopped.ts';
import type { PlanBuilder } from '../orchestrator/plan-builder.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { PlanContext } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { mayMeetClaim } from './claims.ts';
import { awaitedPredecessor, formerWriters } from '../../state/former-writers.ts';
import { takesTurns } from './held-rollouts.ts';
import { lastingHostname, slotHostname } from './hostnames.ts';
import { taskLabels } from './version-labels.ts';

/** The fields that the caller chooses; the rest come from the service. */
export interface TaskRequest extends Pick<Task, 'awaitsTurn'> {
  readonly slot: number;
  /** '' leaves the choice to the scheduler. */
  readonly nodeId: NodeId | '';
  readonly delayedStart?: NonNullable<Task['delayedStart']>;
  readonly restarts?: RestartHistory;
  readonly update?: TaskUpdateMark;
  /** The task that this one replaces in a rebalancing move. */
  readonly movedFrom?: TaskId;
  readonly origin?: TaskOrigin;
}

/** Adds a task to the plan. */
export function addTask(builder: PlanBuilder, view: StateView, service: Service, request: TaskRequest): Task {
  const object = newTask(view, service, request, builder.context);
  builder.actions.push({ kind: 'create', table: 'task', object });
  return object;
}

/** A task in state NEW, stamped with the plan's time. If it may have to wait, `planStarts` releases it. */
export function newTask(view: StateView, service: Service, request: TaskRequest, context: PlanContext): Task {
  const { spec } = service;
  const template = releasedTemplate(service);
  const waits =
    request.delayedStart !== undefined ||
    updatePolicy(service).stopsAllFirst ||
    takesTurns(service) ||
    startsNoTask(spec) ||
    mayMeetClaim(view, service, template.task) ||
    awaitedPredecessor(view, service) !== undefined;
  const revision = view.get('stack', spec.labels[STACK_LABEL] ?? '')?.revision;
  return heldIfNeeded(view, {
    id: newId<TaskId>(context.random),
    meta: { version: 0, createdAt: context.nowMs, updatedAt: context.nowMs },
    serviceId: service.id,
    serviceAnnotations: { name: spec.name, labels: taskLabels(spec, template) },
    spec: template.task,
    specVersion: template.specVersion,
    ...(revision && clusterSupports(view, 'keptLogs') ? { revision } : {}),
    endpointSpec: template.endpoint,
    status: initialStatus(service, context.nowMs),
    networks: [],
    endpointPorts: [],
    ...lastingHostname(view, service, template.task, request),
    ...(service.jobIteration === undefined ? {} : { jobIteration: service.jobIteration }),
    desiredState: waits ? 'ready' : runningState(service),
    ...request,
    // The slots of a job start at 0, so its slot 1 has the ordinal 1.
    ...(spec.mode.kind === 'replicated-job' && clusterSupports(view, 'workloads') && { firstOrdinal: 1 }),
    ...(spec.identity && { firstOrdinal: spec.identity.firstOrdinal ?? 0 }),
  });
}

/** The names of a task's volumes may depend on its slot, and so may the writers that it must wait for. */
function heldIfNeeded(view: StateView, task: Task): Task {
  if (formerWriters(view, task).next().done) return task;
  return { ...task, desiredState: 'ready' };
}

/** The status of a new task. While the service holds new tasks, it says what they wait for, which also holds them. */
export function initialStatus(service: Service, at: number): TaskStatus {
  if (!holdsNewTasks(service)) return { state: 'new', at, message: 'created', error: '' };
  const wait = service.dependencyStatus?.wait;
  if (wait === undefined)
    return { state: 'new', at, ...codedMessage({ code: 'AwaitsDependency' }), error: '' };
  const { message, problem, service: awaited } = wait;
  const messageCode = storedWith({ code: 'AwaitsDependency', service: awaited } as const, message);
  const code = wait.state === 'failed' ? 'DependencyFailed' : 'DependencyFailing';
  const error = wait.state === 'waiting' ? { error: '' } : errorWithCode(problem, { code, service: awaited });
  return { state: 'new', at, message, messageCode, ...error };
}

/** Adds a copy of `first` for another slot. It shares the nested objects, which saves memory with thousands of tasks. */
export function addTaskLike(
  { actions, context }: PlanBuilder,
  view: StateView,
  service: Service,
  first: Task,
  slot: number,
): void {
  const named = first.hostname !== undefined && { hostname: slotHostname(service, { slot, nodeId: '' }) };
  actions.push({
    kind: 'create',
    table: 'task',
    object: heldIfNeeded(view, { ...first, id: newId<TaskId>(context.random), slot, ...named }),
  });
}
