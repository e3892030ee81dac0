/**
 * Orders writers by their data (ADR 169). After `db` is renamed to `database`, the new service's task waits until
 * the task of `db` has stopped. Services whose present specs all write the data share it, and do not wait.
 */
import type { Service, Task } from '../../model/objects.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { isDesired } from '../../model/task-state.ts';
import { dataOfTask, inheritableData, sameData } from '../../model/volumes/written-data.ts';
import { newMemo } from './memo.ts';
import type { StateView } from './view.ts';
import { isSameMachine } from './volume-index.ts';
import { writerIndex } from './writer-index.ts';

const known = newMemo<readonly (readonly Task[])[]>();

/**
 * The tasks that may still write the data, by service, although that service is removed or no longer has the data.
 * A task that an update has yet to stop does not count: that update may itself wait for the new service.
 */
function leavingWriters(view: StateView, data: string): readonly (readonly Task[])[] {
  return known(view, data, () =>
    [...view.derived(writerIndex).writersOf(data)].flatMap(([id, writers]) => {
      const [service, [first]] = [view.get('service', id), writers.values()];
      if (service?.pendingDelete !== false) return [[...writers.values()]];
      if (first === undefined || dataOfTask({ ...first, spec: service.spec.task }).has(data)) return [];
      return [[...writers.values()].filter((task) => !isDesired(task))];
    }),
  );
}

/**
 * The leaving writers of other services that `task` would meet.
 * @param nodeId where `task` would run; '' for any node.
 */
export function* formerWriters(view: StateView, task: Task, nodeId = task.nodeId): Generator<Task> {
  for (const [data, isPerNode] of dataOfTask(task))
    for (const writers of leavingWriters(view, data))
      for (const old of writers) {
        // The other gates order the tasks of one service, and those of one name on a volume.
        const isNamesake = old.serviceAnnotations.name === task.serviceAnnotations.name;
        if (old.serviceId === task.serviceId || (isNamesake && !data.startsWith('/'))) break;
        if (!isPerNode || nodeId === '' || mayRunOn(view, old, nodeId)) yield old;
      }
}

/** The task's machine may have joined again as another node. Once its node is removed, it may be on any machine. */
function mayRunOn(view: StateView, task: Task, nodeId: string): boolean {
  if (task.nodeId === nodeId || task.nodeId === '') return task.nodeId === nodeId;
  const [own, other] = [view.get('node', task.nodeId), view.get('node', nodeId)];
  return own === undefined || (other !== undefined && isSameMachine(own, other));
}

/** The service that this one would replace, while its spec has their data, or a task that an update has yet to stop. */
export function awaitedPredecessor(view: StateView, { takesOverFrom, spec }: Service): Service | undefined {
  const hasData = (other: ServiceSpec): boolean =>
    inheritableData(spec.task)
      .keys()
      .some((data) => sameData(spec, data, other).length > 0);
  const mayWrite = (old: Service): boolean =>
    hasData(old.spec) ||
    view
      .tasksOfService(old.id)
      .some((task) => isDesired(task) && !task.finished && hasData({ ...old.spec, task: task.spec }));
  return takesOverFrom
    ?.flatMap((id) => view.get('service', id) ?? [])
    .find((old) => !old.pendingDelete && mayWrite(old));
}

/** The service once a deployment has had it together with `ids`. It is the same object if it waited for none of them. */
export function sharingWith(service: Service, ids: readonly string[]): Service {
  const { takesOverFrom = [], ...rest } = service;
  const left = takesOverFrom.filter((id) => !ids.includes(id));
  if (left.length === takesOverFrom.length) return service;
  return left.length === 0 ? rest : { ...rest, takesOverFrom: left };
}
