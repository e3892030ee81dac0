/**
 * Output of process tasks: append-only files written by the task itself, and when their bytes came.
 *
 * A task writes straight to `stdout.log` and `stderr.log`, so nothing stands between it and the disk, and no daemon is
 * needed. The daemon notes in `<file>.times` how long the file was at which time; a line has the time of the first note
 * that covers its start. What is written while no daemon looks gets the file's last change as its time.
 * A file that is too long loses its beginning to a hole: nothing is copied or lost, and offsets stay what they were.
 *
 * Invariants: the first note is where what is kept begins; notes only grow, in offset and in time; one writer (the
 * recorder) a task.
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

/** Kept of each stream at least; up to twice as much is on disk. */
export const PROCESS_LOG_BYTES_MAX = 10 * 1024 * 1024;
/** Growth is looked at no more often than this, milliseconds: also how exact the times of lines are. */
export const LOG_POLL_INTERVAL_MS = 20;
/** The newest notes are kept in memory, for those who follow. */
const NOTES_IN_MEMORY = 512;
/** Holes are made of whole blocks. */
const BLOCK_BYTES = 4096;

/** From `offset` (exclusive) of the last note to this one, bytes came at `atMs`. */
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

/** The index of the first note whose offset is past `position`. */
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

/** When the byte at `position` came; `fallbackMs` for bytes no note covers. */
export function timeAt(notes: readonly TimeNote[], position: number, fallbackMs: number): number {
  return notes[noteAfter(notes, position)]?.atMs ?? fallbackMs;
}

/** Notes of a stream as they are on disk. */
export async function readNotes(folder: string, stream: LogStream): Promise<readonly TimeNote[]> {
  try {
    return parseNotes(await readFile(`${logPath(folder, stream)}.times`, 'utf8'));
  } catch (error) {
    if (systemErrorCode(error) === 'ENOENT') return [];
    throw error;
  }
}

/** Makes a hole of the first `bytes` of a file, so that they take no space. Rejects where the disk cannot. */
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

/** What readers know of a task's output besides the files. */
export interface LogFacts {
  /** Nothing more will come. */
  readonly ended: boolean;
  /** Where what is kept of a stream begins. */
  startOf(stream: LogStream): number;
  /** How long a stream was at the last look, after which every growth is told; null: nobody looks. */
  endOf(stream: LogStream): number | null;
  /** Notes that cover `position` and what follows it. */
  notesFrom(stream: LogStream, position: number): Promise<readonly TimeNote[]>;
}

/** Facts of a task that nobody watches any more. */
export async function endedFacts(folder: string): Promise<LogFacts> {
  const notes = { stdout: await readNotes(folder, 'stdout'), stderr: await readNotes(folder, 'stderr') };
  return {
    ended: true,
    startOf: (stream) => notes[stream][0]?.offset ?? 0,
    endOf: () => null,
    notesFrom: (stream) => Promise.resolve(notes[stream]),
  };
}

/** Notes when output comes, and keeps the files bounded. */
export class LogRecorder implements LogFacts {
  readonly #folder: string;
  readonly #clock: Clock;
  readonly #bytesMax: number;
  readonly #punch: PunchHole;
  readonly #notes: Record<LogStream, TimeNote[]> = { stdout: [], stderr: [] };
  /** Where what is kept begins. */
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
      // No watches left on this host: the owner's regular looks remain, and times are as coarse as those.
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

  /** Calls back when there may be more to read. Returns how to stop that. */
  onGrowth(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Looks at both files now; looks never overlap, and those asked for meanwhile are one. */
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
        // The folder went away (the task was removed) or the disk is full: the output itself is the task's own
        // writing, only the times of its lines get coarser until the next look.
      }
      // Each new follower looks: those who have read everything must not be woken for it.
      if (logStreams.every((stream) => before[stream] === this.#ends[stream])) return;
      for (const listener of this.#listeners) listener();
    });
    return this.#work;
  }

  /** The task ended: a last look, then no more. */
  async end(): Promise<void> {
    this.close();
    await this.look();
    this.ended = true;
    for (const listener of this.#listeners) listener();
  }

  /** Leaves the files alone from now on, without a last look. */
  close(): void {
    this.#watcher?.close();
    this.#watcher = null;
    this.#timer?.cancel();
  }

  /** A busy task writes thousands of times a second. */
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
    // At the first look nobody knows when the bytes came, only when the last of them did.
    const atMs = this.#first ? Math.floor(mtimeMs) : this.#clock.nowMs();
    const known = notes.at(-1)?.offset;
    if (known === undefined) await this.#note(stream, { offset: 0, atMs });
    // Somebody emptied the file.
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

  /** Lets what is kept begin at `start`. */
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
      // A file system without holes: the file is emptied. Bounded comes before complete.
      await truncate(path, 0);
      await this.#restart(stream, 0, this.#clock.nowMs());
    }
  }
}

/** Bytes looked through for the beginning of a line. */
const LINE_SEARCH_BYTES = 64 * 1024;

/** Where the first line begins at or after `position`; `position` itself when none does for long. */
export async function lineStart(path: string, position: number): Promise<number> {
  if (position <= 0) return 0;
  const content = await readPiece(path, position - 1, LINE_SEARCH_BYTES);
  const newline = content.indexOf(10);
  return newline < 0 ? position : position + newline;
}

/** Up to `length` bytes of a file from `position`; none where it is not there. */
export async function readPiece(path: string, position: number, length: number): Promise<Buffer> {
  try {
    const file = await open(path, 'r');
    try {
      // New for each piece: what is read of it lives on in records.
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
