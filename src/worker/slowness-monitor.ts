/** Takes the readings for core/slowness.ts. */
import { timeLimit } from '../base/abort.ts';
import type { Clock, Timer } from '../base/clock.ts';
import type { DurationCounts } from '../base/duration-stats.ts';
import type { Slowness } from '../model/status/slowness.ts';
import { readOrEmpty } from '../system/read-or-empty.ts';
import {
  CPU_WINDOW_MS,
  type CpuTimes,
  type Episode,
  nextEpisodes,
  slowSyncOf,
  stallOf,
  starvationOf,
} from './core/slowness.ts';

/** A stall shows as a late timer, and is up to this much longer than it seems. */
const TICK_MS = 500;
const SYNCS_TIMEOUT_MS = 1_000;
/** The unit of /proc/stat. */
const JIFFY_MS = 10;

/** The durations of a manager's log writes; undefined on a worker, or once the signal aborts. */
export type ReadSyncs = (signal: AbortSignal) => Promise<DurationCounts | undefined>;

export class SlownessMonitor {
  readonly #clock: Clock;
  readonly #readSyncs: ReadSyncs | undefined;
  #episodes: readonly Episode[] = [];
  #timer: Timer | undefined;
  #cpu: CpuTimes | undefined;
  #syncs: DurationCounts | undefined;
  /** A sync that spans a stall says nothing about the disk, so readings before this time are no baseline. */
  #settledMs = 0;

  constructor(clock: Clock, readSyncs?: ReadSyncs) {
    this.#clock = clock;
    this.#readSyncs = readSyncs;
  }

  start(): void {
    const dueMs = this.#clock.monotonicMs() + TICK_MS;
    this.#timer = this.#clock.setTimer(TICK_MS, () => {
      this.#tick(dueMs);
      this.start();
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }

  async read(): Promise<Slowness[]> {
    using limit = timeLimit(this.#clock, SYNCS_TIMEOUT_MS);
    const syncs = await this.#readSyncs?.(limit.signal);
    if (syncs !== undefined && this.#clock.monotonicMs() >= this.#settledMs) {
      this.#note(slowSyncOf(this.#syncs ?? syncs, syncs));
      this.#syncs = syncs;
    }
    return this.#episodes.map(({ kind, delayMs }) => ({ kind, delayMs }));
  }

  #tick(dueMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const stall = stallOf(nowMs - dueMs);
    this.#note(stall);
    if (stall !== null) {
      this.#syncs = undefined;
      this.#settledMs = nowMs + TICK_MS;
    }
    const before = (this.#cpu ??= readCpuTimes(nowMs));
    if (nowMs - before.atMs < CPU_WINDOW_MS) return;
    this.#cpu = readCpuTimes(nowMs);
    this.#note(starvationOf(before, this.#cpu));
  }

  #note(seen: Slowness | null): void {
    this.#episodes = nextEpisodes(this.#episodes, seen, this.#clock.monotonicMs());
  }
}

function readCpuTimes(atMs: number): CpuTimes {
  const [runNs = 0, waitNs = 0] = readOrEmpty('/proc/self/schedstat').split(' ').map(Number);
  const [all = '', ...each] = readOrEmpty('/proc/stat').match(/^cpu.*/gm) ?? [];
  const stolenMs = (Number(all.split(/ +/)[8] ?? 0) * JIFFY_MS) / Math.max(1, each.length);
  return { atMs, runMs: runNs / 1e6, waitMs: waitNs / 1e6, stolenMs };
}
