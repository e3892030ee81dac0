/**
 * Computes how long one end of a session considers the other alive.
 *
 * Heartbeats prove liveness. While a keepalive connection is open (rpc/keepalive-connection.ts), they may be further
 * apart. Both ends apply the same rule: the leader to declare a node down, the node to declare itself partitioned.
 *
 * Invariant: a keepalive connection counts only until the next heartbeat is due, because the kernel of a hung daemon
 * still answers TCP keepalives.
 */

/** Times are in milliseconds on the local monotonic clock. */
export interface Liveness {
  /** When the peer was last seen. */
  readonly lastSeenMs: number;
  /** Extra time beyond one heartbeat period that the peer gets while its keepalive connection is open. */
  readonly keepaliveGraceMs: number;
}

/** The time until which the peer counts as seen. */
export function aliveUntil({ lastSeenMs, keepaliveGraceMs }: Liveness): number {
  return lastSeenMs + keepaliveGraceMs;
}

/** The liveness after the keepalive connection is lost. `seenMs` is when the peer's kernel last responded. */
export function withoutKeepalive(liveness: Liveness, seenMs: number): Liveness {
  return {
    lastSeenMs: Math.max(liveness.lastSeenMs, Math.min(seenMs, aliveUntil(liveness))),
    keepaliveGraceMs: 0,
  };
}

/** The most keepalive bytes that a node may send in place of heartbeats between two full ones. */
export const KEEPALIVE_BYTES_MAX = 64;

/**
 * How long the RPC connection may be idle if `shortBeats` of the heartbeats, sent every `everyMs`, are keepalive bytes.
 */
export function idleTimeoutMs(everyMs: number, shortBeats: number, heartbeatMs: number): number {
  return (1 + shortBeats) * everyMs + (shortBeats === 0 ? -heartbeatMs : heartbeatMs);
}
