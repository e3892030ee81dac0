/**
 * The file of one kept log. It is a valid Zstandard file, so `zstd -dc` prints its lines.
 *
 * A skippable frame at the start has the times of the first and last line, the number of lines, and a JSON description.
 * Blocks follow: a skippable frame with the block's sizes and times, and a compressed frame with its lines. A reader can
 * so skip blocks, decompress several at once, and go on after a damaged one. lines.ts has the format of a line.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { isMarkedAsUntransferable } from 'node:worker_threads';
import { constants, zstdCompress, zstdDecompress } from 'node:zlib';
import { SwarmdError } from '../../base/errors.ts';
import { rejectNewerFormat } from '../../base/stored-format.ts';
import type { LogSource } from '../../model/logs/search.ts';
import type { LogRecord } from '../../model/task-io.ts';
import { encodeLine, LineScanner } from './lines.ts';

export const KEPT_LOG_FORMAT = 1;

const SKIPPABLE_MAGIC = 0x184d2a50;
/** The magic number, the length of the rest, and a {@link Span}. */
const SPAN_END = 32;
/** A block's header also has its compressed and its plain size. */
const BLOCK_HEADER_BYTES = SPAN_END + 8;
const BLOCK_CHARACTERS = 512 * 1024;
/** A greater size in a header is damage. */
const SIZE_MAX = 64 * 2 ** 20;
/** Blocks that other threads decompress while one is searched. */
const BLOCKS_AHEAD = 2;

const compress = promisify(zstdCompress);
const decompress = promisify(zstdDecompress);

export interface Description {
  readonly source: LogSource;
  /** Empty for the main container. */
  readonly container: string;
  readonly savedAt: number;
}

export interface Span {
  readonly firstMs: number;
  readonly lastMs: number;
  readonly lines: number;
}

const NO_LINES: Span = { firstMs: Infinity, lastMs: 0, lines: 0 };

function joined(a: Span, b: Span): Span {
  const [firstMs, lastMs] = [Math.min(a.firstMs, b.firstMs), Math.max(a.lastMs, b.lastMs)];
  return { firstMs, lastMs, lines: a.lines + b.lines };
}

function skippableFrame({ firstMs, lastMs, lines }: Span, rest: Buffer): Buffer {
  const head = Buffer.alloc(SPAN_END);
  head.writeUInt32LE(SKIPPABLE_MAGIC, 0);
  head.writeUInt32LE(SPAN_END - 8 + rest.length, 4);
  for (const [index, value] of [firstMs, lastMs, lines].entries()) head.writeDoubleLE(value, 8 + 8 * index);
  return Buffer.concat([head, rest]);
}

function spanOf(frame: Buffer): Span {
  const span = {
    firstMs: frame.readDoubleLE(8),
    lastMs: frame.readDoubleLE(16),
    lines: frame.readDoubleLE(24),
  };
  const isValid = Object.values(span).every(Number.isFinite) && frame.readUInt32LE(0) === SKIPPABLE_MAGIC;
  if (!isValid) throw damaged();
  return span;
}

function damaged(): SwarmdError {
  return new SwarmdError('RUNTIME', 'its kept log is damaged, so lines are missing');
}

/** Writes a log to an open file, which stays the caller's. */
export class LogWriter {
  /** Of the blocks in the file. */
  span = NO_LINES;
  bytes: number;
  readonly #file: FileHandle;
  readonly #description: Buffer;
  #text = '';
  #pending = NO_LINES;

  constructor(file: FileHandle, description: Description) {
    this.#file = file;
    this.#description = Buffer.from(JSON.stringify({ format: KEPT_LOG_FORMAT, ...description }));
    this.bytes = SPAN_END + this.#description.length;
  }

