/**
 * Turns applied entries into segments. On the apply path it only keeps references to the immutable objects; they are
 * encoded and written later, a block at a time.
 * Invariants:
 * 1. No entry is recorded twice, and a segment has no hole: after a restart, a snapshot or a failed write, recording goes
 *    on in a new segment that says after which entry it is complete.
 * 2. Recorded times never decrease along the log, unless a clock that was far ahead has been corrected.
 * 3. Nothing here throws into the apply path or waits for the disk, and an idle recorder has no timer.
 */
import { earliestMs, latestMs, timesOf } from '../../../base/steady-time.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { HistoryEvent } from '../../../model/history/event.ts';
import { HISTORY_BYTES, HISTORY_FREE_BYTES, HISTORY_AGE_MS } from '../../../model/history/retention.ts';
import type { Change } from '../../state/actions.ts';
import { clusterLevel } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import type { Frame } from './frames.ts';
import { type EntryRecord, encodeChanges, encodeEvents, encodeObjects } from './payloads.ts';
import { isRecorded, type RecordedObject, type RecordedTable, recordedTables } from './recorded-tables.ts';
import { newSegment, type Segment, type SegmentFiles } from './segment-files.ts';

export interface RecorderLimits {
  /** A block is written once it has this many changes, or after {@link FLUSH_MS}. */
  readonly blockChanges: number;
  /** A segment may have this many changes, and this weight of them, however small its keyframe is. */
  readonly segmentChanges: number;
  readonly segmentWeight: number;
  /** Recording pauses if this many changes wait for the disk. */
  readonly backlogChanges: number;
  /** Recording pauses if the disk has less free space. */
  readonly freeBytes: number;
}

export const recorderLimits: RecorderLimits = {
  blockChanges: 1_000,
  segmentChanges: 20_000,
  segmentWeight: 4 * 1024 * 1024,
  backlogChanges: 500_000,
  freeBytes: HISTORY_FREE_BYTES,
};

const FLUSH_MS = 1_000;
/** The pause in recording after a failure. */
export const RETRY_MS = 30_000;
/** A segment ends once its changes outweigh its keyframe by this factor, which bounds the cost of rebuilding a state. */
const CHANGES_PER_KEYFRAME = 3;
/** The cost of decoding a block, however small, as a weight. */
const BLOCK_WEIGHT = 1_024;
/** Retention deletes whole segments, so one holds at most this share of the time and the size. */
const SEGMENTS_MIN = 8;
/** A few milliseconds of encoding. */
const OBJECTS_PER_FRAME = 500;
/** Recorded time that is this far ahead of both the leader's clock and this manager's came from a wrong clock. */
const WRONG_CLOCK_MS = 3_600_000;

export interface RecorderDependencies {
  readonly view: StateView;
  readonly files: SegmentFiles;
  readonly clock: Clock;
  readonly log: Logger;
  readonly limits: RecorderLimits;
  deriveEvents(
    view: StateView,
    changes: readonly Change[],
    entry: { readonly index: number; readonly at: number },
  ): readonly HistoryEvent[];
  /** Called with the id of an entry's last event. */
  onEvent(id: string): void;
  /** Called when recording starts after entries that were not recorded. */
  onGap(): void;
}

/** The segment that is being written, with what has been queued for it. */
interface Recording {
  readonly segment: Segment;
  /** The cluster's feature level at the last entry that was queued. */
  level: number;
  queuedIndex: number;
  changesLeft: number;
  weightLeft: number;
  /** Infinite until the keyframe is written. */
  keyframeBytes: number;
}

type Keyframe = readonly (readonly [RecordedTable, readonly RecordedObject[]])[];

