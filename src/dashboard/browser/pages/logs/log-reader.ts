/**
 * Reads logs into a buffer: first what exists, so that the end of a search is known, and then what follows.
 * Every stream resumes at the positions reached, so no line is lost or repeated.
 */
import { type ErrorCode, type SwarmdError, toSwarmdError } from '../../../../base/errors.ts';
import type { ServiceLogBatch, ServiceLogsParams } from '../../../../model/api.ts';
import type { LogSelection } from '../../../../model/task-io.ts';
import { LOG_REFS_MAX, type LogFilter, lineFilter, NO_KEPT_LOGS } from '../../../../model/log-filter.ts';
import { LogBuffer, type LogLines } from './log-buffer.ts';
import { shortId } from '../../../../presentation/format.ts';

/** The most streams to a daemon that cannot merge them. Browsers allow about 200 WebSockets. */
export const LOG_PAGE_STREAMS_MAX = 150;

const RETRY_MS = { first: 250, most: 5_000 };
const TRANSIENT: readonly ErrorCode[] = ['UNAVAILABLE', 'NO_LEADER', 'TIMEOUT', 'CANCELLED'];

export interface LogQuery extends LogSelection, LogFilter {
  readonly refs: readonly string[];
  /** Set to read the logs of removed tasks too. With a stack, these include its removed services. */
  readonly kept?: { readonly stack?: string };
}

export interface LogState extends LogLines {
  readonly phase: 'reading' | 'following' | 'done';
  /** With the phase `done` it is final. Otherwise the reader is connecting again. */
  readonly error: SwarmdError | null;
  /** What cannot be read. */
  readonly notices: readonly string[];
  /** Set if `tail` left out lines of a task: no line after this time is missing. */
  readonly completeFromMs: number | null;
  /** Set if the nodes no longer have all lines before this time. */
  readonly keptFromMs?: number | undefined;
}

export interface LogReaderDependencies {
  open(params: ServiceLogsParams, signal: AbortSignal): AsyncIterable<ServiceLogBatch>;
  sleep(ms: number): Promise<void>;
  onChange(): void;
}

export class LogReader {
  readonly #query: LogQuery;
  readonly #dependencies: LogReaderDependencies;
  #buffer = new LogBuffer();
  readonly #tasks = new Map<string, { position: string; count: number; readonly firstMs: number }>();
  /** By the id of the task or node that they are about. */
  readonly #notices = new Map<string, string>();
  #phase: LogState['phase'] = 'reading';
  #error: SwarmdError | null = null;
  #completeFromMs: number | null = null;
  /** The daemon knows neither `moreRefs` nor filters. */
  #isOlder = false;
  /** The kept logs are still to be read. That read cannot be resumed, so it starts over. */
  #readsKept: boolean;
  #keptFromMs: number | undefined;

  constructor(query: LogQuery, dependencies: LogReaderDependencies) {
    this.#query = query;
    this.#readsKept = query.kept !== undefined;
    this.#dependencies = dependencies;
  }

