/**
 * Restarts and deployments, from the changes of each log entry. Every manager notes them, so a new leader counts those
 * that the old one had not put into a step.
 */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { type Service, STACK_LABEL, type Task } from '../../../../model/objects.ts';
import type { Annotations } from '../../../../model/spec.ts';
import { hasEnded, isDesired } from '../../../../model/task-state.ts';
import type { Change } from '../../../state/actions.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import type { StateView } from '../../../state/view.ts';
import type { Mark } from './step.ts';
import { replicaKey } from '../../../../model/slots/slot.ts';

/** The task that ended and was replaced. */
export interface Restart {
  readonly taskId: string;
  readonly serviceId: string;
  readonly nodeId: string;
  readonly stack: string;
}

export interface Occurrences {
  readonly logIndex: number;
  readonly atMs: number;
  readonly restarts: readonly Restart[];
  readonly marks: readonly Mark[];
}

export function stackOf({ labels }: Annotations): string {
  return labels[STACK_LABEL] ?? '';
}

/** Null if the entry has neither. `view` is the state after it. */
export function occurrencesOf(view: StateView, changes: readonly Change[], atMs: number): Occurrences | null {
  const restarts: Restart[] = [];
  const marks: Mark[] = [];
  let ended: ReadonlyMap<string, Task> | undefined;
  for (const { table, before, after } of changes) {
    if (table === 'service' && after !== null) {
      const kind = deploymentKind(before, after);
      const { id: serviceId, spec } = after;
      if (kind !== null) marks.push({ atMs, kind, serviceId, name: spec.name, stack: stackOf(spec) });
    } else if (table === 'task' && before === null && after !== null) {
      const { serviceId, origin } = after;
      let replaced: Pick<Restart, 'taskId' | 'nodeId'> | undefined;
      if (origin?.kind === 'ended') replaced = origin;
      else if (!clusterSupports(view, 'taskOrigins')) {
        const task = (ended ??= endedTasks(changes)).get(replicaKey(after));
        replaced = task && { taskId: task.id, nodeId: task.nodeId };
      }
      if (replaced === undefined) continue;
      const stack = stackOf(view.get('service', serviceId)?.spec ?? after.serviceAnnotations);
      restarts.push({ taskId: replaced.taskId, nodeId: replaced.nodeId, serviceId, stack });
    }
  }
  return restarts.length + marks.length === 0 ? null : { logIndex: view.index, atMs, restarts, marks };
}

/** Scaling is no deployment. */
function deploymentKind(before: Service | null, after: Service): Mark['kind'] | null {
  if (before === null) return 'create';
  if (before.specVersion === after.specVersion || deepEqual(before.spec.task, after.spec.task)) return null;
  return after.updateStatus?.state === 'rollback_started' ? 'rollback' : 'update';
}

/** For a cluster whose tasks do not record their origin yet: the tasks that ended unasked, and are given up now. */
function endedTasks(changes: readonly Change[]): Map<string, Task> {
  const ended = new Map<string, Task>();
  for (const { table, before, after } of changes) {
    if (table !== 'task' || before === null || !hasEnded(before)) continue;
    const { desiredState, status } = before;
    if (isDesired(before) && desiredState !== status.state && after?.desiredState !== desiredState)
      ended.set(replicaKey(before), before);
  }
  return ended;
}
