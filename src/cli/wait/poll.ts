/** How often a command that waits asks the daemon. */

export const POLL_MS = 200;

const FAST_POLL_MS = 50;

/** After this long, a poll interval is a negligible part of the wait. */
const FAST_PERIOD_MS = 10_000;

/** Fast polls pause for this many times the duration of a read, which spares a busy or distant manager. */
const PAUSE_PER_READ = 10;

/** The pause after a poll that took `readMs`. */
export function pollDelayMs(waitedMs: number, readMs: number): number {
  if (waitedMs >= FAST_PERIOD_MS) return POLL_MS;
  // Whole steps keep the services of a stack on one shared read.
  const steps = Math.max(1, Math.ceil((readMs * PAUSE_PER_READ) / FAST_POLL_MS));
  return Math.min(POLL_MS, steps * FAST_POLL_MS);
}
