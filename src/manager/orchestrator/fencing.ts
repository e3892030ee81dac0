/**
 * Computes when a fenced task on an unreachable node has certainly stopped.
 *
 * A worker that has had no contact with a leader for PARTITIONED_HEARTBEATS stops such tasks itself. Its timer starts
 * before the leader marks it down, so the leader need only wait that long, plus the time to stop the task.
 */
import { PARTITIONED_HEARTBEATS, defaultClusterSpec, FENCE_MARGIN_MS } from '../../model/defaults.ts';
import type { ClusterNode, Task } from '../../model/objects.ts';
import { stopTimeMs } from '../../model/pod.ts';
import type { StateView } from '../state/view.ts';

/** Whether the task must never run alongside its replacement, however long that delays the replacement. */
export function isFenced(task: Task): boolean {
  return task.spec.whenCutOff === 'stop';
}

/** Time from when a node is marked down until its fenced task has stopped. */
export function fenceMs(view: StateView, task: Task): number {
  const [cluster] = view.all('cluster');
  const heartbeatMs = cluster?.spec.heartbeatMs ?? defaultClusterSpec.heartbeatMs;
  return PARTITIONED_HEARTBEATS * heartbeatMs + stopTimeMs(task.spec) + FENCE_MARGIN_MS;
}

/** When the node was marked down. */
export function lostSince(node: ClusterNode): number {
  return node.status.since ?? node.meta.updatedAt;
}
