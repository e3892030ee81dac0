/**
 * A restored or forced cluster does not know the tasks that started after its state, so any node may run a rival of an
 * exclusive task. That rival ends as a known one would: a node that reconnects stops it, and so does a fence. Where the
 * loss of a node is not enough, the task waits until the node is back or removed.
 */
import { defaultTaskSpec, FENCE_MARGIN_MS } from '../../../model/defaults.ts';
import {
  type Cluster,
  type ClusterNode,
  isNodeReady,
  stateSince,
  type Task,
} from '../../../model/objects.ts';
import { stopTimeMs } from '../../../model/pod.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import { hasEnded, isDesired, isReleased, isRunning } from '../../../model/task-state.ts';
import { isFenced } from '../../../model/workload/exclusivity.ts';
import { surelyDueAt } from '../../state/deadline.ts';
import { enforcesFence, fenceMs } from '../orchestrator/fencing.ts';
import { finishPlan, newPlanBuilder, type PlanBuilder } from '../orchestrator/plan-builder.ts';
import { emptyPlan, type Plan, type PlanContext, type PlanTime } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { isExclusive, reachableVolume } from './claims.ts';
import { displaceTasks } from './replace.ts';
import { replanAfter, type Wait } from './wait.ts';
import { managedFor } from '../../state/volume-holds.ts';
import { rivalryNames } from '../../../model/workload/forgotten-tasks.ts';
import { newMemo } from '../../state/memo.ts';
import { isLost } from '../orchestrator/node-fit.ts';
import { needsConfirmation } from '../../state/volume-doubts.ts';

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
          (task.nodeId !== '' &&
            isDesired(task) &&
            managedFor(view, task).some((one) => needsConfirmation(view, one)))) &&
        !isRunning(task) &&
        !hasEnded(task),
    );
    displaceTasks(builder, view, new Map(starting.map((task) => [task, { cause: 'recovery' }])));
    for (const volume of view.all('managedVolume')) {
      if (volume.removed || volume.awaitsRecovery || !needsConfirmation(view, volume)) continue;
      const object = { ...volume, isUnconfirmed: true } as const;
      builder.actions.push({ kind: 'update', table: 'managedVolume', object, expect: volume.meta.version });
    }
    return write({ ...cluster, recovery: { since: context.nowMs } });
  }
  const slowest = slowestToStop(view);
  const endMs = endOf(view, slowest, since, context);
  if (absent === undefined && context.nowMs < endMs) return { ...emptyPlan, wakeAt: endMs };
  const left = suspects(view, absent).filter((node) => clearAt(node, slowest, context) > context.nowMs);
  if (left.length === 0) return write(recovered);
  if (left.length !== absent?.length)
    return write({ ...cluster, recovery: { since, absent: left.map(({ id }) => id).sort() } });
  const wakeAt = Math.min(...left.map((node) => clearAt(node, slowest, context)));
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
function clearAt(node: ClusterNode, spec: TaskSpec, time: PlanTime): number {
  const periodMs = stopTimeMs(spec) + FENCE_MARGIN_MS;
  return isNodeReady(node) ? surelyDueAt(stateSince(node), periodMs, time) : Infinity;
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

/** What the task waits for because a recovered cluster may not know its rivals; null if nothing. */
export function recoveryWait(view: StateView, task: Task, time: PlanTime): Wait | null {
  const stopping = stoppingRivals(view, task).find((node) => mayStillStop(node, time));
  if (stopping !== undefined)
    return { reason: 'forgotten-task', blocker: stopping, until: time.nowMs + RECHECK_MS };
  const recovery = recoveryFor(view, task);
  if (recovery === undefined) return null;
  // A wait for these nodes needs no deadline, because every change of the record plans all services again.
  const nodes = unproven(view, task, recovery.absent);
  if (recovery.absent === undefined) {
    const until = nodes.length > 0 ? Infinity : endOf(view, task.spec, recovery.since ?? time.nowMs, time);
    return until > time.nowMs ? { reason: 'recovery-leases', blocker: null, until } : null;
  }
  const absent = nodes.find((node) => !isNodeReady(node));
  // By id, because a restored manager has the host name of the former one.
  if (absent !== undefined)
    return { reason: 'recovery-absent', blocker: absent, remedy: { kind: 'remove-node', node: absent.id } };
  return nodes[0] === undefined ? null : { reason: 'recovery-stops', blocker: nodes[0] };
}

/** Whether the task has a {@link recoveryWait}. If so, its service is planned again in time. */
export function awaitsRecovery(builder: PlanBuilder, view: StateView, task: Task): boolean {
  const wait = recoveryWait(view, task, builder.context);
  if (wait !== null) replanAfter(builder, task, wait);
  return wait !== null;
}
