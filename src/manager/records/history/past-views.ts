/**
 * Rebuilds past states from a keyframe and the changes after it.
 * Invariant: any viewer may ask, so one state is rebuilt at a time, few calls wait, and few states are kept, briefly.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import { Store } from '../../state/store.ts';
import { openFrame } from './frames.ts';
import { paced } from './pacing.ts';
import { Replay } from './payloads.ts';
import type { Segment, SegmentFiles } from './segment-files.ts';

/** Calls that may rebuild a state or wait to. */
export const PAST_CALLS_MAX = 16;
/** A difference needs two. */
const KEPT_MAX = 2;
/** Long enough for the calls of one command. */
const KEPT_MS = 5_000;

export class PastViews {
  readonly #clock: Clock;
  readonly #turns = new Semaphore(1);
  readonly #kept = new Map<number, Store>();
  #calls = 0;
  #timer: Timer | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The state that is kept for this time, or else the one that `build` makes. */
  async get(atMs: number, signal: AbortSignal, build: () => Promise<Store>): Promise<Store> {
    const kept = this.#kept.get(atMs);
    if (kept !== undefined) return kept;
    if (this.#calls >= PAST_CALLS_MAX)
      throw new SwarmdError(
        'RESOURCE_EXHAUSTED',
        `${PAST_CALLS_MAX} calls are reading the history; try again`,
      );
    this.#calls += 1;
    try {
      return await this.#turns.run(
        signal,
        async () => this.#kept.get(atMs) ?? this.#keep(atMs, await build()),
      );
    } finally {
      this.#calls -= 1;
    }
  }

  #keep(atMs: number, store: Store): Store {
    const [oldest] = this.#kept.keys();
    if (oldest !== undefined && this.#kept.size >= KEPT_MAX) this.#kept.delete(oldest);
    this.#kept.set(atMs, store);
    this.#timer ??= this.#clock.setTimer(KEPT_MS, () => this.clear());
    return store;
  }

  clear(): void {
    this.#timer?.cancel();
    this.#timer = null;
    this.#kept.clear();
  }
}

/** The state at a time that the segment covers. Null if the segment is gone or damaged. */
export async function rebuild(
  files: SegmentFiles,
  segment: Segment,
  atMs: number,
  signal: AbortSignal,
): Promise<Store | null> {
  const frames = await files.read(segment);
  if (frames === null) return null;
  const replay = new Replay();
  const needed = frames.filter(({ kind, fromMs }) => kind !== 'events' && fromMs <= atMs);
  for await (const frame of paced(needed, signal)) {
    try {
      replay.apply(openFrame(files.cipher, frame).payload, atMs);
    } catch (error) {
      await files.discard(segment, error);
      return null;
    }
  }
  const store = new Store();
  store.load(replay.contents());
  return store;
}
