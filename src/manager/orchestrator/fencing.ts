/**
 * PURE: when a task on a node that nobody hears of has surely ended, where its service asks for that.
 *
 * A worker that heard of no leader for PARTITIONED_HEARTBEATS stops such tasks by itself. It counts from a moment before
 * the leader took it for lost, so the leader only has to wait as long again, and for the stop itself.
 */
import { PARTITIONED_HEARTBEATS, defaultClusterSpec, FENCE_MARGIN_MS } from '../../model/defaults.ts';
import type { ClusterNode, Task } from '../../model/objects.ts';
import { stopTimeMs } from '../../model/pod.ts';
import type { StateView } from '../state/view.ts';

/** Whether the task must never run beside its replacement, whatever that costs in time. */
export function isFenced(task: Task): boolean {
  return task.spec.whenCutOff === 'stop';
}

/** Time from the moment a node is known to be lost until its fenced task has ended, milliseconds. */
export function fenceMs(view: StateView, task: Task): number {
  const [cluster] = view.all('cluster');
  const heartbeatMs = cluster?.spec.heartbeatMs ?? defaultClusterSpec.heartbeatMs;
  return PARTITIONED_HEARTBEATS * heartbeatMs + stopTimeMs(task.spec) + FENCE_MARGIN_MS;
}

/** When the node was lost. */
export function lostSince(node: ClusterNode): number {
  return node.status.since ?? node.meta.updatedAt;
}
