/**
 * Timestamps and size limits for the log files of process tasks.
 *
 * A task appends directly to `stdout.log` and `stderr.log`, so logging needs no daemon. The daemon records checkpoints
 * (file length and time) in `<file>.times`; a line's time is that of the first checkpoint past its start. Output
 * written while no daemon runs gets the file's mtime.
 *
 * A file that exceeds its limit has a hole punched at its start: nothing is copied, and offsets stay valid.
 *
 * Invariants:
 * - The first checkpoint marks the oldest retained byte.
 * - Checkpoints increase in both offset and time.
 * - Only the task's recorder writes them.
 */
import { execFile } from 'node:child_process';
import { type FSWatcher, watch } from 'node:fs';
import { appendFile, open, readFile, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Clock, Timer } from '../../../base/clock.ts';
import { systemErrorCode } from '../../../base/errors.ts';
import type { LogStream } from '../../../model/task-io.ts';
import { writeFileAtomically } from '../../store.ts';

export const logStreams: readonly LogStream[] = ['stdout', 'stderr'];

/** Bytes retained per stream; up to twice as much may be on disk. */
export const PROCESS_LOG_BYTES_MAX = 10 * 1024 * 1024;
/** Minimum interval between checks for new output, and thus the resolution of timestamps. */
export const LOG_POLL_INTERVAL_MS = 20;
/** Recent checkpoints cached in memory for followers. */
const NOTES_IN_MEMORY = 512;
/** Holes are punched in whole blocks. */
const BLOCK_BYTES = 4096;

/** The bytes between the previous checkpoint and `offset` were written by `atMs`. */
export interface TimeNote {
  readonly offset: number;
  readonly atMs: number;
}

export function logPath(folder: string, stream: LogStream): string {
  return join(folder, `${stream}.log`);
}

export function parseNotes(text: string): TimeNote[] {
  const notes: TimeNote[] = [];
  for (const line of text.split('\n')) {
    const [offset, atMs] = line.split(' ').map(Number);
    if (offset !== undefined && atMs !== undefined && Number.isFinite(offset + atMs))
      notes.push({ offset, atMs });
  }
  return notes;
}

