/**
 * Demultiplexes the engine's log stream into batches of timestamped lines.
 *
 * A resume position is the engine's timestamp of a line, plus the number of lines already read with that timestamp.
 */
import type { Readable } from 'node:stream';
import { type Clock, sleep } from '../../../base/clock.ts';
import type { LogBatch, LogRecord, LogStream } from '../../../model/task-io.ts';
import { LOG_BATCH_BYTES, LOG_LINE_BYTES_MAX, logRecord } from '../log-lines.ts';
import type { AttributeReader } from './log-attributes.ts';

interface Frame {
  readonly stream: LogStream;
  readonly crlf?: boolean;
  readonly payload: Buffer;
}

const HEADER_BYTES = 8;

/** Parses the complete frames (1 byte stream, 3 zero, 4 length) at the start of `buffer`; `rest` is the remainder. */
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

/** Length of a timestamp (`2026-01-02T03:04:05.678901234Z`); the engine always writes it in full, in UTC. */
const STAMP_LENGTH = 30;

/** The length of what precedes a line: its timestamp and any attributes, each with a space. */
function prefixLength(line: Buffer, hasAttributes: boolean): number {
  return hasAttributes ? line.indexOf(' ', STAMP_LENGTH + 1) + 1 || line.length : STAMP_LENGTH + 1;
}

/** Splits a TTY's output, which has no frames, into complete lines. Long lines are split as the engine split them. */
function takeTerminalLines(
  buffer: Buffer,
  hasAttributes: boolean,
): { readonly frames: Frame[]; readonly rest: Buffer } {
  const frames: Frame[] = [];
  let start = 0;
  for (;;) {
    const newline = buffer.indexOf(10, start);
    const length = (newline < 0 ? buffer.length : newline) - start;
    const pieceBytes = prefixLength(buffer.subarray(start), hasAttributes) + LOG_LINE_BYTES_MAX;
    if (length > pieceBytes) {
      frames.push({ stream: 'stdout', payload: buffer.subarray(start, start + pieceBytes) });
      start += pieceBytes;
      continue;
    }
    if (newline < 0) return { frames, rest: buffer.subarray(start) };
    frames.push({
      stream: 'stdout',
      payload: buffer.subarray(start, newline + 1),
      crlf: buffer[newline - 1] === 13,
    });
    start = newline + 1;
  }
}

/** The position after which reading resumes. */
export interface EnginePosition {
  readonly stamp: string;
  readonly count: number;
}

/** Parses a position; null if it is not in this runtime's format. */
export function parsePosition(text: string): EnginePosition | null {
  const match = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z)\/(\d{1,15})$/.exec(text);
  return match === null ? null : { stamp: match[1] as string, count: Number(match[2]) };
}

/** The engine's `since` parameter for a position: seconds with nine decimals. */
export function sinceOf({ stamp }: EnginePosition): string {
  return `${Date.parse(`${stamp.slice(0, 19)}Z`) / 1_000}.${stamp.slice(20, 29)}`;
}

/** Converts the frames of one log stream to records, and tracks the position. */
export class EngineLines {
  #second = '';
  #secondMs = 0;
  #last: EnginePosition;
  #skip: EnginePosition | null;
  readonly #attributes: AttributeReader | undefined;

  constructor(after: EnginePosition | null, attributes?: AttributeReader) {
    this.#attributes = attributes;
    this.#last = after ?? { stamp: '', count: 0 };
    this.#skip = after;
  }

  get position(): string {
    return `${this.#last.stamp}/${this.#last.count}`;
  }

  /** The record of a frame; null if it precedes the resume position. */
  read({ stream, payload, crlf }: Frame): LogRecord | null {
    const partial = payload.at(-1) !== 10;
    const end = partial ? payload.length : payload.length - 1;
    const stamp = payload.toString('latin1', 0, STAMP_LENGTH);
    const atMs = this.#timeOf(stamp);
    if (Number.isNaN(atMs)) return logRecord(stream, 0, payload.subarray(0, end), partial);
    if (this.#wasRead(stamp)) return null;
    const count = stamp === this.#last.stamp ? this.#last.count + 1 : 1;
    this.#last = { stamp, count };
    const start = prefixLength(payload, this.#attributes !== undefined);
    const line = logRecord(
      stream,
      atMs,
      payload.subarray(Math.min(end, start), crlf ? end - 1 : end),
      partial,
    );
    const record = crlf ? { ...line, crlf } : line;
    const attributes = this.#attributes?.(payload.toString('latin1', STAMP_LENGTH + 1, start - 1));
    return attributes ? { ...record, attributes } : record;
  }

  /** Lines with equal timestamps arrive in write order, so skip as many as were already read. */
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

/** After a chunk of fewer bytes, the next one gets this long to grow. */
export const GATHER = { bytes: LOG_BATCH_BYTES / 2, ms: 5 } as const;

/**
 * Joins the chunks that arrive close together. Engines write each line alone, a stream yields them as they were written,
 * and a batch of one line costs about as much on its way to the client as one of hundreds.
 */
export async function* gathered(source: Readable, clock: Clock, signal: AbortSignal): AsyncGenerator<Buffer> {
  for await (const first of source as AsyncIterable<Buffer>) {
    const rest = source.read(source.readableLength) as Buffer | null;
    const chunk = rest === null ? first : Buffer.concat([first, rest]);
    yield chunk;
    if (chunk.length < GATHER.bytes) await sleep(clock, GATHER.ms, signal);
  }
}

/** Reads a container's log stream in batches. With a TTY there are no frames, and everything is stdout. */
export async function* logBatches(
  source: AsyncIterable<Buffer>,
  tty: boolean,
  after: EnginePosition | null,
  attributes?: AttributeReader,
): AsyncGenerator<LogBatch> {
  const lines = new EngineLines(after, attributes);
  let pending: Buffer = Buffer.alloc(0);
  for await (const chunk of source) {
    pending = pending.length === 0 ? chunk : Buffer.concat([pending, chunk]);
    const { frames, rest } = tty ? takeTerminalLines(pending, attributes !== undefined) : takeFrames(pending);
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
