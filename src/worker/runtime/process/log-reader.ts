/**
 * Reads a process task's log files in batches, merging stdout and stderr by time.
 *
 * A resume position is the offset in each stream: `<stdout bytes>:<stderr bytes>`. At most one chunk per stream is in
 * memory. A reader that falls behind the size limit skips to the oldest retained byte.
 */
import { isUtf8 } from 'node:buffer';
import { stat } from 'node:fs/promises';
import type { Clock } from '../../../base/clock.ts';
import type { LogBatch, LogRecord, LogRequest, LogStream } from '../../../model/task-io.ts';
import { splitLines, type LineSpan, LOG_BATCH_BYTES, logRecord } from '../log-lines.ts';
import {
  finalMetadata,
  type LogMetadata,
  lineStart,
  logPath,
  type LogRecorder,
  logStreams,
  readChunk,
  type Checkpoint,
  timeAt,
} from './logs.ts';

/** Bytes per read. */
const CHUNK_BYTES = 256 * 1024;

/** A read position in one stream. */
class Cursor {
  readonly stream: LogStream;
  /** The offset of the first unconsumed byte. */
  position: number;
  /** The last read found no new line. */
  isDrained = false;
  /** The time of the next line; null if none is buffered. */
  atMs: number | null = null;
  readonly #directory: string;
  readonly #metadata: LogMetadata;
  #chunk: Buffer = Buffer.alloc(0);
  #chunkStart = 0;
  #isText = true;
  #lines: readonly LineSpan[] = [];
  #next = 0;
  #used = 0;
  #checkpoints: readonly Checkpoint[] = [];
  #nowMs = 0;

  constructor(directory: string, stream: LogStream, position: number, metadata: LogMetadata) {
    this.#directory = directory;
    this.#metadata = metadata;
    this.stream = stream;
    this.position = position;
  }

  #moveTo(index: number): void {
    this.#next = index;
    const line = this.#lines[index];
    this.atMs =
      line === undefined ? null : timeAt(this.#checkpoints, this.#chunkStart + line.start, this.#nowMs);
  }