export class Recorder {
  readonly #deps: RecorderDependencies;
  #recording: Recording | null = null;
  /** The last entry that was recorded or missed, or up to which a checkpoint says that nothing else happened. */
  #index: number;
  #lastMs: number;
  /** No entry that was recorded before this start has a later time. */
  readonly #latestMs: number;
  #pending: EntryRecord[] = [];
  #pendingChanges = 0;
  #backlogChanges = 0;
  #timer: Timer | null = null;
  /** Monotonic time before which no new segment is started. */
  #pausedUntilMs = -Infinity;

  /** `files` must be loaded, and nothing applied to `view` yet. */
  constructor(dependencies: RecorderDependencies) {
    this.#deps = dependencies;
    const { segments } = dependencies.files;
    this.#index = Math.max(0, ...segments.map(({ lastIndex }) => lastIndex));
    this.#lastMs = segments.at(-1)?.lastMs ?? 0;
    this.#latestMs = Math.max(0, ...segments.map(({ lastMs }) => lastMs));
  }

  /** Whether the newest segment reaches to the present, once the queued writes are done. */
  get isRecording(): boolean {
    return this.#recording?.segment.isOpen === true;
  }

  /** The entries that are not yet queued for writing. */
  get pending(): readonly EntryRecord[] {
    return this.#pending;
  }

