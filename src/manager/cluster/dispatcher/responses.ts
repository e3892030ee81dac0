/** The dispatcher's errors, and helpers for peers and node status. */
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import type { ClusterNode, NodeStatus } from '../../../model/objects.ts';
import { DIGESTS_NEEDED } from '../../../model/session/inventory.ts';
import type { SessionMessage, StatusResponse } from '../../../model/session/messages.ts';
import { announcesVolumes, isLive, isRecallable } from '../../../model/task-state.ts';
import type { StateView } from '../../state/view.ts';
import type { TaskReport } from './requests.ts';
import { unmapped } from '../../../model/network/ip-address.ts';

/** The node's status, with the time it entered its state. */
export function statusOf(
  node: ClusterNode,
  state: NodeStatus['state'],
  message: string,
  address: string,
  nowMs: number,
): NodeStatus {
  const { status, meta } = node;
  const since = status.state === state ? (status.since ?? meta.updatedAt) : nowMs;
  const restartedAt = state === 'disconnected' ? since : status.restartedAt;
  return { state, since, message, address, ...(restartedAt === undefined ? {} : { restartedAt }) };
}

/** The node's role message. A manager that is being demoted stays one until it has left the Raft cluster. */
export function roleOf(node: ClusterNode): Extract<SessionMessage, { kind: 'role' }> {
  const { manager } = node;
  if (manager === undefined) return { kind: 'role', role: 'worker', raftId: 0 };
  return { kind: 'role', role: 'manager', raftId: manager.raftId };
}

/** Answers committed reports. The response can overtake the assignment that stops a task. */
export function statusResponse(view: StateView, reports: readonly TaskReport[]): StatusResponse {
  const late = reports.flatMap(({ id, nodeId, status }) => {
    if (!announcesVolumes(status)) return [];
    const task = view.get('task', id);
    return task?.nodeId === nodeId && (isLive(task) || isRecallable(task)) ? [] : id;
  });
  return late.length === 0 ? null : { late };
}

/** The request names a session that is not the node's current one. */
export function sessionOver(): SwarmdError {
  return new SwarmdError('FAILED_PRECONDITION', 'the session is over; open a new one', {
    details: { reason: 'unknown-session' },
  });
}

/** The node must repeat its session request with the digests in these buckets. */
export function digestsNeeded(buckets: readonly number[]): SwarmdError {
  return new SwarmdError('FAILED_PRECONDITION', 'the assignments have changed; send their digests', {
    details: { reason: DIGESTS_NEEDED, buckets },
  });
}

/** Leadership ended while the request was served. */
export function notLeading(): SwarmdError {
  return failedPrecondition('this manager is no longer the leader; try another manager');
}

/** The host of a peer's `host:port`, without brackets and IPv4-mapped prefix. */
export function hostOf(remoteAddress: string): string {
  const colon = remoteAddress.lastIndexOf(':');
  return unmapped(remoteAddress.slice(0, colon).replace(/^\[|\]$/g, ''));
}

/** The node was removed from the cluster. */
export function removed(nodeId: string): SwarmdError {
  return new SwarmdError(
    'NOT_FOUND',
    `node ${nodeId} is not part of the cluster any more: it was removed. Run "swarmd leave --force" on it, then join again`,
    { details: { reason: 'removed' } },
  );
}
