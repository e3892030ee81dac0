/** Tells which failures of a long poll pass by themselves. */
import { type ErrorCode, SwarmdError } from '../../base/errors.ts';

const TRANSIENT: ReadonlySet<ErrorCode> = new Set(['UNAVAILABLE', 'NO_LEADER', 'TIMEOUT', 'OUTCOME_UNKNOWN']);

/** The reason to show if the daemon is restarting or waits to be unlocked, or the cluster is electing a leader; else null. */
export function interruptionOf(error: unknown): string | null {
  if (!(error instanceof SwarmdError)) return null;
  if (error.code === 'CANCELLED') return 'the daemon is stopping';
  if (error.details['isLocked'] === true) return 'the manager is locked';
  return TRANSIENT.has(error.code) ? error.message : null;
}
