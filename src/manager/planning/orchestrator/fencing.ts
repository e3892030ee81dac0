/**
 * Computes when a fenced task on an unreachable node has certainly stopped (ADR 90).
 *
 * A node runs such tasks under a lease that only a leader renews, and its watchdogs end them when the lease does. No
 * leader renews the lease of a node that is down or removed, so it suffices to wait for the longest lease that the node
 * may hold, plus the time to stop the task.
 */
import { defaultClusterSpec, FENCE_MARGIN_MS } from '../../../model/defaults.ts';
import { type ClusterNode, stateSince, type Task } from '../../../model/objects.ts';
import { stopTimeMs } from '../../../model/pod.ts';
import {
  LEASE_PERIODS_MAX,
  leaseFloorMs,
  leasePeriodMs,
  RESTART_PERIODS_MAX,
} from '../../../model/session/lease.ts';
import type { PlanTime } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import { surelyDueAt } from '../../state/deadline.ts';

/** Whether the node ends this fenced task in time even without its daemon and its engine. */
export function enforcesFence(node: ClusterNode, task: Task): boolean {
  return node.description.fencedRuntimes?.includes(task.spec.runtime) === true;
}

/**
 * The longest time from `sinceMs`, after which the node had no contact, until its fenced task has stopped. It holds only
 * where {@link enforcesFence} does. For an omitted argument, the worst is assumed.
 */
export function fenceMs(view: StateView, task: Pick<Task, 'spec'>, sinceMs = 0, node?: ClusterNode): number {
  const [cluster] = view.all('cluster');
  const periodMs = cluster === undefined ? defaultClusterSpec.heartbeatMs : leasePeriodMs(cluster, sinceMs);
  const restartedAt = node === undefined ? sinceMs : (node.status.restartedAt ?? Number.NEGATIVE_INFINITY);
  const restartLeftMs = RESTART_PERIODS_MAX * periodMs - Math.max(0, sinceMs - restartedAt);
  const leaseMs = Math.max(LEASE_PERIODS_MAX * periodMs, leaseFloorMs(periodMs, cluster?.featureLevel));
  return Math.max(leaseMs, restartLeftMs) + stopTimeMs(task.spec) + FENCE_MARGIN_MS;
}

/** The wall time from which a fenced task on a node that is down has certainly stopped; null if nothing proves that. */
export function fenceEndsAt(
  view: StateView,
  node: ClusterNode,
  task: Task,
  context: PlanTime,
): number | null {
  if (!enforcesFence(node, task)) return null;
  const sinceMs = stateSince(node);
  return surelyDueAt(sinceMs, fenceMs(view, task, sinceMs, node), context);
}
