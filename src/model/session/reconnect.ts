/**
 * The timeouts with which a node finds a leader, and the resulting upper bound on its reconnect time.
 *
 * Workers take their timeouts from here and leaders their grace periods, so the two cannot diverge. ADR 34 has the
 * proof.
 */

/** Time for TCP, TLS and the upgrade of one connection to a manager. */
export const CONNECT_TIMEOUT_MS = 3_000;
/** Time for the first message of a session. */
export const WELCOME_TIMEOUT_MS = 5_000;
/** Longest wait before a node tries the same manager again, in all but the largest clusters. */
export const RECONNECT_CAP_MS = 1_000;

/** Clusters below this size reconnect within the plain timeouts. */
export const BACKLOG_NODES_MIN = 512;
/** The time that a busy new leader may need for one node: its handshake and its complete set. */
export const BACKLOG_MS_PER_NODE = 25;

/**
 * How long a node may have to queue behind the others at a new leader (ADR 83). It rises in steps, at powers of two,
 * since each step is sent to all nodes.
 */
export function backlogMsOf(nodes: number): number {
  return nodes < BACKLOG_NODES_MIN ? 0 : 2 ** Math.floor(Math.log2(nodes)) * BACKLOG_MS_PER_NODE;
}

/** The call with which a node asks a follower to keep its idle connection. Releases before 0.3.0 reject it. */
export const STANDBY_METHOD = 'dispatcher.standby';

/** Longest wait before a node tries the same manager again. All nodes together try about 1,000 to 2,000 times a second. */
export function retryCapMs(backlogMs: number): number {
  return Math.max(RECONNECT_CAP_MS, backlogMs / BACKLOG_MS_PER_NODE);
}

/** Time until a heartbeat is overdue; shorter once there is a reason to suspect the leader. */
export function heartbeatTimeoutMs(heartbeatMs: number, isSuspected: boolean): number {
  return Math.max(1_000, isSuspected ? heartbeatMs : 2 * heartbeatMs);
}

const STALL_PERIODS = 10;

/** How long one end of a session waits for a stalled daemon at the other end (ADR 136). */
export function stallAllowanceMs(heartbeatMs: number, backlogMs: number): number {
  return STALL_PERIODS * heartbeatMs + backlogMs;
}

/** How long a session's connection goes without pings, whose timeout would cut the allowance short. */
export function unpingedMs(heartbeatMs: number, backlogMs: number): number {
  return heartbeatMs + heartbeatTimeoutMs(heartbeatMs, false) + stallAllowanceMs(heartbeatMs, backlogMs);
}

/** Time for the response to a keepalive byte. The leader reads them once a period. */
export function keepaliveTimeoutMs(heartbeatMs: number): number {
  return 1.5 * heartbeatMs;
}

/** The call with which a node tells the leader, through any manager, that it is alive. 0.1.0 rejects it. */
export const LIVENESS_METHOD = 'dispatcher.alive';
/** After a liveness notice that arrived, a node sends none for this long. The leader adds it to the grace period. */
export const NOTICE_INTERVAL_MS = 5_000;
/**
 * Longest time from the last keepalive response that a leader saw until the node's kernel reports the loss of the path.
 * The path worked for up to 1 s more, and the kernel needs 2 s (rpc/keepalive-connection.ts).
 */
export const KEEPALIVE_LAG_MS = 3_000;

/** Time without a response to a heartbeat, or to a keepalive byte, after which a node sends a liveness notice. */
export function noticeDelayMs(heartbeatMs: number, isKeepaliveByte: boolean): number {
  return isKeepaliveByte ? keepaliveTimeoutMs(heartbeatMs) : heartbeatMs / 2;
}

/** Time that a leader allows for a liveness notice to arrive, with its connections. */
export function noticeTransitMs(heartbeatMs: number): number {
  return 1.5 * heartbeatMs;
}

/** What the time that a node needs to reconnect depends on. */
export interface Reconnect {
  readonly heartbeatMs: number;
  /** Periods between two heartbeats of the node. */
  readonly periodsApart: number;
  /** False for 0.1.0, which dials one address at a time. */
  readonly dialsConcurrently: boolean;
  /** Managers of the cluster. */
  readonly managers: number;
  /** @see backlogMsOf */
  readonly backlogMs?: number;
}

/** Addresses of former managers that a node of 0.1.0 may still dial: the one it joined at, and seven managers of that time. */
const SERIAL_STALE_ADDRESSES = 8;
/** The waits of 0.1.0 during one pass over its addresses, in total. */
const SERIAL_PASS_WAIT_MS = 2_000;

/** Longest time from the start of a leader's term until a running node that can reach it has requested a session. */
export function reconnectBoundMs({
  heartbeatMs,
  periodsApart,
  dialsConcurrently,
  managers,
  backlogMs = 0,
}: Reconnect): number {
  const unansweredMs = Math.max(
    heartbeatTimeoutMs(heartbeatMs, false),
    keepaliveTimeoutMs(heartbeatMs) + heartbeatTimeoutMs(heartbeatMs, true),
  );
  const noticeMs = periodsApart * heartbeatMs + unansweredMs;
  const firstFailureMs = Math.max(noticeMs + CONNECT_TIMEOUT_MS, WELCOME_TIMEOUT_MS);
  if (dialsConcurrently) return firstFailureMs + retryCapMs(backlogMs) + CONNECT_TIMEOUT_MS;
  const passMs = (managers + SERIAL_STALE_ADDRESSES) * CONNECT_TIMEOUT_MS + 2 * SERIAL_PASS_WAIT_MS;
  return firstFailureMs + passMs + CONNECT_TIMEOUT_MS;
}

/** The part of a session request that is meant for a follower. 0.1.0 ignores it. */
export interface RelayRequest {
  /** Address of a leader that the node cannot reach. A manager that follows this leader relays the session to it. */
  readonly relayTo?: string;
}
