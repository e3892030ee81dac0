/**
 * Reads the output of a process task from its files: both streams merged by time, in batches.
 *
 * A position is how far each stream was read: `<stdout bytes>:<stderr bytes>`.
 * Invariants: at most a piece of each stream is in memory; a reader that is slower than the output's bound goes on
 * where what is kept begins.
 */
import { isUtf8 } from 'node:buffer';
import { stat } from 'node:fs/promises';
import type { Clock } from '../../../base/clock.ts';
import type { LogBatch, LogRecord, LogRequest, LogStream } from '../../../model/task-io.ts';
import { cutLines, type LineSpan, LOG_BATCH_BYTES, logRecord } from '../log-lines.ts';
import {
  endedFacts,
  type LogFacts,
  lineStart,
  logPath,
  type LogRecorder,
  logStreams,
  readPiece,
  type TimeNote,
  timeAt,
} from './logs.ts';

/** Read of a file at a time, bytes. */
const PIECE_BYTES = 256 * 1024;

/** One stream being read. */
class Cursor {
  readonly stream: LogStream;
  /** Everything before it was taken. */
  position: number;
  /** Nothing more was there at the last look. */
  dry = false;
  readonly #folder: string;
  readonly #facts: LogFacts;
  #piece: Buffer = Buffer.alloc(0);
  #pieceStart = 0;
  #isText = true;
  #lines: readonly LineSpan[] = [];
  #next = 0;
  #used = 0;
  #notes: readonly TimeNote[] = [];
  #nowMs = 0;

  constructor(folder: string, stream: LogStream, position: number, facts: LogFacts) {
    this.#folder = folder;
    this.#facts = facts;
    this.stream = stream;
    this.position = position;
  }

