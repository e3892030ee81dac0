/**
 * The engine's log stream as batches of lines: frames taken apart, time stamps read.
 *
 * A position is the engine's own time stamp of a line and how many lines with that very stamp were read.
 */
import type { LogBatch, LogRecord, LogStream } from '../../../model/task-io.ts';
import { LOG_BATCH_BYTES, LOG_LINE_BYTES_MAX, logRecord } from '../log-lines.ts';

interface Frame {
  readonly stream: LogStream;
  readonly payload: Buffer;
}

const HEADER_BYTES = 8;

/** Takes whole frames (1 byte stream, 3 zero, 4 length) from the front of `buffer`; `rest` is what is left. */
export function takeFrames(buffer: Buffer): { readonly frames: Frame[]; readonly rest: Buffer } {
  const frames: Frame[] = [];
  let offset = 0;
  while (buffer.length - offset >= HEADER_BYTES) {
    const length = buffer.readUInt32BE(offset + 4);
    const end = offset + HEADER_BYTES + length;
    if (end > buffer.length) break;
    const stream = buffer[offset] === 2 ? 'stderr' : 'stdout';
    frames.push({ stream, payload: buffer.subarray(offset + HEADER_BYTES, end) });
    offset = end;
  }
  return { frames, rest: buffer.subarray(offset) };
}

/** Characters of a stamp (`2026-01-02T03:04:05.678901234Z`); the engine writes them all, and in UTC. */
const STAMP_LENGTH = 30;
/** Bytes of the longest piece of a line the engine keeps, with its stamp and the blank after it. */
const PIECE_BYTES_MAX = STAMP_LENGTH + 1 + LOG_LINE_BYTES_MAX;

/** Takes whole lines from the front of a terminal's output, which has no frames; long ones as the engine cut them. */
function takeTerminalLines(buffer: Buffer): { readonly frames: Frame[]; readonly rest: Buffer } {
  const frames: Frame[] = [];
  let start = 0;
  for (;;) {
    const newline = buffer.indexOf(10, start);
    const length = (newline < 0 ? buffer.length : newline) - start;
    if (length > PIECE_BYTES_MAX) {
      frames.push({ stream: 'stdout', payload: buffer.subarray(start, start + PIECE_BYTES_MAX) });
      start += PIECE_BYTES_MAX;
      continue;
    }
    if (newline < 0) return { frames, rest: buffer.subarray(start) };
    const end = newline > start && buffer[newline - 1] === 13 ? newline - 1 : newline;
    frames.push({
      stream: 'stdout',
      payload: Buffer.concat([buffer.subarray(start, end), Buffer.from('\n')]),
    });
    start = newline + 1;
  }
}

/** The stamp and count behind which reading goes on. */
export interface EnginePosition {
  readonly stamp: string;
  readonly count: number;
}

/** Reads a position; null when it is none of this runtime's. */
export function parsePosition(text: string): EnginePosition | null {
  const match = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z)\/(\d{1,15})$/.exec(text);
  return match === null ? null : { stamp: match[1] as string, count: Number(match[2]) };
}

/** The engine's `since` for a stamp: seconds with nine decimals. */
export function sinceOf({ stamp }: EnginePosition): string {
  return `${Date.parse(`${stamp.slice(0, 19)}Z`) / 1_000}.${stamp.slice(20, 29)}`;
}

/** Reads the lines of one log stream. */
export class EngineLines {
  #second = '';
  #secondMs = 0;
  #last: EnginePosition;
  #skip: EnginePosition | null;

  constructor(after: EnginePosition | null) {
    this.#last = after ?? { stamp: '', count: 0 };
    this.#skip = after;
  }

  get position(): string {
    return `${this.#last.stamp}/${this.#last.count}`;
  }

  /** The record of a frame; null when it was read before. */
  read({ stream, payload }: Frame): LogRecord | null {
    const partial = payload.at(-1) !== 10;
    const end = partial ? payload.length : payload.length - 1;
    const stamp = payload.toString('latin1', 0, STAMP_LENGTH);
    const atMs = this.#timeOf(stamp);
    if (Number.isNaN(atMs)) return logRecord(stream, 0, payload.subarray(0, end), partial);
    if (this.#wasRead(stamp)) return null;
    const count = stamp === this.#last.stamp ? this.#last.count + 1 : 1;
    this.#last = { stamp, count };
    return logRecord(stream, atMs, payload.subarray(Math.min(end, STAMP_LENGTH + 1), end), partial);
  }

  /** Lines of one time come in the order they were written: as many of them as were read are passed over. */
  #wasRead(stamp: string): boolean {
    const skip = this.#skip;
    if (skip === null || stamp > skip.stamp) return false;
    if (stamp < skip.stamp) return true;
    this.#skip = skip.count > 1 ? { stamp, count: skip.count - 1 } : null;
    return skip.count > 0;
  }

  #timeOf(stamp: string): number {
    const second = stamp.slice(0, 19);
    if (second !== this.#second) {
      this.#second = second;
      this.#secondMs = Date.parse(`${second}Z`);
    }
    return this.#secondMs + Number(stamp.slice(20, 29)) / 1e6;
  }
}

/** Batches of a container's log stream. With a terminal there are no frames, and everything is stdout. */
export async function* logBatches(
  source: AsyncIterable<Buffer>,
  tty: boolean,
  after: EnginePosition | null,
): AsyncGenerator<LogBatch> {
  const lines = new EngineLines(after);
  let pending: Buffer = Buffer.alloc(0);
  for await (const chunk of source) {
    pending = pending.length === 0 ? chunk : Buffer.concat([pending, chunk]);
    const { frames, rest } = tty ? takeTerminalLines(pending) : takeFrames(pending);
    pending = rest;
    yield* batchesOf(frames, lines);
  }
  if (tty && pending.length > 0) yield* batchesOf([{ stream: 'stdout', payload: pending }], lines);
}

function* batchesOf(frames: readonly Frame[], lines: EngineLines): Generator<LogBatch> {
  let records: LogRecord[] = [];
  let bytes = 0;
  for (const frame of frames) {
    const record = lines.read(frame);
    if (record === null) continue;
    records.push(record);
    bytes += frame.payload.length;
    if (bytes < LOG_BATCH_BYTES) continue;
    yield { records, position: lines.position };
    [records, bytes] = [[], 0];
  }
  if (records.length > 0) yield { records, position: lines.position };
}
