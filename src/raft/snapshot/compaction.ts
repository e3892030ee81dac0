/**
 * PURE: when a leader may take its next snapshot, and how much of the log that snapshot may drop.
 *
 * Invariants: a snapshot that is on its way to a follower is not replaced under it, and what a follower needs after
 * it (or lacks while it answers) is not dropped before it got it; otherwise a follower would never catch up with a
 * leader that writes faster than it receives. Both are bounded: a follower that takes too long is sent a newer one.
 */
import type { Replica } from '../core/replica.ts';
import type { LogReader } from '../core/stable-log.ts';

/** Bounds of what is kept for followers that are catching up. */
export const catchUpLimits = {
  /** Snapshots that may fall due while one is being sent. */
  dueSnapshots: 50,
  /** Payload bytes of entries kept for them. */
  keptBytes: 256 * 1024 * 1024,
} as const;

/** Whether the snapshot at `index` is being sent to a follower. */
export function isBeingSent(followers: readonly Replica[], index: number): boolean {
  return followers.some(({ mode }) => mode.kind === 'restoring' && mode.index === index);
}

/** The last index that a follower has, is assumed to have, or will have once its snapshot arrives. */
function expectedIndex({ mode, matchIndex, nextIndex }: Replica): number {
  if (mode.kind === 'restoring') return mode.index;
  return mode.kind === 'probing' ? Math.max(matchIndex, nextIndex - 1) : matchIndex;
}

/**
 * The entry before the first of those that are kept behind a snapshot at `index`, so that a follower that was away for a
 * moment need not be sent one: the newest, up to `entriesMax` with `bytesMax` of payload.
 */
export function keptBehind(
  log: Pick<LogReader, 'firstIndex' | 'entries'>,
  index: number,
  entriesMax: number,
  bytesMax: number,
): number {
  const from = Math.max(log.firstIndex(), index - entriesMax + 1);
  let bytes = 0;
  for (const entry of log.entries(from, index + 1, Number.MAX_SAFE_INTEGER).toReversed()) {
    bytes += entry.data.length;
    if (bytes > bytesMax) return entry.index;
  }
  return from - 1;
}

/**
 * The last entry to drop, at most `wanted`: less while a follower that answers, and can be served from the log,
 * still needs older ones.
 */
export function compactionIndex(
  log: Pick<LogReader, 'firstIndex' | 'entries'>,
  followers: readonly Replica[],
  wanted: number,
  keptBytesMax: number = catchUpLimits.keptBytes,
): number {
  const first = log.firstIndex();
  let index = wanted;
  for (const follower of followers) {
    const has = expectedIndex(follower);
    const isServed = follower.active || follower.mode.kind === 'restoring';
    if (isServed && has >= first - 1 && has < index) index = has;
  }
  if (index >= wanted) return wanted;
  let bytes = 0;
  for (const entry of log.entries(index + 1, wanted + 1, Number.MAX_SAFE_INTEGER)) bytes += entry.data.length;
  return bytes > keptBytesMax ? wanted : index;
}
