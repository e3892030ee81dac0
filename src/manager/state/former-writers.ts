/**
 * Orders writers by their data (ADR 169). After `db` is renamed to `database`, the new service's task waits until
 * the task of `db` has stopped. Services whose present specs all write the data share it, and do not wait.
 */
import type { Service, Task } from '../../model/objects.ts';
import { expandedSource } from '../../model/placement/local-volumes.ts';
import type { TaskSpec } from '../../model/spec.ts';
import { isDesired, mayHaveStarted } from '../../model/task-state.ts';
import { isTemplate } from '../../model/task-template.ts';
import { inheritableData } from '../../model/volumes/written-data.ts';
import type { StateView } from './view.ts';
import { patternOf, writerIndex } from './writer-index.ts';

export interface FormerWriter {
  readonly task: Task;
  /** A key of `inheritableData` of the new spec. */
  readonly data: string;
  /** What the task writes of that pattern, with its template expanded. */
  readonly written: string;
  readonly isLocal: boolean;
}

function dataLike(spec: TaskSpec, data: string): string[] {
  return [...inheritableData(spec).keys()].filter((one) => patternOf(one) === patternOf(data));
}

/**
 * The tasks that may still write data of `spec`, although their service is removed or no longer has that data.
 * A task that an update has yet to stop does not count: that update may itself wait for the new service.
 * @param name the service of `spec`. The other gates order the tasks of one name.
 */
export function formerWriters(view: StateView, name: string, spec: TaskSpec): FormerWriter[] {
  const found: FormerWriter[] = [];
  for (const [data, isLocal] of inheritableData(spec)) {
    for (const id of view.derived(writerIndex).writersOf(data)) {
      const service = view.get('service', id);
      const isRemoved = service?.pendingDelete !== false;
      if (!isRemoved && dataLike(service.spec.task, data).length > 0) continue;
      for (const task of view.tasksOfService(id))
        if (task.serviceAnnotations.name !== name && mayHaveStarted(task) && (isRemoved || !isDesired(task)))
          for (const own of dataLike(task.spec, data))
            found.push({ task, data, written: expandedSource(own, task), isLocal });
    }
  }
  return found;
}

/** Those of the writers that `task` would meet. A task without a node may get any node. */
export function writersBeside(writers: readonly FormerWriter[], task: Task, nodeId = task.nodeId): Task[] {
  return writers
    .filter(({ task: old, isLocal }) => !isLocal || nodeId === '' || nodeId === old.nodeId)
    .filter(
      ({ task: old, data, written }) =>
        !isTemplate(data) || written === expandedSource(data, { ...task, nodeId: nodeId || old.nodeId }),
    )
    .map((one) => one.task);
}

/** The service that this one would replace, as long as it exists and has their data. It can start a task at any time. */
export function awaitedPredecessor(view: StateView, { takesOverFrom, spec }: Service): Service | undefined {
  return takesOverFrom
    ?.flatMap((id) => view.get('service', id) ?? [])
    .find(
      (old) =>
        !old.pendingDelete &&
        inheritableData(spec.task)
          .keys()
          .some((data) => dataLike(old.spec.task, data).length > 0),
    );
}

/** The service once a deployment has had it together with `ids`. It is the same object if it waited for none of them. */
export function sharingWith(service: Service, ids: readonly string[]): Service {
  const { takesOverFrom = [], ...rest } = service;
  const left = takesOverFrom.filter((id) => !ids.includes(id));
  if (left.length === takesOverFrom.length) return service;
  return left.length === 0 ? rest : { ...rest, takesOverFrom: left };
}
