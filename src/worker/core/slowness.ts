/** Decides from the daemon's own counters whether it is held up, and by what (ADR 138). */
import { durationBuckets, type DurationCounts } from '../../base/duration-stats.ts';
import { EPISODE_MS, type Slowness } from '../../model/status/slowness.ts';

const STALL_MS_MIN = 1_500;
const SYNC_MS_MIN = 250;
/** Shorter bursts of load are normal. */
export const CPU_WINDOW_MS = 15_000;
/** The daemon is starved if it waits for this share of the time, and this many times as long as it runs. */
const WAIT_SHARE_MIN = 0.05;
const WAIT_FACTOR_MIN = 3;
const STOLEN_SHARE_MIN = 0.25;

/** Counters that only grow. */
export interface CpuTimes {
  readonly atMs: number;
  /** Of the daemon's main thread: on a CPU, and in the kernel's queue for one. */
  readonly runMs: number;
  readonly waitMs: number;
  /** What a hypervisor has withheld from the average CPU. */
  readonly stolenMs: number;
}

export interface Episode extends Slowness {
  /** The monotonic time of its last occurrence. */
  readonly lastMs: number;
}

export function stallOf(lateMs: number): Slowness | null {
  return lateMs >= STALL_MS_MIN ? { kind: 'stalled', delayMs: lateMs } : null;
}

export function starvationOf(before: CpuTimes, after: CpuTimes): Slowness | null {
  const share = (key: keyof CpuTimes): number => (after[key] - before[key]) / (after.atMs - before.atMs);
  const [waited, stolen] = [share('waitMs'), share('stolenMs')];
  const isStarved =
    waited >= Math.max(WAIT_SHARE_MIN, WAIT_FACTOR_MIN * share('runMs')) || stolen >= STOLEN_SHARE_MIN;
  return isStarved ? { kind: 'cpu-starved', delayMs: 1_000 * Math.min(1, Math.max(waited, stolen)) } : null;
}

/** Judges the slowest bucket that has grown, since the quick syncs that follow a hang would hide it in a mean. */
export function slowSyncOf(before: DurationCounts, after: DurationCounts): Slowness | null {
  const added = after.counts.map((count, bucket) => count - (before.counts[bucket] ?? 0));
  const leastMs = 1_000 * (durationBuckets[added.findLastIndex((count) => count > 0) - 1] ?? 0);
  if (leastMs < SYNC_MS_MIN) return null;
  const meanMs =
    (1_000 * (after.sumSeconds - before.sumSeconds)) /
    Math.max(
      1,
      added.reduce((sum, count) => sum + count, 0),
    );
  return { kind: 'slow-disk', delayMs: Math.max(leastMs, meanMs) };
}

/** Each new figure is a Raft write and an event, so an episode keeps its figure until a much worse one comes. */
const WORSE_FACTOR = 1.5;

export function nextEpisodes(before: readonly Episode[], seen: Slowness | null, nowMs: number): Episode[] {
  const open = before.filter(({ lastMs }) => nowMs - lastMs < EPISODE_MS);
  if (seen === null) return open;
  const index = open.findIndex(({ kind }) => kind === seen.kind);
  const knownMs = open[index]?.delayMs ?? 0;
  const delayMs = seen.delayMs >= WORSE_FACTOR * knownMs ? Math.round(seen.delayMs) : knownMs;
  const episode: Episode = { kind: seen.kind, delayMs, lastMs: nowMs };
  return index < 0 ? [...open, episode] : open.with(index, episode);
}
