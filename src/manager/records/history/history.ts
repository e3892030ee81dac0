/**
 * A manager's history: it records the applied entries, answers for past times, and copies what it lacks (ADR 59).
 * Invariants: an answer is right, or an error says what is available. No failure here stops the manager.
 */
import { type Clock, sleep, type Timer } from '../../../base/clock.ts';
import { errorMessage, hasCode, invalidArgument, SwarmdError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { isNewerDataError } from '../../../base/stored-format.ts';
import type { Change } from '../../state/actions.ts';
import type { Store } from '../../state/store.ts';
import type { StateView } from '../../state/view.ts';
import { copyMissing, type HistoryPeer, missingEntries, type OfferedSpan, plainSegment } from './copying.ts';
import { type Gap, gapsOf, notRecordedError, type Span, spanAt, timeText } from './coverage.ts';
import {
  cursorAfterEntry,
  eventFilter,
  type EventLog,
  type EventPage,
  type EventQuery,
  EventWaiters,
  pageOf,
  parseCursor,
} from './event-log.ts';
import type { Cipher } from './frames.ts';
import { PastViews, rebuild } from './past-views.ts';
import { Recorder, type RecorderDependencies, type RecorderLimits, recorderLimits } from './recorder.ts';
import { SegmentFiles } from './segment-files.ts';
import { StoredEvents } from './stored-events.ts';

export interface HistoryOptions {
  readonly directory: string;
  /** The Raft member whose log is recorded. */
  readonly memberId: number;
  readonly cipher: Cipher;
  readonly limits?: RecorderLimits;
}

export interface HistoryDependencies extends Pick<RecorderDependencies, 'deriveEvents'> {
  readonly view: StateView;
  readonly clock: Clock;
  readonly log: Logger;
  /** The other managers. */
  peers(): readonly HistoryPeer[];
}

/** A client's clock may be this far ahead. */
const FUTURE_TOLERANCE_MS = 2_000;
/** Delays before further attempts to copy, if a manager did not respond. */
const COPY_RETRIES_MS = [2_000, 10_000, 60_000, 600_000];
/** Limit on copying from one manager in one attempt. The next attempt goes on where it ended. */
const COPY_MS_MAX = 120_000;
/** How long a call waits for a missing time to be copied, and how often calls may cause an attempt. */
const COPY_WAIT_MS = 5_000;
/** How long a snapshot waits for the history's disk. Raft's log grows meanwhile. */
const CHECKPOINT_WAIT_MS = 30_000;
/** How often the age limit is applied, also in an idle cluster. */
const EXPIRY_MS = 3_600_000;

export class History implements EventLog, HistoryPeer {
  readonly #deps: HistoryDependencies;
  readonly #files: SegmentFiles;
  readonly #views: PastViews;
  readonly #waiters: EventWaiters;
  readonly #events: StoredEvents;
  readonly #stop = new AbortController();
  /** Null if the directory cannot be used; `#failure` says why. */
  #recorder: Recorder | null = null;
  #failure = '';
  #isCurrent = false;
  #copying: Promise<boolean> | null = null;
  /** Set if a gap has opened since the attempt began, which may not know of it. */
  #hasNewGap = false;
  #copiedAtMs = -Infinity;
  #retrying: Promise<void> | null = null;
  #resealing: Promise<void> = Promise.resolve();
  #expiry: Timer | null = null;

  private constructor(
    { directory, cipher, limits = recorderLimits }: HistoryOptions,
    dependencies: HistoryDependencies,
  ) {
    this.#deps = dependencies;
    this.#files = new SegmentFiles(directory, cipher, limits.freeBytes, dependencies.log);
    this.#events = new StoredEvents(this.#files);
    this.#views = new PastViews(dependencies.clock);
    this.#waiters = new EventWaiters(dependencies.clock);
  }

  /** Call it before the first entry is applied. It does not fail: without a usable directory, nothing is recorded. */
  static async open(options: HistoryOptions, dependencies: HistoryDependencies): Promise<History> {
    const history = new History(options, dependencies);
    try {
      await history.#files.load(options.memberId);
    } catch (error) {
      const advice = isNewerDataError(error) ? '' : '; fix that and restart its daemon';
      history.#failure = `this manager keeps no history: ${errorMessage(error)}${advice}`;
      dependencies.log.warn('the history cannot be opened, and is not recorded', {
        error: errorMessage(error),
      });
      return history;
    }
    history.#recorder = new Recorder({
      ...dependencies,
      files: history.#files,
      limits: options.limits ?? recorderLimits,
      onEvent: (id) => history.#waiters.recorded(id),
      onGap: () => history.#fillGaps(),
    });
    void history.reseal();
    return history;
  }

  /** @see Recorder.applied */
  applied(changes: readonly Change[], stampMs: number): void {
    this.#recorder?.applied(changes, stampMs);
  }

  /** @see Recorder.restored */
  restored(index: number): void {
    this.#recorder?.restored(index);
  }

  /** Resolves once the entries applied so far are on disk, or cannot be written. Raft may drop them only then. */
  async checkpoint(): Promise<void> {
    this.#recorder?.checkpoint();
    const { promise: late, resolve } = Promise.withResolvers<void>();
    const timer = this.#deps.clock.setTimer(CHECKPOINT_WAIT_MS, resolve);
    await Promise.race([this.#files.idle(), late]);
    timer.cancel();
  }

  /**
   * Records even an idle cluster, and fills the gaps, once the view has caught up with the log. Resolves when the first
   * attempt to copy has ended.
   */
  async startWhen(isCurrent: Promise<boolean>): Promise<void> {
    if (!(await isCurrent) || this.#stop.signal.aborted) return;
    this.#isCurrent = true;
    this.#expireLater();
    this.#recorder?.resume();
    await this.#files.idle();
    this.#fillGaps();
    await this.#copying;
  }

  /** Encrypts what is on disk after the cipher's keys have changed. */
  reseal(): Promise<void> {
    this.#resealing = this.#resealing
      .then(() => this.#files.reseal())
      .catch((error: unknown) => {
        this.#deps.log.error('failed to encrypt the history', { error: errorMessage(error) });
      });
    return this.#resealing;
  }

  async stop(): Promise<void> {
    this.#stop.abort(new SwarmdError('CANCELLED', 'the manager is stopping'));
    this.#expiry?.cancel();
    await Promise.all([this.#retrying, this.#copying, this.#resealing]);
    await this.#recorder?.stop();
    this.#views.clear();
  }

  /**
   * The state after the last entry at or before a time; the caller must not change it. The view must be current. Throws
   * INVALID_ARGUMENT for the future, and FAILED_PRECONDITION for a time that is not recorded.
   */
  async viewAt(atMs: number, callSignal: AbortSignal): Promise<Store> {
    const recorder = this.#requireRecorder();
    const signal = AbortSignal.any([callSignal, this.#stop.signal]);
    const nowMs = this.#deps.clock.nowMs();
    if (atMs > nowMs + FUTURE_TOLERANCE_MS) {
      const message = `${timeText(atMs)} is in the future: the manager's clock says ${timeText(nowMs)}`;
      throw invalidArgument(message);
    }
    const build = async (): Promise<Store> => {
      for (;;) {
        await this.#settle(recorder);
        const segment = spanAt(this.#files.segments, recorder.isRecording, atMs);
        if (segment === null) throw notRecordedError(this.#files.segments, this.#gaps(recorder), atMs);
        const store = await rebuild(this.#files, segment, atMs, signal);
        signal.throwIfAborted();
        if (store !== null) return store;
        this.#copiedAtMs = -Infinity;
      }
    };
    try {
      return await this.#views.get(atMs, signal, build);
    } catch (error) {
      const isMissing = hasCode(error, 'FAILED_PRECONDITION');
      if (!isMissing || !(await this.#copyBriefly(signal))) throw error;
      return await this.#views.get(atMs, signal, build);
    }
  }

  head(): string {
    return cursorAfterEntry(this.#deps.view.index);
  }

  async read(query: EventQuery, signal: AbortSignal): Promise<EventPage> {
    const recorder = this.#requireRecorder();
    const matches = eventFilter(query);
    if (this.#isCurrent) recorder.resume();
    const head = this.head();
    const lastQueued = (recorder.pending[0]?.index ?? this.#deps.view.index + 1) - 1;
    const pending = recorder.pending.flatMap(({ events }) => events.filter(matches));
    await this.#files.idle();
    const stored = await this.#events.search(query, lastQueued, signal);
    const page = pageOf([...stored, ...pending], query, head);
    const [cursorIndex] = parseCursor(query.after ?? '0.0');
    const { sinceMs = -Infinity, untilMs = Infinity, newest } = query;
    const [fromMs, toMs] = [
      page.hasMore && newest === true ? (page.events[0]?.atMs ?? sinceMs) : sinceMs,
      page.hasMore && newest !== true ? (page.events.at(-1)?.atMs ?? untilMs) : untilMs,
    ];
    const gaps = this.#gaps(recorder)
      .filter((gap) => gap.lastIndex > cursorIndex && gap.toMs >= fromMs && gap.fromMs <= toMs)
      .map((gap) => ({ fromMs: gap.fromMs, toMs: gap.toMs }));
    return { ...page, beginsAtMs: this.#files.segments[0]?.firstMs ?? null, gaps };
  }

  wait(cursor: string, waitMs: number, signal: AbortSignal): Promise<void> {
    return this.#waiters.wait(cursor, waitMs, AbortSignal.any([signal, this.#stop.signal]));
  }

  async spans(): Promise<OfferedSpan[]> {
    if (this.#recorder === null) return [];
    // The asking manager's gap may end with entries that changed nothing.
    this.#recorder.checkpoint();
    await this.#files.idle();
    return this.#files.segments.map(({ after, lastIndex, firstMs, lastMs, bytes }) => ({
      after,
      lastIndex,
      firstMs,
      lastMs,
      bytes,
    }));
  }

  segment(span: Span): AsyncIterable<Uint8Array> {
    return plainSegment(this.#files, span);
  }

  #requireRecorder(): Recorder {
    if (this.#recorder === null) throw new SwarmdError('FAILED_PRECONDITION', this.#failure);
    return this.#recorder;
  }

  #expireLater(): void {
    this.#expiry?.cancel();
    this.#expiry = this.#deps.clock.setTimer(EXPIRY_MS, () => {
      this.#recorder?.expire();
      this.#expireLater();
    });
  }

  /** Brings the files up to the present. */
  async #settle(recorder: Recorder): Promise<void> {
    recorder.resume();
    recorder.flush();
    recorder.prune();
    await this.#files.idle();
  }

  #gaps(recorder: Recorder): Gap[] {
    return gapsOf(this.#files.segments, recorder.isRecording, this.#deps.clock.nowMs());
  }

  /** Copies in the background, and tries again a few times if a manager does not respond. */
  #fillGaps(): void {
    if (!this.#isCurrent || this.#stop.signal.aborted) return;
    this.#hasNewGap = true;
    const first = this.#copy();
    const retry = async (): Promise<void> => {
      if (await first) return;
      for (const delayMs of COPY_RETRIES_MS) {
        await sleep(this.#deps.clock, delayMs, this.#stop.signal);
        if (await this.#copy()) return;
      }
    };
    this.#retrying ??= retry()
      .catch(() => {})
      .finally(() => {
        this.#retrying = null;
      });
  }

  /** Waits a while for missing segments. False if it has just been tried. */
  async #copyBriefly(signal: AbortSignal): Promise<boolean> {
    const { clock } = this.#deps;
    if (this.#copying === null && clock.monotonicMs() - this.#copiedAtMs < COPY_WAIT_MS) return false;
    const done = new AbortController();
    const timeUp = sleep(clock, COPY_WAIT_MS, AbortSignal.any([signal, done.signal])).catch(() => {});
    await Promise.race([this.#copy(), timeUp]);
    done.abort();
    return true;
  }

  /** One attempt, shared by all who ask meanwhile. True if nothing more can be had. */
  #copy(): Promise<boolean> {
    const attempt = async (): Promise<boolean> => {
      try {
        for (;;) {
          this.#hasNewGap = false;
          const isDone = await this.#copyFromPeers();
          if (!this.#hasNewGap) return isDone;
        }
      } finally {
        this.#copying = null;
        this.#copiedAtMs = this.#deps.clock.monotonicMs();
      }
    };
    this.#copying ??= attempt();
    return this.#copying;
  }

  async #copyFromPeers(): Promise<boolean> {
    const recorder = this.#recorder;
    const isWhole = (): boolean =>
      recorder === null || missingEntries(this.#files.segments, recorder.retention().sinceMs).length === 0;
    let haveAllAnswered = true;
    for (const peer of isWhole() ? [] : this.#deps.peers()) {
      if (recorder === null || isWhole() || this.#stop.signal.aborted) break;
      const signal = AbortSignal.any([this.#stop.signal, AbortSignal.timeout(COPY_MS_MAX)]);
      try {
        await copyMissing(this.#files, peer, recorder.retention(), signal);
        recorder.prune();
      } catch (error) {
        haveAllAnswered = false;
        this.#deps.log.debug('failed to copy history from a manager', { error: errorMessage(error) });
      }
    }
    return haveAllAnswered || isWhole();
  }
}
