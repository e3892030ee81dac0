/** Creates tasks. A new task carries its service's current spec, spec version and endpoint spec. */
import { newId, type NodeId, type TaskId } from '../../model/ids.ts';
import type { RestartHistory, Service, Task, TaskUpdateMark } from '../../model/objects.ts';
import type { DesiredState } from '../../model/task-state.ts';
import type { PlanContext } from '../state/planner.ts';

/** The fields that the caller chooses; the rest come from the service. */
export interface TaskRequest {
  readonly slot: number;
  /** '' leaves the choice to the scheduler. */
  readonly nodeId: NodeId | '';
  readonly desiredState: DesiredState;
  readonly delayedStart?: NonNullable<Task['delayedStart']>;
  readonly restarts?: RestartHistory;
  readonly update?: TaskUpdateMark;
  /** The task that this one replaces in a rebalancing move. */
  readonly movedFrom?: TaskId;
}

/** A task in state NEW, stamped with the plan's time. */
export function newTask(service: Service, request: TaskRequest, context: PlanContext): Task {
  const { spec } = service;
  return {
    id: newId<TaskId>(context.random),
    meta: { version: 0, createdAt: context.nowMs, updatedAt: context.nowMs },
    serviceId: service.id,
    serviceAnnotations: { name: spec.name, labels: spec.labels },
    spec: spec.task,
    specVersion: service.specVersion,
    endpointSpec: spec.endpoint,
    status: { state: 'new', at: context.nowMs, message: 'created', error: '' },
    networks: [],
    endpointPorts: [],
    ...(service.jobIteration === undefined ? {} : { jobIteration: service.jobIteration }),
    ...request,
  };
}

/** A copy of `first` for another slot. It shares the nested objects, which saves memory with thousands of tasks. */
export function taskLike(first: Task, slot: number, context: PlanContext): Task {
  return { ...first, id: newId<TaskId>(context.random), slot };
}
