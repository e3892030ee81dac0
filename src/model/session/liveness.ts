/**
 * PURE: until when one end of a session knows that the other is there.
 *
 * Heartbeats show it. Between them a watch may (rpc/keepalive-connection.ts), and while it stands they may be further apart. Both ends
 * count by the same rule: the leader until it takes a node for lost, the node until it takes itself for cut off.
 * Invariant: a watch vouches for the other end until the next heartbeat is due and no longer, since the machine of a
 * daemon that hangs answers all the same.
 */

/** Times are monotonic milliseconds of the end that counts. */
export interface Liveness {
  /** When the other end was last heard of. */
  readonly heardMs: number;
  /** How much longer than a period it may take until it is heard of again, for its watch stands. */
  readonly restMs: number;
}

/** Until when the other end counts as heard of. */
export function aliveUntil({ heardMs, restMs }: Liveness): number {
  return heardMs + restMs;
}

/** What is known once the watch is lost. `seenMs`: when the other end's machine last answered. */
export function withoutKeepalive(contact: Liveness, seenMs: number): Liveness {
  return { heardMs: Math.max(contact.heardMs, Math.min(seenMs, aliveUntil(contact))), restMs: 0 };
}

/** Heartbeats that a node may send over its watch between two whole ones. */
export const KEEPALIVE_BYTES_MAX = 64;

/** How long a connection with heartbeats every `everyMs` may be silent, when so many of them go over the watch. */
export function silenceOf(everyMs: number, shortBeats: number, heartbeatMs: number): number {
  return (1 + shortBeats) * everyMs + (shortBeats === 0 ? -heartbeatMs : heartbeatMs);
}
