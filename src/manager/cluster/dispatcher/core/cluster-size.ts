/** What the dispatcher derives from the number of nodes (ADR 83). */
import type { SessionMessage } from '../../../../model/session/messages.ts';
import { backlogMsOf } from '../../../../model/session/reconnect.ts';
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