  async add(records: readonly LogRecord[]): Promise<void> {
    for (const record of records) {
      this.#text += encodeLine(record);
      this.#pending = joined(this.#pending, { firstMs: record.atMs, lastMs: record.atMs, lines: 1 });
      if (this.#text.length >= BLOCK_CHARACTERS) await this.#flush();
    }
  }

  /** Drops the blocks that were written so far. */
  async discard(): Promise<void> {
    await this.#file.truncate(0);
    this.span = NO_LINES;
    this.bytes = SPAN_END + this.#description.length;
  }

  async finish(): Promise<void> {
    if (this.#pending.lines > 0) await this.#flush();
    if (this.span.lines === 0) return;
    await this.#write(skippableFrame(this.span, this.#description), 0);
    await this.#file.datasync();
  }

  async #flush(): Promise<void> {
    const [plain, span] = [Buffer.from(this.#text), this.#pending];
    [this.#text, this.#pending] = ['', NO_LINES];
    const compressed = await compress(plain, {
      params: { [constants.ZSTD_c_checksumFlag]: 1 },
      // With its size in the frame, a block is decompressed without a second buffer.
      pledgedSrcSize: plain.length,
    });
    const sizes = Buffer.alloc(8);
    sizes.writeUInt32LE(compressed.length, 0);
    sizes.writeUInt32LE(plain.length, 4);
    const block = Buffer.concat([skippableFrame(span, sizes), compressed]);
    await this.#write(block, this.bytes);
    this.bytes += block.length;
    this.span = joined(this.span, span);
  }

  /** A disk that is nearly full takes a part, and refuses the next write. */
  async #write(bytes: Buffer, position: number): Promise<void> {
    for (let done = 0; done < bytes.length;)
      done += (await this.#file.write(bytes, done, bytes.length - done, position + done)).bytesWritten;
  }
}

/** It also reads up to `ahead` bytes that follow. */
async function readAt(file: FileHandle, position: number, length: number, ahead = 0): Promise<Buffer> {
  if (length < 0 || length > SIZE_MAX) throw damaged();
  const buffer = Buffer.allocUnsafeSlow(length + ahead);
  const { bytesRead } = await file.read(buffer, 0, buffer.length, position);
  if (bytesRead < length) throw damaged();
  return buffer.subarray(0, bytesRead);
}

/** Frees a buffer at once. V8 would collect the whole heap after every few dozen blocks. Small buffers share a pool. */
function release({ buffer }: Buffer): void {
  if (buffer instanceof ArrayBuffer && !isMarkedAsUntransferable(buffer)) buffer.transfer(0);
}

/** Throws if the file is damaged, or has a newer format. */
export async function readDescription(path: string): Promise<Description & Span> {
  await using file = await open(path);
  const head = await readAt(file, 0, SPAN_END);
  const json = await readAt(file, SPAN_END, head.readUInt32LE(4) + 8 - SPAN_END);
  const { source, container, savedAt, ...rest } = JSON.parse(json.toString()) as Description;
  rejectNewerFormat(path, rest, KEPT_LOG_FORMAT);
  const names = [container, source.taskId, source.containerId, source.serviceName, source.stack];
  if (!names.every((name) => typeof name === 'string') || !Number.isFinite(savedAt)) throw damaged();
  return { source, container, savedAt, ...spanOf(head) };
}

export interface Scan {
  readonly tail: number | null;
  /** These three only save work: lines that they exclude may be read too. */
  readonly sinceMs: number | null;
  readonly untilMs?: number;
  readonly contains?: string;
}

interface Block {
  /** Null if it is damaged. */
  readonly plain: Promise<Buffer | null>;
  /** The lines at its start that precede the tail. */
  readonly skipped: number;
}

/** Starts to decompress each block that may have wanted lines. A damaged header ends the file with a damaged block. */
async function* blocksOf(file: FileHandle, scan: Scan): AsyncGenerator<Block> {
  const { tail, sinceMs, untilMs = Infinity } = scan;
  try {
    const head = await readAt(file, 0, SPAN_END);
    let position = head.readUInt32LE(4) + 8;
    let next: Buffer | null = null;
    for (let left = spanOf(head).lines; left > 0;) {
      const header: Buffer = next ?? (await readAt(file, position, BLOCK_HEADER_BYTES));
      next = null;
      const { firstMs, lastMs, lines } = spanOf(header);
      const [length, size] = [header.readUInt32LE(SPAN_END), header.readUInt32LE(SPAN_END + 4)];
      const skipped = Math.max(0, left - (tail ?? left));
      if (size > SIZE_MAX) throw damaged();
      if (skipped < lines && lastMs >= (sinceMs ?? 0) && firstMs <= untilMs) {
        const read: Buffer = await readAt(file, position + BLOCK_HEADER_BYTES, length, BLOCK_HEADER_BYTES);
        if (read.length === length + BLOCK_HEADER_BYTES) next = Buffer.from(read.subarray(length));
        // With room for the whole block, it takes one turn of another thread.
        const options = { chunkSize: size + constants.Z_MIN_CHUNK, maxOutputLength: size };
        const whole = (plain: Buffer): Buffer | null => (plain.length === size ? plain : null);
        const plain = decompress(read.subarray(0, length), options).then(whole, () => null);
        yield { plain: plain.finally(() => release(read)), skipped };
      }
      position += BLOCK_HEADER_BYTES + length;
      left -= lines;
    }
  } catch {
    yield { plain: Promise.resolve(null), skipped: 0 };
  }
}

/** Yields the lines of all intact blocks, and then throws if one was damaged. */
export async function* readLog(path: string, scan: Scan, signal: AbortSignal): AsyncGenerator<LogRecord[]> {
  await using file = await open(path);
  const blocks = blocksOf(file, scan);
  const ahead: Block[] = [];
  const scanner = new LineScanner(scan.contains ?? '');
  let isDamaged = false;
  for (let reading = blocks.next(); ;) {
    signal.throwIfAborted();
    const next = await reading;
    // Another thread reads while this one scans.
    reading = blocks.next();
    if (next.done !== true && ahead.push(next.value) <= BLOCKS_AHEAD) continue;
    const block = ahead.shift();
    if (block === undefined) break;
    const plain = await block.plain;
    isDamaged ||= plain === null;
    if (plain === null) continue;
    for (const records of scanner.linesOf(plain, block.skipped)) {
      yield records;
      // Heartbeats must not wait for a block in which every line matches.
      await setImmediate();
    }
    release(plain);
  }
  if (isDamaged) throw damaged();
}