  /** The oldest time to keep, and the size on disk. */
  retention(): { readonly sinceMs: number; readonly keptMs: number; readonly bytes: number } {
    const [cluster] = this.#deps.view.all('cluster');
    const { historyMaxAgeMs: keptMs = HISTORY_AGE_MS, historyMaxBytes = HISTORY_BYTES } = cluster?.spec ?? {};
    return { sinceMs: earliestMs(timesOf(this.#deps.clock)) - keptMs, keptMs, bytes: historyMaxBytes };
  }

  /** Records the entry that was just applied. `stampMs` is the leader's timestamp on it. */
  applied(allChanges: readonly Change[], stampMs: number): void {
    const { index } = this.#deps.view;
    const changes = allChanges.filter(isRecorded);
    if (index <= this.#index) {
      // A replayed entry that was recorded cannot be later than the latest record.
      if (changes.length === 0 || Math.floor(stampMs) <= this.#latestMs) return;
      this.#forgetFrom(index);
    }
    const atMs = this.#timeOf(stampMs);
    const events = this.#eventsOf(allChanges, index, stampMs, atMs);
    if (changes.length === 0 && events.length === 0) return;
    this.#record({ index, atMs, changes, events });
    this.#index = index;
    const last = events.at(-1);
    if (last !== undefined) this.#deps.onEvent(last.id);
  }

  /** A snapshot has replaced the state with that after entry `index`. */
  restored(index: number): void {
    if (index <= this.#index) return;
    this.#end();
    this.#index = index;
  }

  /** Starts recording without waiting for an entry. The view must have every committed entry. */
  resume(): void {
    const { view, files, clock } = this.#deps;
    if (this.isRecording || view.count('cluster') === 0 || clock.monotonicMs() < this.#pausedUntilMs) return;
    this.#end();
    const isAhead = view.index < this.#index;
    if (isAhead) this.#forgetFrom(view.index + 1);
    const last = files.segments.at(-1);
    const isUnchanged = !isAhead && last?.lastIndex === this.#index;
    const atMs = isUnchanged ? Math.max(this.#lastMs, last.lastMs) : this.#timeOf(clock.nowMs());
    this.#begin({ index: view.index, atMs, changes: [], events: [] });
    this.#index = view.index;
  }

  /** Queues what is pending. */
  flush(): void {
    this.#timer?.cancel();
    this.#timer = null;
    const recording = this.#recording;
    const records = this.#pending;
    const changes = this.#pendingChanges;
    this.#pending = [];
    this.#pendingChanges = 0;
    const index = records.at(-1)?.index ?? 0;
    if (recording === null || Math.max(index, this.#index) <= recording.queuedIndex) return;
    recording.queuedIndex = Math.max(index, this.#index);
    recording.level = clusterLevel(this.#deps.view);
    const place = {
      index: recording.queuedIndex,
      fromMs: records[0]?.atMs ?? this.#lastMs,
      toMs: this.#lastMs,
    };
    this.#write(recording, changes, () => [blockOf(recording, records, place)]);
  }

  /** Queues and syncs everything applied so far, including that the last entries changed nothing. */
  checkpoint(): void {
    if (this.#recording === null) return;
    this.#index = Math.max(this.#index, this.#deps.view.index);
    this.flush();
    this.#watch(this.#deps.files.sync(this.#recording.segment));
  }

  /** Applies the retention. */
  prune(): void {
    const { sinceMs, bytes } = this.retention();
    const aheadMs = latestMs(timesOf(this.#deps.clock)) + WRONG_CLOCK_MS;
    // While old entries are replayed, the view has old settings.
    if (this.#recording !== null) this.#watch(this.#deps.files.prune(sinceMs, bytes, aheadMs));
  }

  /** Applies the retention, also to the open segment: once its last change is too old, a keyframe replaces it. */
  expire(): void {
    const atMs = this.#lastMs;
    const segment = this.#recording?.segment;
    if (segment?.isOpen === true && segment.firstMs < atMs && atMs <= this.retention().sinceMs) {
      const { index } = this.#deps.view;
      this.#end();
      this.#begin({ index, atMs, changes: [], events: [] });
      this.#index = index;
    } else this.prune();
  }

  async stop(): Promise<void> {
    this.checkpoint();
    this.#end();
    this.#pausedUntilMs = Infinity;
    await this.#deps.files.idle();
  }

  #record(record: EntryRecord): void {
    const { limits, clock } = this.#deps;
    if (this.#backlogChanges > limits.backlogChanges && this.#recording !== null) {
      this.#end();
      this.#pause('the disk is too slow');
    }
    const recording = this.#recording;
    if (recording === null || this.#isFull(recording, record.atMs)) {
      const isWaiting =
        clock.monotonicMs() < this.#pausedUntilMs || this.#backlogChanges > limits.backlogChanges;
      this.#end();
      if (!isWaiting) this.#begin(record);
      return;
    }
    this.#lastMs = record.atMs;
    this.#pending.push(record);
    const count = Math.max(1, record.changes.length);
    this.#pendingChanges += count;
    recording.changesLeft -= count;
    if (this.#pendingChanges >= limits.blockChanges) this.flush();
    else this.#timer ??= clock.setTimer(FLUSH_MS, () => this.flush());
  }

  #isFull({ segment, changesLeft, weightLeft, keyframeBytes }: Recording, atMs: number): boolean {
    if (!segment.isOpen || changesLeft <= 0 || weightLeft <= 0 || atMs < this.#lastMs) return true;
    const { keptMs, bytes } = this.retention();
    const changeBytes = segment.bytes - keyframeBytes;
    return atMs - segment.firstMs > keptMs / SEGMENTS_MIN || changeBytes > bytes / SEGMENTS_MIN;
  }

  /** Starts a segment with the state after `record`, whose changes it therefore does not need. */
  #begin(record: EntryRecord): void {
    const { view, limits, files } = this.#deps;
    const { index, atMs } = record;
    const keyframe: Keyframe = recordedTables.map((table) => [table, [...view.all(table)]]);
    const objects = keyframe.reduce((sum, [, all]) => sum + all.length, 0);
    const recording: Recording = {
      segment: newSegment(this.#index, atMs),
      level: clusterLevel(view),
      queuedIndex: index,
      changesLeft: Math.max(limits.segmentChanges, CHANGES_PER_KEYFRAME * objects),
      weightLeft: limits.segmentWeight,
      keyframeBytes: Infinity,
    };
    this.#recording = recording;
    this.#lastMs = atMs;
    this.#write(recording, objects, () => keyframeOf(recording, keyframe, record));
    void files.idle().then(() => {
      const { segments } = files;
      const position = segments.indexOf(recording.segment);
      if (position >= 0 && (segments[position - 1]?.lastIndex ?? 0) < recording.segment.after)
        this.#deps.onGap();
    });
  }

  #end(): void {
    this.flush();
    if (this.#recording !== null) this.#watch(this.#deps.files.close(this.#recording.segment));
    this.#recording = null;
  }

  #write(recording: Recording, changes: number, encode: () => Iterable<readonly Frame[]>): void {
    this.#backlogChanges += changes;
    void this.#deps.files
      .append(recording.segment, encode)
      .catch((error: unknown) => this.#pause(errorMessage(error)))
      .finally(() => {
        this.#backlogChanges -= changes;
      });
    this.prune();
  }

  #pause(reason: string): void {
    const { clock, log } = this.#deps;
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, clock.monotonicMs() + RETRY_MS);
    log.warn('the history cannot be written, and will have a gap on this manager', { reason });
  }

  #watch(work: Promise<void>): void {
    work.catch((error: unknown) => {
      this.#deps.log.warn('a file of the history cannot be changed', { error: errorMessage(error) });
    });
  }

  /** The log has other entries than were recorded: a forced new cluster has lost the end of the old log. */
  #forgetFrom(index: number): void {
    this.#deps.log.warn('the history has entries that the log has lost; they are dropped', { index });
    this.#end();
    this.#watch(this.#deps.files.dropFrom(index));
    this.#index = index - 1;
  }

  #timeOf(stampMs: number): number {
    const atMs = Math.floor(stampMs);
    if (atMs >= this.#lastMs) return atMs;
    const [cluster] = this.#deps.view.all('cluster');
    const wasAhead = this.#lastMs - Math.max(atMs, latestMs(timesOf(this.#deps.clock))) > WRONG_CLOCK_MS;
    // A time before the cluster existed is itself the wrong one.
    return wasAhead && atMs >= (cluster?.meta.createdAt ?? 0) ? atMs : this.#lastMs;
  }

  #eventsOf(changes: readonly Change[], index: number, at: number, atMs: number): readonly HistoryEvent[] {
    try {
      const events = this.#deps.deriveEvents(this.#deps.view, changes, { index, at });
      return at === atMs ? events : events.map((event) => ({ ...event, atMs }));
    } catch (error) {
      this.#deps.log.error('failed to derive the events of an entry', { index, error: errorMessage(error) });
      return [];
    }
  }
}

type Place = Pick<Frame, 'index' | 'fromMs' | 'toMs'>;

function blockOf(recording: Recording, records: readonly EntryRecord[], place: Place): Frame[] {
  const events = records.flatMap((record) => record.events);
  const { bytes, weight } = encodeChanges(records, recording.level);
  recording.weightLeft -= weight + BLOCK_WEIGHT;
  const changes: Frame = { kind: 'changes', ...place, isSealed: false, payload: bytes };
  return events.length === 0
    ? [changes]
    : [{ ...changes, kind: 'events', payload: encodeEvents(events, recording.level) }, changes];
}

function* keyframeOf(recording: Recording, keyframe: Keyframe, record: EntryRecord): Generator<Frame[]> {
  const place = { index: record.index, fromMs: record.atMs, toMs: record.atMs };
  let total = 0;
  let stored = 0;
  for (const [table, objects] of keyframe) {
    for (let from = 0; from < objects.length; from += OBJECTS_PER_FRAME) {
      const { bytes, weight } = encodeObjects(
        table,
        objects.slice(from, from + OBJECTS_PER_FRAME),
        recording.level,
      );
      total += weight;
      stored += bytes.length;
      yield [{ kind: 'keyframe', ...place, isSealed: false, payload: bytes }];
    }
  }
  recording.keyframeBytes = stored;
  recording.weightLeft = Math.max(recording.weightLeft, CHANGES_PER_KEYFRAME * total);
  yield blockOf(recording, [{ ...record, changes: [] }], place);
}
