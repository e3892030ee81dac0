/**
 * A restored or forced cluster does not know the tasks that started after its state, so any node may run a rival of an
 * exclusive task. That rival ends as a known one would: a node that reconnects stops it, and so does a fence. Where the
 * loss of a node is not enough, the task waits until the node is back or removed.
 */
import { defaultTaskSpec, FENCE_MARGIN_MS } from '../../../model/defaults.ts';
import { type Cluster, type ClusterNode, stateSince, type Task } from '../../../model/objects.ts';
import { stopTimeMs } from '../../../model/pod.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import type { TaskCondition } from '../../../model/status/conditions.ts';
import { compareTaskStates, isReleased, isDesired } from '../../../model/task-state.ts';
import { isFenced } from '../../../model/workload/exclusivity.ts';
import { surelyDueAt } from '../../state/deadline.ts';
import { enforcesFence, fenceMs } from '../orchestrator/fencing.ts';
import { finishPlan, newPlanBuilder, type PlanBuilder, wakeBy } from '../orchestrator/plan-builder.ts';
import { emptyPlan, type Plan, type PlanContext, type PlanTime } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { isExclusive, reachableVolume } from './claims.ts';
import { displaceTasks } from './replace.ts';
import { managedFor } from '../../state/volume-holds.ts';
import { rivalryNames } from '../../../model/workload/forgotten-tasks.ts';
import { newMemo } from '../../state/memo.ts';
import { isLost } from '../orchestrator/node-fit.ts';

/** A node's description plans no service again. */
const RECHECK_MS = 1_000;

/** The cluster at the start of a recovery. The level needs no check: the only manager runs this version. */
export function recovering(cluster: Cluster): Cluster {
  return { ...cluster, recovery: {} };
}

/** When an unknown task with this spec has been stopped by its fence, or by a node that never went down. */
function endOf(view: StateView, spec: TaskSpec, sinceMs: number, time: PlanTime): number {
  return surelyDueAt(sinceMs, fenceMs(view, { spec }, sinceMs), time);
}

/** Records when the wait begins, then which nodes are still absent, and deletes the record once none is. */
export function planRecovery(view: StateView, context: PlanContext): Plan {
  const [cluster] = view.all('cluster');
  if (cluster?.recovery === undefined) return emptyPlan;
  const {
    recovery: { since, absent },
    ...recovered
  } = cluster;
  const builder = newPlanBuilder(context);
  const write = (object: Cluster): Plan => {
    builder.actions.push({ kind: 'update', table: 'cluster', object, expect: cluster.meta.version });
    return finishPlan(builder);
  };
  if (since === undefined) {
    // The former cluster may have started them elsewhere, or replaced them. Their successors wait.
    const starting = [...view.all('task')].filter(
      (task) =>
        ((isReleased(task) && isExclusive(view, task)) ||
          (task.nodeId !== '' && isDesired(task) && managedFor(view, task).length > 0)) &&
        compareTaskStates(task.status.state, 'running') < 0,
    );
    displaceTasks(builder, view, new Map(starting.map((task) => [task, { cause: 'recovery' }])));
    for (const volume of view.all('managedVolume')) {
      if (volume.removed || volume.awaitsRecovery) continue;
      const object = { ...volume, isUnconfirmed: true } as const;
      builder.actions.push({ kind: 'update', table: 'managedVolume', object, expect: volume.meta.version });
    }
    return write({ ...cluster, recovery: { since: context.nowMs } });
  }
  const slowest = slowestToStop(view);
  const endMs = endOf(view, slowest, since, context);
  if (absent === undefined && context.nowMs < endMs) return { ...emptyPlan, wakeAt: endMs };
  const left = suspects(view, absent).filter((node) => clearAt(node, slowest) > context.nowMs);
  if (left.length === 0) return write(recovered);
  if (left.length !== absent?.length)
    return write({ ...cluster, recovery: { since, absent: left.map(({ id }) => id).sort() } });
  const wakeAt = Math.min(...left.map((node) => clearAt(node, slowest)));
  return wakeAt < Infinity ? { ...emptyPlan, wakeAt } : emptyPlan;
}