  take(): LogRecord {
    const line = this.#lines[this.#next] as LineSpan;
    const atMs = this.atMs as number;
    this.#moveTo(this.#next + 1);
    const following = this.#lines[this.#next];
    this.position = this.#chunkStart + (following === undefined ? this.#used : following.start);
    // Splitting a long line may split a UTF-8 sequence.
    const isWhole = !line.partial && (line.start === 0 || this.#chunk[line.start - 1] === 10);
    if (isWhole && this.#isText)
      return { stream: this.stream, atMs, line: this.#chunk.toString('utf8', line.start, line.end) };
    return logRecord(this.stream, atMs, this.#chunk.subarray(line.start, line.end), line.partial);
  }

  /** Reads more lines. With `atEnd`, an unterminated last line counts too. */
  async fill(atEnd: boolean, nowMs: number): Promise<void> {
    const path = logPath(this.#directory, this.stream);
    for (;;) {
      this.position = Math.max(this.position, this.#metadata.startOf(this.stream));
      // Skip the read if nothing was written, so that followers of an idle task cost no I/O.
      if (this.#metadata.endOf(this.stream) === this.position) {
        this.isDrained = true;
        return;
      }
      const chunk = await readChunk(path, this.position, CHUNK_BYTES);
      // A hole was punched during the read, so the chunk may contain zeros.
      if (this.position < this.#metadata.startOf(this.stream)) continue;
      if (chunk.length === 0) await this.#restartIfTruncated(path);
      const { lines, used } = splitLines(chunk, atEnd && chunk.length < CHUNK_BYTES);
      this.#chunk = chunk;
      this.#chunkStart = this.position;
      this.#isText = isUtf8(chunk);
      this.#lines = lines;
      this.#used = used;
      this.isDrained = lines.length === 0;
      this.#nowMs = nowMs;
      if (!this.isDrained && (this.#checkpoints.at(-1)?.offset ?? 0) < this.position + used)
        this.#checkpoints = await this.#metadata.checkpointsFrom(this.stream, this.position);
      this.#moveTo(0);
      return;
    }
  }

  /** Starts over if the file was truncated below the current position. */
  async #restartIfTruncated(path: string): Promise<void> {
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

/** Yields the available lines in batches, after skipping `skip` of them. */
async function* readAvailable(
  cursors: readonly Cursor[],
  positionOf: () => string,
  options: { readonly atEnd: boolean; readonly skip: number; readonly clock: Clock },
): AsyncGenerator<LogBatch> {
  const { atEnd, clock } = options;
  let { skip } = options;
  let records: LogRecord[] = [];
  let bytes = 0;
  for (const cursor of cursors) cursor.isDrained = false;
  for (;;) {
    for (const cursor of cursors) {
      if (cursor.atMs === null && !cursor.isDrained) await cursor.fill(atEnd, clock.nowMs());
    }
    const next = earliest(cursors);
    if (next === null) break;
    const record = next.take();
    if (skip > 0) {
      // The parts of a long line count as one line.
      if (record.partial !== true) skip -= 1;
      continue;
    }
    records.push(record);
    bytes += record.line.length;
    if (bytes < LOG_BATCH_BYTES) continue;
    yield { records, position: positionOf() };
    [records, bytes] = [[], 0];
    // Check both streams again, so that a busy one cannot starve the other.
    for (const cursor of cursors) cursor.isDrained = false;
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

/** The offset of a stream's last `count` lines, not before `from`, and how many were found. */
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
    const begin = Math.max(from, end - CHUNK_BYTES);
    const chunk = (await readChunk(path, begin, end - begin)).subarray(0, end - begin);
    for (let at = chunk.length - 1; at >= 0; at--) {
      // A newline at the end of the file terminates the last line; any other starts a line.
      if (chunk[at] !== 10 || begin + at === size - 1) continue;
      lines += 1;
      if (lines === count) return { start: begin + at + 1, lines };
    }
    end = begin;
  }
  return { start: from, lines: size > from ? lines + 1 : lines };
}

/** The start offset of each stream, and how many merged lines to skip to honour `tail`. */
async function startPositions(
  directory: string,
  metadata: LogMetadata,
  request: Omit<LogRequest, 'taskId'>,
): Promise<{ readonly positions: Record<LogStream, number>; readonly skip: number }> {
  const positions = { stdout: 0, stderr: 0 };
  const after = /^(\d{1,16}):(\d{1,16})$/.exec(request.after ?? '');
  if (after !== null) {
    return { positions: { stdout: Number(after[1]), stderr: Number(after[2]) }, skip: 0 };
  }
  let lines = 0;
  for (const stream of request.streams ?? logStreams) {
    const path = logPath(directory, stream);
    const start = metadata.startOf(stream);
    positions[stream] = start;
    if (request.sinceMs !== null) {
      const checkpoints = await metadata.checkpointsFrom(stream, start);
      const first = checkpoints.findIndex(
        ({ atMs, offset }) => offset > start && atMs >= (request.sinceMs ?? 0),
      );
      const offset = (first < 0 ? checkpoints.at(-1) : checkpoints[first - 1])?.offset ?? start;
      positions[stream] = Math.max(start, await lineStart(path, offset));
    }
    if (request.tail === null) continue;
    const last = await lastLines(path, positions[stream], request.tail);
    positions[stream] = last.start;
    lines += last.lines;
  }
  return { positions, skip: request.tail === null ? 0 : Math.max(0, lines - request.tail) };
}

/** The position after everything written so far. */
export async function endOfLogs(directory: string): Promise<string> {
  const [stdout, stderr] = await Promise.all(logStreams.map((stream) => sizeOf(logPath(directory, stream))));
  return `${stdout}:${stderr}`;
}

/**
 * Reads a task's output, oldest first. With `follow`, continues until the recorder ends or the signal aborts. Without a
 * recorder, only what exists is read.
 */
export async function* readLogs(
  directory: string,
  recorder: LogRecorder | null,
  request: Omit<LogRequest, 'taskId'>,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): AsyncGenerator<LogBatch> {
  await recorder?.poll();
  const metadata: LogMetadata = recorder ?? (await finalMetadata(directory));
  const begin = await startPositions(directory, metadata, request);
  const { positions } = begin;
  const cursors = (request.streams ?? logStreams).map(
    (stream) => new Cursor(directory, stream, positions[stream], metadata),
  );
  const positionOf = (): string => {
    for (const cursor of cursors) positions[cursor.stream] = cursor.position;
    return `${positions.stdout}:${positions.stderr}`;
  };
  for (let { skip } = begin; ; skip = 0) {
    // Subscribe and check `ended` before reading, so that no output is missed.
    const growth = recorder !== null && request.follow ? nextGrowth(recorder, clock, signal) : null;
    const isLast = !request.follow || metadata.ended;
    try {
      yield* readAvailable(cursors, positionOf, { atEnd: isLast, skip, clock });
      if (isLast || signal.aborted) return;
      await growth?.done;
    } finally {
      growth?.cancel();
    }
    if (signal.aborted) return;
  }
}

/** Resolves when a log grows, after one second, or on abort. */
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
