/**
 * A restored or forced cluster does not know the tasks that started after its state. So it releases no fenced task until
 * every lease that the former cluster can have given has ended. A node that reconnects sooner stops those tasks itself.
 */
import { defaultTaskSpec } from '../../../model/defaults.ts';
import type { Cluster, Task } from '../../../model/objects.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import type { TaskCondition } from '../../../model/status/conditions.ts';
import { isFenced } from '../../../model/workload/exclusivity.ts';
import { surelyDueAt } from '../orchestrator/deadline.ts';
import { fenceMs } from '../orchestrator/fencing.ts';
import { type PlanBuilder, wakeBy } from '../orchestrator/plan-builder.ts';
import { emptyPlan, type Plan, type PlanTime } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';

/** The cluster at the start of a recovery. The level needs no check: the only manager runs this version. */
export function recovering(cluster: Cluster): Cluster {
  return { ...cluster, recovery: {} };
}

/** When an unknown task with this spec has certainly stopped. */
function endOf(view: StateView, spec: TaskSpec, sinceMs: number, time: PlanTime): number {
  return surelyDueAt(sinceMs, fenceMs(view, { spec }, sinceMs), time);
}

/** Records when the wait begins, and deletes the record once no service has to wait. */
export function planRecovery(view: StateView, time: PlanTime): Plan {
  const [cluster] = view.all('cluster');
  if (cluster?.recovery === undefined) return emptyPlan;
  const { recovery, ...recovered } = cluster;
  const write = (object: Cluster): Plan => ({
    ...emptyPlan,
    actions: [{ kind: 'update', table: 'cluster', object, expect: cluster.meta.version }],
  });
  if (recovery.since === undefined) return write({ ...cluster, recovery: { since: time.nowMs } });
  let wakeAt = endOf(view, defaultTaskSpec, recovery.since, time);
  for (const { spec } of view.all('service'))
    if (isFenced(spec.task)) wakeAt = Math.max(wakeAt, endOf(view, spec.task, recovery.since, time));
  return time.nowMs < wakeAt ? { ...emptyPlan, wakeAt } : write(recovered);
}

function recoveryFor(view: StateView, task: Task): Cluster['recovery'] {
  const [cluster] = view.all('cluster');
  return isFenced(task.spec) ? cluster?.recovery : undefined;
}

/** Whether the task must still wait. If so, its service is planned again in time. */
export function awaitsRecovery(builder: PlanBuilder, view: StateView, task: Task): boolean {
  const recovery = recoveryFor(view, task);
  if (recovery === undefined) return false;
  const { context } = builder;
  const endMs = endOf(view, task.spec, recovery.since ?? context.nowMs, context);
  if (endMs <= context.nowMs) return false;
  wakeBy(builder, endMs);
  return true;
}

export function recoveryCondition(view: StateView, task: Task): TaskCondition | null {
  if (recoveryFor(view, task) === undefined) return null;
  const message = 'waiting for the leases from before the recovery of the cluster to end';
  return { type: 'Waiting', reason: 'AwaitingPredecessor', message };
}