function slowestToStop(view: StateView): TaskSpec {
  let slowest = defaultTaskSpec;
  for (const { spec } of view.all('service'))
    if ((isFenced(spec.task) || spec.identity !== undefined) && stopTimeMs(spec.task) > stopTimeMs(slowest))
      slowest = spec.task;
  return slowest;
}

/** When the node has stopped an unknown task with this spec; Infinity until it reconnects. */
function clearAt(node: ClusterNode, spec: TaskSpec): number {
  return node.status.state === 'ready' ? stateSince(node) + stopTimeMs(spec) + FENCE_MARGIN_MS : Infinity;
}

function suspects(view: StateView, absent: readonly string[] | undefined): ClusterNode[] {
  return absent?.flatMap((id) => view.get('node', id) ?? []) ?? [...view.all('node')];
}

/** The nodes on which time alone does not end a rival of the task. */
function unproven(view: StateView, task: Task, absent: readonly string[] | undefined): ClusterNode[] {
  if (isFenced(task.spec)) return suspects(view, absent).filter((node) => !enforcesFence(node, task));
  return reachableVolume(task) === undefined ? [] : suspects(view, absent);
}

function recoveryFor(view: StateView, task: Task): Cluster['recovery'] {
  const [cluster] = view.all('cluster');
  return isExclusive(view, task) ? cluster?.recovery : undefined;
}

const stoppingNodes = newMemo<readonly ClusterNode[]>();

/** The nodes that last reported a forgotten rival. Its stop time may exceed all that the state knows. */
function stoppingRivals(view: StateView, task: Task): ClusterNode[] {
  if (!isExclusive(view, task)) return [];
  return stoppingNodes(view, '', () =>
    [...view.all('node')].filter(({ description }) => description.forgottenTasks),
  ).filter(({ description }) =>
    rivalryNames(task).some((name) => description.forgottenTasks?.names.includes(name)),
  );
}

function mayStillStop(node: ClusterNode, time: PlanTime): boolean {
  const limitMs = (node.description.forgottenTasks?.stopMs ?? 0) + FENCE_MARGIN_MS;
  return !isLost(node) || surelyDueAt(stateSince(node), limitMs, time) > time.nowMs;
}

/** Whether the task must still wait. If so, its service is planned again in time. */
export function awaitsRecovery(builder: PlanBuilder, view: StateView, task: Task): boolean {
  const { context } = builder;
  if (stoppingRivals(view, task).some((node) => mayStillStop(node, context))) {
    wakeBy(builder, context.nowMs + RECHECK_MS);
    return true;
  }
  const recovery = recoveryFor(view, task);
  if (recovery === undefined) return false;
  // Every change of the record plans all services again.
  if (unproven(view, task, recovery.absent).length > 0) return true;
  if (recovery.absent !== undefined) return false;
  const endMs = endOf(view, task.spec, recovery.since ?? context.nowMs, context);
  if (endMs <= context.nowMs) return false;
  wakeBy(builder, endMs);
  return true;
}

export function recoveryCondition(view: StateView, task: Task): TaskCondition | null {
  const recovery = recoveryFor(view, task);
  const waiting = (message: string): TaskCondition => ({
    type: 'Waiting',
    reason: 'AwaitingPredecessor',
    message,
  });
  const host = stoppingRivals(view, task).find((node) => mayStillStop(node, { nowMs: task.meta.updatedAt }))
    ?.description.hostname;
  if (host !== undefined)
    return waiting(`waiting for a task that the cluster no longer knows to stop on ${host}`);
  if (recovery === undefined) return null;
  if (recovery.absent === undefined)
    return waiting('waiting for the leases from before the recovery of the cluster to end');
  const nodes = unproven(view, task, recovery.absent);
  if (nodes.length === 0) return null;
  const lost = nodes.find(({ status }) => status.state !== 'ready');
  if (lost === undefined)
    return waiting('waiting for the tasks from before the recovery of the cluster to stop');
  // By id, because a restored manager has the host name of the former one.
  const message = `a task from before the recovery of the cluster may still run on ${lost.description.hostname}; once that machine is off, run "swarmd node rm ${lost.id}"`;
  return { type: 'Blocked', reason: 'Claimed', message };
}
