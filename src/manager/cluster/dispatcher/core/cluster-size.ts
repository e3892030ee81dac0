/** What the dispatcher derives from the number of nodes (ADR 83). */
import { supports } from '../../../../base/feature-level.ts';
import { defaultClusterSpec } from '../../../../model/defaults.ts';
import type { NodeId } from '../../../../model/ids.ts';
import { HEARTBEAT_STEPS, heartbeatMsOf } from '../../../../model/session/lease.ts';
import type { SessionMessage } from '../../../../model/session/messages.ts';
import { backlogMsOf } from '../../../../model/session/reconnect.ts';
import { isFenced } from '../../../../model/workload/exclusivity.ts';
import type { Action } from '../../../state/actions.ts';
import { levelOf } from '../../../state/feature-levels.ts';
import type { StateView } from '../../../state/view.ts';
import { managerPeers } from './assignments.ts';

/** What a node needs to find the next leader. */
export type Directions = Omit<Extract<SessionMessage, { kind: 'managers' }>, 'kind'>;

/** The share of the sockets that sessions and keepalive connections may take. The rest is for joins and streams. */
const SOCKET_SHARE_MAX = 0.95;
const SCAN_INTERVAL_MS_PER_NODE = 0.02;

export function directionsOf(view: StateView): Directions {
  const managers = managerPeers(view);
  const backlogMs = backlogMsOf(view.count('node'));
  return backlogMs === 0 ? { managers } : { managers, backlogMs };
}

/** Every node needs a socket for its session; keepalive connections get only what remains. */
export function hasRoomForKeepalive(view: StateView, keepalives: number, socketsMax = Infinity): boolean {
  return view.count('node') + keepalives < socketsMax * SOCKET_SHARE_MAX;
}

/** The least time between two searches for the next deadline, since each visits every session. 0 in a small cluster. */
export function scanIntervalMs(view: StateView): number {
  return Math.floor(view.count('node') * SCAN_INTERVAL_MS_PER_NODE);
}

/**
 * The heartbeat period that a node receives, and whether the cluster's size has lengthened it. A node counts
 * its lease in that period. A recovery from an old snapshot cannot know how large the cluster became, so a
 * node with the record of a fenced task receives the spec's period at every size.
 */
export function periodFor(view: StateView, nodeId: NodeId): { heartbeatMs: number; isSized: boolean } {
  const [cluster] = view.all('cluster');
  const setMs = (cluster?.spec ?? defaultClusterSpec).heartbeatMs;
  const sizedMs = heartbeatMsOf(cluster);
  const isSized = sizedMs > setMs && ![...view.tasksOfNode(nodeId)].some(({ spec }) => isFenced(spec));
  return { heartbeatMs: isSized ? sizedMs : setMs, isSized };
}

/**
 * A cluster stays on a step down to this share of the step's nodes, so that a node that comes and goes
 * changes nothing.
 */
const STEP_KEPT_SHARE = 0.9;

/**
 * The write that gives the cluster the heartbeat period for its size (ADR 165); none if it has that period.
 * Nodes that are down count, since they may all return at once.
 */
export function planHeartbeat(view: StateView, steps = HEARTBEAT_STEPS): Action[] {
  const [cluster] = view.all('cluster');
  if (cluster === undefined || !supports(levelOf(cluster), 'scaledHeartbeats')) return [];
  const currentMs = cluster.sizedHeartbeatMs ?? defaultClusterSpec.heartbeatMs;
  const step = steps.findLast(
    ({ nodes, heartbeatMs }) =>
      view.count('node') >= nodes * (heartbeatMs <= currentMs ? STEP_KEPT_SHARE : 1),
  );
  const sizedHeartbeatMs = (step ?? defaultClusterSpec).heartbeatMs;
  if (sizedHeartbeatMs === currentMs) return [];
  const object = { ...cluster, sizedHeartbeatMs };
  return [{ kind: 'update', table: 'cluster', object, expect: cluster.meta.version }];
}
