/**
 * Decides how much of the log a snapshot may drop.
 *
 * A snapshot is not replaced while it is being sent, and entries that a responsive follower still needs are kept.
 * Otherwise a follower could never catch up with a busy leader. Both are bounded: a follower that takes too long gets a
 * newer snapshot.
 */
import type { Replica } from '../core/replica.ts';
import type { LogReader } from '../core/stable-log.ts';

/** Limits on what is retained for followers that are catching up. */
export const catchUpLimits = {
  /** Snapshots that may be skipped while one is being sent. */
  dueSnapshots: 50,
  /** Payload bytes of entries retained for followers. */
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
 * The compaction index that keeps the newest entries up to a snapshot at `index`, at most `entriesMax` and `bytesMax`
 * of payload, so that a briefly absent follower needs no snapshot.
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

/** The last index to drop: `target`, or less if a responsive follower can still be served from older entries. */
export function compactionIndex(
  log: Pick<LogReader, 'firstIndex' | 'entries'>,
  followers: readonly Replica[],
  target: number,
  keptBytesMax: number = catchUpLimits.keptBytes,
): number {
  const first = log.firstIndex();
  let index = target;
  for (const follower of followers) {
    const has = expectedIndex(follower);
    const isServed = follower.active || follower.mode.kind === 'restoring';
    if (isServed && has >= first - 1 && has < index) index = has;
  }
  if (index >= target) return target;
  let bytes = 0;
  for (const entry of log.entries(index + 1, target + 1, Number.MAX_SAFE_INTEGER)) bytes += entry.data.length;
  return bytes > keptBytesMax ? target : index;
}
