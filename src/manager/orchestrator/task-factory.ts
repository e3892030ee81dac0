/** Creates tasks. A new task carries its service's spec, or the previous one while dependencies hold an update. */
import { newId, type NodeId, type TaskId } from '../../model/ids.ts';
import type { RestartHistory, Service, Task, TaskStatus, TaskUpdateMark } from '../../model/objects.ts';
import { holdsNewTasks, releasedTemplate } from '../../model/status/dependency-status.ts';
import type { TaskOrigin } from '../../model/status/task-origin.ts';
import { AWAITS_DEPENDENCIES_MESSAGE } from '../../model/status/texts.ts';
import type { DesiredState } from '../../model/task-state.ts';
import type { PlanContext } from '../state/planner.ts';

/** The fields that the caller chooses; the rest come from the service. */
export interface TaskRequest extends Pick<Task, 'firstOrdinal' | 'awaitsTurn'> {
  readonly slot: number;
  /** '' leaves the choice to the scheduler. */
  readonly nodeId: NodeId | '';
  readonly desiredState: DesiredState;
  readonly delayedStart?: NonNullable<Task['delayedStart']>;
  readonly restarts?: RestartHistory;
  readonly update?: TaskUpdateMark;
  /** The task that this one replaces in a rebalancing move. */
  readonly movedFrom?: TaskId;
  readonly origin?: TaskOrigin;
}

/** A task in state NEW, stamped with the plan's time. */
export function newTask(service: Service, request: TaskRequest, context: PlanContext): Task {
  const { spec } = service;
  const template = releasedTemplate(service);
  return {
    id: newId<TaskId>(context.random),
    meta: { version: 0, createdAt: context.nowMs, updatedAt: context.nowMs },
    serviceId: service.id,
    serviceAnnotations: { name: spec.name, labels: spec.labels },
    spec: template.task,
    specVersion: template.specVersion,
    endpointSpec: template.endpoint,
    status: initialStatus(service, context.nowMs),
    networks: [],
    endpointPorts: [],
    ...(service.jobIteration === undefined ? {} : { jobIteration: service.jobIteration }),
    ...request,
    // `planDelayedStarts` starts it once its slot is free.
    ...(spec.identity && { desiredState: 'ready', firstOrdinal: spec.identity.firstOrdinal ?? 0 }),
  };
}

/** The status of a new task. While the service holds new tasks, it says what they wait for, which also holds them. */
export function initialStatus(service: Service, at: number): TaskStatus {
  if (!holdsNewTasks(service)) return { state: 'new', at, message: 'created', error: '' };
  const { message = AWAITS_DEPENDENCIES_MESSAGE, problem = '' } = service.dependencyStatus?.wait ?? {};
  return { state: 'new', at, message, error: problem };
}

/** A copy of `first` for another slot. It shares the nested objects, which saves memory with thousands of tasks. */
export function taskLike(first: Task, slot: number, context: PlanContext): Task {
  return { ...first, id: newId<TaskId>(context.random), slot };
}