  /** When the next line came; null when none is at hand. */
  get atMs(): number | null {
    const line = this.#lines[this.#next];
    return line === undefined ? null : timeAt(this.#notes, this.#pieceStart + line.start, this.#nowMs);
  }

  take(): LogRecord {
    const line = this.#lines[this.#next] as LineSpan;
    const atMs = this.atMs as number;
    this.#next += 1;
    const following = this.#lines[this.#next];
    this.position = this.#pieceStart + (following === undefined ? this.#used : following.start);
    const bytes = this.#piece.subarray(line.start, line.end);
    // A letter may be cut in two where a long line is.
    const isWhole = !line.partial && (line.start === 0 || this.#piece[line.start - 1] === 10);
    return logRecord(this.stream, atMs, bytes, line.partial, (isWhole && this.#isText) || undefined);
  }

  /** Looks for more lines. With `atEnd` what has no newline is a line, too. */
  async fill(atEnd: boolean, nowMs: number): Promise<void> {
    const path = logPath(this.#folder, this.stream);
    for (;;) {
      this.position = Math.max(this.position, this.#facts.startOf(this.stream));
      // Many may follow a task that says nothing: they cost no look at the disk.
      if (this.#facts.endOf(this.stream) === this.position) {
        this.dry = true;
        return;
      }
      const piece = await readPiece(path, this.position, PIECE_BYTES);
      // What was made a hole while it was read is zeros.
      if (this.position < this.#facts.startOf(this.stream)) continue;
      if (piece.length === 0) await this.#restartIfCut(path);
      const { lines, used } = cutLines(piece, atEnd && piece.length < PIECE_BYTES);
      this.#piece = piece;
      this.#pieceStart = this.position;
      this.#isText = isUtf8(piece);
      this.#lines = lines;
      this.#next = 0;
      this.#used = used;
      this.dry = lines.length === 0;
      this.#nowMs = nowMs;
      if (!this.dry && (this.#notes.at(-1)?.offset ?? 0) < this.position + used)
        this.#notes = await this.#facts.notesFrom(this.stream, this.position);
      return;
    }
  }

  /** A file that is shorter than what was read of it was emptied. */
  async #restartIfCut(path: string): Promise<void> {
    const size = await sizeOf(path);
    if (size < this.position) this.position = 0;
  }
}

async function sizeOf(path: string): Promise<number> {
  return stat(path).then(
    ({ size }) => size,
    () => 0,
  );
}

/** Reads what there is, a batch at a time. `skip`: lines to pass over first. */
async function* readOn(
  cursors: readonly Cursor[],
  positionOf: () => string,
  options: { readonly atEnd: boolean; readonly skip: number; readonly clock: Clock },
): AsyncGenerator<LogBatch> {
  const { atEnd, clock } = options;
  let { skip } = options;
  let records: LogRecord[] = [];
  let bytes = 0;
  for (const cursor of cursors) cursor.dry = false;
  for (;;) {
    for (const cursor of cursors) {
      if (cursor.atMs === null && !cursor.dry) await cursor.fill(atEnd, clock.nowMs());
    }
    const next = earliest(cursors);
    if (next === null) break;
    const record = next.take();
    if (skip > 0) {
      // Pieces of a long line are one line.
      if (record.partial !== true) skip -= 1;
      continue;
    }
    records.push(record);
    bytes += record.line.length;
    if (bytes < LOG_BATCH_BYTES) continue;
    yield { records, position: positionOf() };
    [records, bytes] = [[], 0];
    // A stream that never runs dry must not hide the other.
    for (const cursor of cursors) cursor.dry = false;
  }
  if (records.length > 0) yield { records, position: positionOf() };
}

function earliest(cursors: readonly Cursor[]): Cursor | null {
  let first: Cursor | null = null;
  let firstMs = 0;
  for (const cursor of cursors) {
    const { atMs } = cursor;
    if (atMs === null || (first !== null && atMs >= firstMs)) continue;
    first = cursor;
    firstMs = atMs;
  }
  return first;
}

/** Where a stream's last `count` lines begin, not before `from`, and how many lines that are. */
async function lastLines(
  path: string,
  from: number,
  count: number,
): Promise<{ readonly start: number; readonly lines: number }> {
  const size = await sizeOf(path);
  if (count === 0) return { start: Math.max(from, size), lines: 0 };
  let lines = 0;
  let end = size;
  while (end > from) {
    const begin = Math.max(from, end - PIECE_BYTES);
    const piece = (await readPiece(path, begin, end - begin)).subarray(0, end - begin);
    for (let at = piece.length - 1; at >= 0; at--) {
      // The newline at the very end closes the last line; any other begins the one after it.
      if (piece[at] !== 10 || begin + at === size - 1) continue;
      lines += 1;
      if (lines === count) return { start: begin + at + 1, lines };
    }
    end = begin;
  }
  return { start: from, lines: size > from ? lines + 1 : lines };
}

/** Where reading begins, and how many lines of both streams together are too many. */
async function beginnings(
  folder: string,
  facts: LogFacts,
  request: Omit<LogRequest, 'taskId'>,
): Promise<{ readonly positions: Record<LogStream, number>; readonly skip: number }> {
  const positions = { stdout: 0, stderr: 0 };
  const after = /^(\d{1,16}):(\d{1,16})$/.exec(request.after ?? '');
  if (after !== null) {
    return { positions: { stdout: Number(after[1]), stderr: Number(after[2]) }, skip: 0 };
  }
  let lines = 0;
  for (const stream of request.streams ?? logStreams) {
    const path = logPath(folder, stream);
    const start = facts.startOf(stream);
    positions[stream] = start;
    if (request.sinceMs !== null) {
      const notes = await facts.notesFrom(stream, start);
      const first = notes.findIndex(({ atMs, offset }) => offset > start && atMs >= (request.sinceMs ?? 0));
      const offset = (first < 0 ? notes.at(-1) : notes[first - 1])?.offset ?? start;
      positions[stream] = Math.max(start, await lineStart(path, offset));
    }
    if (request.tail === null) continue;
    const last = await lastLines(path, positions[stream], request.tail);
    positions[stream] = last.start;
    lines += last.lines;
  }
  return { positions, skip: request.tail === null ? 0 : Math.max(0, lines - request.tail) };
}

/** The position behind everything written so far. */
export async function endOfLogs(folder: string): Promise<string> {
  const [stdout, stderr] = await Promise.all(logStreams.map((stream) => sizeOf(logPath(folder, stream))));
  return `${stdout}:${stderr}`;
}

/**
 * Output of a task from its folder, oldest first. With `follow` it goes on until the recorder has ended (or the signal
 * aborts); without a recorder there is nothing to wait for.
 */
export async function* readLogs(
  folder: string,
  recorder: LogRecorder | null,
  request: Omit<LogRequest, 'taskId'>,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): AsyncGenerator<LogBatch> {
  await recorder?.look();
  const facts: LogFacts = recorder ?? (await endedFacts(folder));
  const begin = await beginnings(folder, facts, request);
  const { positions } = begin;
  const cursors = (request.streams ?? logStreams).map(
    (stream) => new Cursor(folder, stream, positions[stream], facts),
  );
  const positionOf = (): string => {
    for (const cursor of cursors) positions[cursor.stream] = cursor.position;
    return `${positions.stdout}:${positions.stderr}`;
  };
  for (let { skip } = begin; ; skip = 0) {
    // Armed before reading, and the end asked for before, so that nothing is missed.
    const growth = recorder !== null && request.follow ? nextGrowth(recorder, clock, signal) : null;
    const isLast = !request.follow || facts.ended;
    try {
      yield* readOn(cursors, positionOf, { atEnd: isLast, skip, clock });
      if (isLast || signal.aborted) return;
      await growth?.done;
    } finally {
      growth?.cancel();
    }
    if (signal.aborted) return;
  }
}

/** A growth, a second, or the abort, whichever comes first. */
function nextGrowth(
  recorder: LogRecorder,
  clock: Clock,
  signal: AbortSignal,
): { readonly done: Promise<void>; cancel(): void } {
  let finish = (): void => {};
  const done = new Promise<void>((resolve) => {
    const release = recorder.onGrowth(() => finish());
    const timer = clock.setTimer(1_000, () => finish());
    const onAbort = (): void => finish();
    signal.addEventListener('abort', onAbort, { once: true });
    finish = () => {
      release();
      timer.cancel();
      signal.removeEventListener('abort', onAbort);
      resolve();
    };
  });
  return { done, cancel: () => finish() };
}