/** The index of the first checkpoint whose offset is past `position`. */
function noteAfter(notes: readonly TimeNote[], position: number): number {
  let low = 0;
  let high = notes.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((notes[middle] as TimeNote).offset > position) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** When the byte at `position` was written; `fallbackMs` if no checkpoint covers it. */
export function timeAt(notes: readonly TimeNote[], position: number, fallbackMs: number): number {
  return notes[noteAfter(notes, position)]?.atMs ?? fallbackMs;
}

/** Reads a stream's checkpoints from disk. */
export async function readNotes(folder: string, stream: LogStream): Promise<readonly TimeNote[]> {
  try {
    return parseNotes(await readFile(`${logPath(folder, stream)}.times`, 'utf8'));
  } catch (error) {
    if (systemErrorCode(error) === 'ENOENT') return [];
    throw error;
  }
}

/** Deallocates the first `bytes` of a file. Rejects if the file system does not support holes. */
export type PunchHole = (path: string, bytes: number) => Promise<void>;

const runFile = promisify(execFile);

const punchHole: PunchHole = async (path, bytes) => {
  await runFile('fallocate', ['--punch-hole', '--offset', '0', '--length', String(bytes), path]);
};

export interface LogRecorderOptions {
  readonly clock: Clock;
  /** See {@link PROCESS_LOG_BYTES_MAX}. */
  readonly bytesMax?: number;
  readonly punch?: PunchHole;
}

/** The metadata that readers need in addition to the log files. */
export interface LogFacts {
  /** The task has exited, so there will be no more output. */
  readonly ended: boolean;
  /** The offset of a stream's oldest retained byte. */
  startOf(stream: LogStream): number;
  /** A stream's length at the last poll; later growth notifies listeners. Null if it is not being polled. */
  endOf(stream: LogStream): number | null;
  /** The checkpoints that cover `position` and everything after it. */
  notesFrom(stream: LogStream, position: number): Promise<readonly TimeNote[]>;
}

/** The metadata of a task that has no recorder any more. */
export async function endedFacts(folder: string): Promise<LogFacts> {
  const notes = { stdout: await readNotes(folder, 'stdout'), stderr: await readNotes(folder, 'stderr') };
  return {
    ended: true,
    startOf: (stream) => notes[stream][0]?.offset ?? 0,
    endOf: () => null,
    notesFrom: (stream) => Promise.resolve(notes[stream]),
  };
}

/** Records checkpoints as output arrives, and enforces the size limit. */
export class LogRecorder implements LogFacts {
  readonly #folder: string;
  readonly #clock: Clock;
  readonly #bytesMax: number;
  readonly #punch: PunchHole;
  readonly #notes: Record<LogStream, TimeNote[]> = { stdout: [], stderr: [] };
  /** The offset of the oldest retained byte. */
  readonly #starts: Record<LogStream, number> = { stdout: 0, stderr: 0 };
  readonly #ends: Record<LogStream, number | null> = { stdout: null, stderr: null };
  readonly #listeners = new Set<() => void>();
  #watcher: FSWatcher | null = null;
  #timer: Timer | null = null;
  #lookedAtMs = Number.NEGATIVE_INFINITY;
  #work: Promise<void> = Promise.resolve();
  #queued = false;
  #first = true;
  ended = false;

  constructor(folder: string, options: LogRecorderOptions) {
    this.#folder = folder;
    this.#clock = options.clock;
    this.#bytesMax = options.bytesMax ?? PROCESS_LOG_BYTES_MAX;
    this.#punch = options.punch ?? punchHole;
    try {
      this.#watcher = watch(folder, (_, name) => {
        if (name?.endsWith('.log') === true) this.#lookSoon();
      });
      this.#watcher.on('error', () => this.#watcher?.close());
    } catch {
      // Out of inotify watches: only the runtime's periodic polls remain, so timestamps are coarser.
    }
  }

  startOf(stream: LogStream): number {
    return this.#starts[stream];
  }

  endOf(stream: LogStream): number | null {
    return this.#ends[stream];
  }

  async notesFrom(stream: LogStream, position: number): Promise<readonly TimeNote[]> {
    const recent = this.#notes[stream];
    const [first] = recent;
    if (first !== undefined && first.offset <= position) return recent;
    return await readNotes(this.#folder, stream);
  }

  /** Calls `listener` when there may be more to read. Returns a function that unsubscribes. */
  onGrowth(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Checks both files now. Polls never overlap, and requests made during one are coalesced. */
  look(): Promise<void> {
    if (this.#queued) return this.#work;
    this.#queued = true;
    this.#work = this.#work.then(async () => {
      this.#queued = false;
      this.#lookedAtMs = this.#clock.monotonicMs();
      const before = { ...this.#ends };
      try {
        for (const stream of logStreams) await this.#lookAt(stream);
        this.#first = false;
      } catch {
        // The task was removed, or the disk is full. The task writes its output itself, so this only makes
        // timestamps coarser until the next poll.
      }
      // Every new follower triggers a poll; do not wake the others unless something was written.
      if (logStreams.every((stream) => before[stream] === this.#ends[stream])) return;
      for (const listener of this.#listeners) listener();
    });
    return this.#work;
  }

  /** Polls one last time and stops. Call it when the task has exited. */
  async end(): Promise<void> {
    this.close();
    await this.look();
    this.ended = true;
    for (const listener of this.#listeners) listener();
  }

  /** Stops watching, without a final poll. */
  close(): void {
    this.#watcher?.close();
    this.#watcher = null;
    this.#timer?.cancel();
  }

  /** Throttles polls: a busy task writes thousands of times a second. */
  #lookSoon(): void {
    if (this.#timer !== null || this.#watcher === null) return;
    const wait = this.#lookedAtMs + LOG_POLL_INTERVAL_MS - this.#clock.monotonicMs();
    if (wait <= 0) {
      void this.look();
      return;
    }
    this.#timer = this.#clock.setTimer(wait, () => {
      this.#timer = null;
      void this.look();
    });
  }

  async #lookAt(stream: LogStream): Promise<void> {
    const path = logPath(this.#folder, stream);
    const notes = this.#notes[stream];
    const { size, mtimeMs } = await stat(path);
    this.#ends[stream] = size;
    if (this.#first) {
      const known = await readNotes(this.#folder, stream);
      this.#starts[stream] = known[0]?.offset ?? 0;
      notes.push(...known.slice(-NOTES_IN_MEMORY));
    }
    // On the first poll, only the time of the last write is known.
    const atMs = this.#first ? Math.floor(mtimeMs) : this.#clock.nowMs();
    const known = notes.at(-1)?.offset;
    if (known === undefined) await this.#note(stream, { offset: 0, atMs });
    // The file was truncated externally.
    else if (size < known) await this.#restart(stream, 0, atMs);
    if (size > (notes.at(-1)?.offset ?? 0)) await this.#note(stream, { offset: size, atMs });
    if (size - this.#starts[stream] > 2 * this.#bytesMax) await this.#cut(stream, path, size);
  }

  async #note(stream: LogStream, note: TimeNote): Promise<void> {
    const notes = this.#notes[stream];
    await appendFile(`${logPath(this.#folder, stream)}.times`, `${note.offset} ${note.atMs}\n`);
    notes.push(note);
    if (notes.length > 2 * NOTES_IN_MEMORY) notes.splice(0, NOTES_IN_MEMORY);
  }

  /** Rewrites the checkpoints so that the retained output begins at `start`. */
  async #restart(stream: LogStream, start: number, atMs: number): Promise<void> {
    const rest = (await readNotes(this.#folder, stream)).filter((note) => note.offset > start);
    const kept = [{ offset: start, atMs }, ...(start === 0 ? [] : rest)];
    const text = kept.map((note) => `${note.offset} ${note.atMs}\n`).join('');
    await writeFileAtomically(`${logPath(this.#folder, stream)}.times`, text);
    this.#starts[stream] = start;
    const notes = this.#notes[stream];
    notes.splice(0, notes.length, ...kept.slice(-NOTES_IN_MEMORY));
  }

  async #cut(stream: LogStream, path: string, size: number): Promise<void> {
    const start = await lineStart(path, size - this.#bytesMax);
    const atMs = timeAt(this.#notes[stream], start, this.#clock.nowMs());
    await this.#restart(stream, start, atMs);
    try {
      await this.#punch(path, Math.floor(start / BLOCK_BYTES) * BLOCK_BYTES);
    } catch {
      // The file system does not support holes: truncate instead. The size limit takes priority over the content.
      await truncate(path, 0);
      await this.#restart(stream, 0, this.#clock.nowMs());
    }
  }
}

/** How far to search for the start of a line. */
const LINE_SEARCH_BYTES = 64 * 1024;

/** The first line start at or after `position`; `position` itself if there is none nearby. */
export async function lineStart(path: string, position: number): Promise<number> {
  if (position <= 0) return 0;
  const content = await readPiece(path, position - 1, LINE_SEARCH_BYTES);
  const newline = content.indexOf(10);
  return newline < 0 ? position : position + newline;
}

/** Reads up to `length` bytes from `position`; empty if the file does not exist. */
export async function readPiece(path: string, position: number, length: number): Promise<Buffer> {
  try {
    const file = await open(path, 'r');
    try {
      // Allocate a new buffer each time: records keep references into it.
      const buffer = Buffer.allocUnsafeSlow(length);
      const { bytesRead } = await file.read(buffer, 0, length, position);
      return buffer.subarray(0, bytesRead);
    } finally {
      await file.close();
    }
  } catch (error) {
    if (systemErrorCode(error) === 'ENOENT') return Buffer.alloc(0);
    throw error;
  }
}