  snapshot(): LogState {
    return {
      ...this.#buffer.snapshot(),
      phase: this.#phase,
      error: this.#error,
      notices: [...new Set(this.#notices.values())],
      completeFromMs: this.#completeFromMs,
      ...(this.#keptFromMs !== undefined && { keptFromMs: this.#keptFromMs }),
    };
  }

  /** Never rejects: a failure is part of the state. */
  async run(signal: AbortSignal): Promise<void> {
    let waitMs = RETRY_MS.first;
    while (this.#phase !== 'done' && !signal.aborted) {
      try {
        await this.#read(signal, () => (waitMs = RETRY_MS.first));
        this.#readsKept = false;
        this.#error = null;
        this.#phase = this.#phase === 'reading' && this.#query.follow ? 'following' : 'done';
      } catch (cause) {
        const error = toSwarmdError(cause);
        if (this.#readsKept && (error.code === 'INVALID_ARGUMENT' || error.code === 'FAILED_PRECONDITION')) {
          this.#readsKept = false;
          this.#notices.set('kept', NO_KEPT_LOGS);
          continue;
        }
        if (error.code === 'INVALID_ARGUMENT' && !this.#isOlder) {
          this.#isOlder = true;
          continue;
        }
        this.#error = error;
        if (!TRANSIENT.includes(error.code)) this.#phase = 'done';
        else {
          this.#dependencies.onChange();
          await this.#dependencies.sleep(waitMs);
          waitMs = Math.min(2 * waitMs, RETRY_MS.most);
          // A quiet stream never shows that it is connected, but a read of what exists does by ending.
          this.#phase = 'reading';
          continue;
        }
      }
      this.#dependencies.onChange();
    }
  }

  #requests(): ServiceLogsParams[] {
    const { refs, contains, untilMs, kept, ...selection } = this.#query;
    const most = this.#isOlder ? LOG_PAGE_STREAMS_MAX : LOG_REFS_MAX;
    if (refs.length > most)
      this.#notices.set('limit', `Only the first ${most} of ${refs.length} services are read.`);
    const [ref, ...moreRefs] = refs.slice(0, most);
    if (ref === undefined) return [];
    const follow = this.#phase === 'following';
    const positions = Array.from(this.#tasks, ([id, { position }]) => [id, position] as const);
    const after = Object.fromEntries(positions.filter(([, position]) => position !== ''));
    const start = this.#readsKept ? { kept: true } : { after };
    const common = { ...selection, follow, tail: follow ? null : selection.tail, ...start };
    if (this.#isOlder) return [ref, ...moreRefs].map((one) => ({ ...common, ref: one }));
    return [
      {
        ...common,
        ref,
        // Even if empty, it makes the manager join small batches.
        moreRefs,
        ...(this.#readsKept && kept?.stack !== undefined && { stack: kept.stack, ref: '*', moreRefs: [] }),
        ...(contains === undefined ? {} : { contains }),
        ...(untilMs === undefined ? {} : { untilMs }),
      },
    ];
  }

  async #read(signal: AbortSignal, onBatch: () => void): Promise<void> {
    const stop = new AbortController();
    const either = AbortSignal.any([signal, stop.signal]);
    const filter = lineFilter(this.#query);
    if (this.#readsKept) {
      this.#buffer = new LogBuffer();
      this.#tasks.clear();
    }
    const requests = this.#requests();
    const readOne = async (params: ServiceLogsParams): Promise<void> => {
      try {
        for await (const batch of this.#dependencies.open(params, either)) {
          if (either.aborted) return;
          onBatch();
          this.#take(
            batch.kind === 'lines' ? { ...batch, records: filter(batch.records, batch.taskId) } : batch,
          );
        }
      } catch (cause) {
        const error = toSwarmdError(cause);
        if (error.code !== 'NOT_FOUND' || requests.length === 1) throw error;
        this.#notices.set(params.ref, error.message);
      }
    };
    try {
      await Promise.all(requests.map(readOne));
    } finally {
      stop.abort();
    }
  }

  #take(batch: ServiceLogBatch): void {
    this.#error = null;
    if (batch.kind === 'notice' && batch.gap !== undefined) {
      if (batch.gap.completeFromMs === undefined) this.#notices.set(`gap ${batch.nodeId}`, batch.message);
      else this.#keptFromMs = batch.gap.completeFromMs;
    } else if (batch.kind === 'notice') {
      const { taskId, nodeId, hostname, message } = batch;
      const text = taskId === '' ? message : `task ${shortId(taskId)} on ${hostname}: ${message}`;
      this.#notices.set(taskId || nodeId || message, text);
    } else {
      const { taskId, nodeId, position, records } = batch;
      const task = this.#tasks.get(taskId) ?? { position, count: 0, firstMs: records[0]?.atMs ?? 0 };
      this.#tasks.set(taskId, task);
      task.position = position;
      // Only the first read of a task is limited by `tail`.
      if (this.#phase === 'following') task.count = Number.NEGATIVE_INFINITY;
      task.count += records.length;
      if (task.count >= (this.#query.tail ?? Number.POSITIVE_INFINITY))
        this.#completeFromMs = Math.max(this.#completeFromMs ?? 0, task.firstMs);
      this.#notices.delete(nodeId);
      this.#notices.delete(taskId);
      this.#buffer.add(batch, this.#query.kept !== undefined);
    }
    this.#dependencies.onChange();
  }
}
