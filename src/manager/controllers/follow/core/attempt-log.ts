/** The bounded log of an attempt, which clients read piece by piece, also across a change of leader. */
import type { AttemptProgress } from '../../../../model/follow/api.ts';
import type { AttemptLog } from '../../../../model/follow/attempt.ts';

/** An offset is `restarts * POSITIONS + position`. */
const POSITIONS = 2 ** 32;

export function appended(log: AttemptLog, text: string): AttemptLog {
  return { ...log, text: log.text + text, end: log.end + text.length };
}

/** At most the last `length` characters, in whole lines unless a line is very long. */
export function tailOf(log: AttemptLog, length: number): AttemptLog {
  if (log.text.length <= length) return log;
  const tail = log.text.slice(-length);
  const lineStart = tail.indexOf('\n') + 1;
  return { ...log, text: tail.slice(lineStart < length / 2 ? lineStart : 0).toWellFormed() };
}

export function restarted(log: AttemptLog): AttemptLog {
  return { ...log, restarts: log.restarts + 1, restartedAt: log.end };
}

export function readLog(
  { text, end, restarts, restartedAt }: AttemptLog,
  offset: number,
): Omit<AttemptProgress, 'attempt'> {
  // The client may have read more from a lost leader than that leader had stored.
  const isOfEarlierRun = Math.floor(offset / POSITIONS) < restarts;
  const position = Math.min(offset % POSITIONS, isOfEarlierRun ? restartedAt : end);
  const start = end - text.length;
  return {
    log: text.slice(Math.max(0, position - start)),
    offset: restarts * POSITIONS + end,
    isCut: position < start,
  };
}
