/**
 * The clock that stamps the log, as one manager has seen it. It is followed through all terms, because a stored time
 * proves nothing once that clock has jumped, whichever leader was the first to notice.
 */

/** A change of the offset between two readings that counts as a jump. An entry that is applied so much later does too. */
const JUMP_MS = 1_000;

export interface LogClock {
  /** Its time minus the local monotonic clock, at the last reading. */
  readonly offsetMs: number;
  /** The local monotonic time of its first reading, or of the first after its last jump. */
  readonly sinceMonotonicMs: number;
}

export function hasJumped(clock: LogClock, wallMs: number, monotonicMs: number): boolean {
  return Math.abs(wallMs - monotonicMs - clock.offsetMs) > JUMP_MS;
}

/** @param clock null if nothing is known of the time before this reading. */
export function withReading(clock: LogClock | null, wallMs: number, monotonicMs: number): LogClock {
  const isSteady = clock !== null && !hasJumped(clock, wallMs, monotonicMs);
  return {
    offsetMs: wallMs - monotonicMs,
    sinceMonotonicMs: isSteady ? clock.sinceMonotonicMs : monotonicMs,
  };
}
