/**
 * The history's directory: one file per segment. The name of a closed segment states its span, so that starting reads no
 * closed file.
 * Invariants:
 * 1. Operations run one at a time, in the order of their calls.
 * 2. A segment's span claims only complete blocks that were written. A file that turns out to have less is cut to what
 *    it has, so every loss shows as a gap.
 * 3. Only the open segment grows. It is synced on request and when it is closed; the Raft log replays what a crash lost.
 */
import { constants } from 'node:fs';
import {
  appendFile,
  mkdir,
  open,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  statfs,
  writeFile,
} from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory } from '../../../base/durable-files.ts';
import { errorMessage, systemErrorCode } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { FIRST_FORMAT, rejectNewerFormat } from '../../../base/stored-format.ts';
import { includes, inLogOrder, type Span } from './coverage.ts';
import {
  type Cipher,
  completeBlocks,
  decodeFrames,
  encodeFrame,
  type Frame,
  frameBytes,
  openFrame,
  START_BYTES,
  sealFrame,
  startsSealedBy,
} from './frames.ts';

const HISTORY_FORMAT = FIRST_FORMAT;
const FORMAT_FILE = 'format.json';
const TEMPORARY_FILE = 'segment.new';
const APPEND_ONLY = constants.O_WRONLY | constants.O_APPEND;
const SEGMENT_NAME = /^(\d+)-(\d+)(?:\.open|-(\d+)-(\d+)\.segment)$/;
/** The number of the newest blocks whose place in the open file is remembered, for readers that follow. */
const OFFSETS_KEPT = 32;
/** Frames that are encrypted again between two writes. */
const FRAMES_PER_WRITE = 64;

export interface Segment extends Span {
  lastIndex: number;
  lastMs: number;
  bytes: number;
  isOpen: boolean;
  /** Pairs of a log index and the file's length when it ended there. */
  offsets: (readonly [index: number, offset: number])[];
}

/** A segment to which nothing has been written yet. */
export function newSegment(after: number, firstMs: number): Segment {
  return { after, firstMs, lastIndex: after, lastMs: firstMs, bytes: 0, isOpen: true, offsets: [] };
}

export class SegmentFiles {
  readonly cipher: Cipher;
  readonly #directory: string;
  readonly #freeBytes: number;
  readonly #log: Logger;
  #segments: Segment[] = [];
  #queue: Promise<unknown> = Promise.resolve();

  /** @param freeBytes the disk space that new blocks and segments must leave free. */
  constructor(directory: string, cipher: Cipher, freeBytes: number, log: Logger) {
    this.#freeBytes = freeBytes;
    this.#directory = directory;
    this.cipher = cipher;
    this.#log = log;
  }

  /** In the order of the log. */
  get segments(): readonly Segment[] {
    return this.#segments;
  }

  get bytes(): number {
    return this.#segments.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Resolves when the operations that were called so far have ended. */
  async idle(): Promise<void> {
    await this.#queue;
  }

  #run<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#queue.then(work);
    this.#queue = done.catch(() => {});
    return done;
  }

  /** Finds the segments, and deletes those of another Raft member. Throws FAILED_PRECONDITION for a newer format. */
  load(memberId: number): Promise<void> {
    return this.#run(async () => {
      const path = join(this.#directory, FORMAT_FILE);
      const stated = await readFile(path, 'utf8')
        .then((text) => JSON.parse(text) as { readonly memberId?: unknown } | null)
        .catch((error: unknown) => {
          if (error instanceof SyntaxError || isMissing(error)) return null;
          throw error;
        });
      rejectNewerFormat(path, stated, HISTORY_FORMAT);
      if (stated?.memberId !== memberId) {
        await rm(this.#directory, { recursive: true, force: true });
        await mkdir(this.#directory, { recursive: true, mode: 0o700 });
        const text = `${JSON.stringify({ format: HISTORY_FORMAT, memberId })}\n`;
        await writeFile(path, text, { mode: 0o600, flush: true });
      }
      await rm(join(this.#directory, TEMPORARY_FILE), { force: true });
      this.#segments = [];
      for (const name of await readdir(this.#directory)) {
        const [, after, firstMs, lastIndex, lastMs] = SEGMENT_NAME.exec(name) ?? [];
        if (after === undefined) continue;
        const { size: bytes } = await stat(join(this.#directory, name));
        const end = { lastIndex: Number(lastIndex), lastMs: Number(lastMs), isOpen: false };
        this.#list({
          ...newSegment(Number(after), Number(firstMs)),
          bytes,
          ...(lastIndex === undefined ? {} : end),
        });
      }
      for (const segment of this.#segments.filter(({ isOpen }) => isOpen))
        await this.#cut(segment, await this.#frames(segment, 0));
    });
  }

  /**
   * Appends the frames that `encode` yields, one write at a time, so that a keyframe does not stall the event loop. They
   * must end with a complete block. After a failure the segment is closed, and further appends do nothing.
   */
  append(segment: Segment, encode: () => Iterable<readonly Frame[]>): Promise<void> {
    return this.#run(async () => {
      if (!segment.isOpen) return;
      try {
        await this.#requireSpace(0);
        let { bytes } = segment;
        let last: Frame | undefined;
        for (const frames of encode()) {
          const data = Buffer.concat(frames.map((frame) => encodeFrame(sealFrame(this.cipher, frame))));
          // Without O_CREAT: blocks must not start a new file if the old one was deleted.
          await appendFile(this.#path(segment), data, { mode: 0o600, flag: bytes === 0 ? 'w' : APPEND_ONLY });
          bytes += data.length;
          last = frames.at(-1);
        }
        if (last === undefined) return;
        if (segment.bytes === 0) this.#list(segment);
        Object.assign(segment, { bytes, lastIndex: last.index, lastMs: last.toMs });
        segment.offsets = [...segment.offsets.slice(1 - OFFSETS_KEPT), [last.index, bytes]];
      } catch (error) {
        await this.#close(segment);
        throw error;
      }
    });
  }

  close(segment: Segment): Promise<void> {
    return this.#run(async () => {
      if (segment.isOpen) await this.#close(segment);
    });
  }

  /** Syncs the open segment, before the Raft log forgets its entries. */
  sync(segment: Segment): Promise<void> {
    return this.#run(async () => {
      if (!segment.isOpen) return;
      await using file = await open(this.#path(segment), 'r+');
      await file.datasync();
      await syncDirectory(this.#directory);
    });
  }

  /**
   * The segment's frames as they are stored; some that end at or before entry `after` may be left out. Null if the segment
   * is gone or was found damaged: the list of segments has then changed.
   */
  read(segment: Segment, after = -1): Promise<Frame[] | null> {
    return this.#run(async () => {
      if (!this.#segments.includes(segment)) return null;
      const [, offset = 0] = segment.offsets.findLast(([index]) => index <= after) ?? [];
      const frames = await this.#frames(segment, offset);
      const isWhole = offset + sizeOf(frames) === segment.bytes;
      if (isWhole && (offset > 0 || frames.at(-1)?.index === segment.lastIndex)) return frames;
      this.#log.warn('a file of the history is damaged; its intact part is kept', {
        file: this.#path(segment),
      });
      await this.#cut(segment, offset === 0 ? frames : await this.#frames(segment, 0));
      return null;
    });
  }

  /** Deletes a segment whose checksums hold but whose content cannot be used. */
  discard(segment: Segment, error: unknown): Promise<void> {
    const fields = { file: this.#path(segment), error: errorMessage(error) };
    this.#log.warn('a file of the history cannot be used and is deleted', fields);
    return this.#run(() => this.#remove(segment));
  }

  /** Adds a closed segment from the plain frames of another manager. */
  add({ after, firstMs }: Span, frames: readonly Frame[]): Promise<void> {
    return this.#run(async () => {
      const last = frames.at(-1);
      if (last === undefined) return;
      const end = { lastIndex: last.index, lastMs: last.toMs, isOpen: false };
      const segment = { ...newSegment(after, firstMs), ...end };
      if (this.#segments.some((other) => includes(other, segment))) return;
      await this.#requireSpace(sizeOf(frames));
      await this.#write(segment, frames);
      this.#list(segment);
      await this.#removeIncludedIn(segment);
    });
  }

  /** Forgets the entries from `index` on, with the blocks that hold them. */
  dropFrom(index: number): Promise<void> {
    return this.#run(async () => {
      for (const segment of this.#segments.filter(({ lastIndex }) => lastIndex >= index)) {
        const frames = await this.#frames(segment, 0);
        await this.#cut(segment, completeBlocks(frames.filter((frame) => frame.index < index)));
      }
    });
  }

  /** Deletes the oldest segments that are not needed from `sinceMs` on, or exceed the size. The newest always stays. */
  prune(sinceMs: number, bytesMax: number, aheadMs = Infinity): Promise<void> {
    return this.#run(async () => {
      for (;;) {
        const [oldest, next] = this.#segments;
        if (oldest === undefined || next === undefined || oldest.isOpen) return;
        const datedMs = next.after > oldest.lastIndex ? oldest.lastMs : next.firstMs;
        // A date after `aheadMs` came from a wrong clock; the segment had ended when that was corrected.
        const corrected =
          datedMs > aheadMs ? this.#segments.slice(1).find(({ firstMs }) => firstMs <= aheadMs) : undefined;
        const endMs = corrected?.firstMs ?? datedMs;
        if (endMs > sinceMs && this.bytes <= bytesMax) return;
        await this.#remove(oldest);
      }
    });
  }

  /** Encrypts every file with the newest key, if autolock is on. A file that cannot be rewritten is deleted. */
  async reseal(): Promise<void> {
    await this.idle();
    for (const segment of this.#segments.toReversed()) {
      await this.#run(async () => {
        if (!this.cipher.isSealing || !this.#segments.includes(segment)) return;
        if (startsSealedBy(this.cipher, await this.#bytes(segment, 0, START_BYTES))) return;
        const frames = await this.#frames(segment, 0);
        if (sizeOf(frames) !== segment.bytes) await this.#cut(segment, frames);
        if (frames.length > 0) await this.#write(segment, frames);
      }).catch((error: unknown) => this.discard(segment, error));
    }
  }

  #path({ after, firstMs, lastIndex, lastMs, isOpen }: Segment): string {
    return join(
      this.#directory,
      `${after}-${firstMs}${isOpen ? '.open' : `-${lastIndex}-${lastMs}.segment`}`,
    );
  }

  async #requireSpace(bytes: number): Promise<void> {
    const { bavail, bsize } = await statfs(this.#directory);
    if (bavail * bsize - bytes < this.#freeBytes)
      throw new Error(`the disk has only ${Math.floor((bavail * bsize) / 2 ** 20)} MiB free`);
  }

  #list(segment: Segment): void {
    this.#segments = [...this.#segments, segment].sort(inLogOrder);
  }

  /** A missing file is empty. */
  async #bytes(segment: Segment, offset: number, length: number): Promise<Buffer> {
    try {
      await using file = await open(this.#path(segment));
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(length), 0, length, offset);
      return buffer.subarray(0, bytesRead);
    } catch (error) {
      if (isMissing(error)) return Buffer.alloc(0);
      throw error;
    }
  }

  async #frames(segment: Segment, offset: number): Promise<Frame[]> {
    return decodeFrames(await this.#bytes(segment, offset, segment.bytes - offset));
  }

  /** Replaces a segment's file atomically. */
  async #write(segment: Segment, frames: readonly Frame[]): Promise<void> {
    const temporary = join(this.#directory, TEMPORARY_FILE);
    try {
      await using file = await open(temporary, 'w', 0o600);
      for (let from = 0; from < frames.length; from += FRAMES_PER_WRITE) {
        const plain = frames.slice(from, from + FRAMES_PER_WRITE).map((one) => openFrame(this.cipher, one));
        await file.appendFile(Buffer.concat(plain.map((one) => encodeFrame(sealFrame(this.cipher, one)))));
      }
      await file.datasync();
      const { size } = await file.stat();
      await rename(temporary, this.#path(segment));
      Object.assign(segment, { bytes: size, offsets: [] });
    } finally {
      await rm(temporary, { force: true });
    }
  }

  /** Closes a segment with only the frames that it starts with. */
  async #cut(segment: Segment, frames: readonly Frame[]): Promise<void> {
    const last = frames.at(-1);
    const end = { lastIndex: last?.index ?? 0, lastMs: last?.toMs ?? 0, bytes: sizeOf(frames) };
    await this.#close(segment, end);
  }

  /** Never fails: a segment that cannot be closed is given up. */
  async #close(
    segment: Segment,
    end: Pick<Segment, 'lastIndex' | 'lastMs' | 'bytes'> = segment,
  ): Promise<void> {
    const path = this.#path(segment);
    Object.assign(segment, end, { isOpen: false, offsets: [] });
    try {
      if (segment.bytes > 0) {
        await using file = await open(path, 'r+');
        await file.truncate(segment.bytes);
        await file.datasync();
        await this.#removeIncludedIn(segment);
        await rename(path, this.#path(segment));
        return;
      }
    } catch (error) {
      this.#log.warn('a file of the history cannot be closed and is deleted', {
        path,
        error: errorMessage(error),
      });
    }
    this.#segments = this.#segments.filter((other) => other !== segment);
    await rm(path, { force: true }).catch(() => {});
  }

  async #removeIncludedIn(segment: Segment): Promise<void> {
    for (const other of this.#segments)
      if (other !== segment && !other.isOpen && includes(segment, other)) await this.#remove(other);
  }

  async #remove(segment: Segment): Promise<void> {
    if (!this.#segments.includes(segment)) return;
    const path = this.#path(segment);
    segment.isOpen = false;
    this.#segments = this.#segments.filter((other) => other !== segment);
    await rm(path, { force: true });
  }
}

function sizeOf(frames: readonly Frame[]): number {
  return frames.reduce((sum, frame) => sum + frameBytes(frame), 0);
}

function isMissing(error: unknown): boolean {
  return systemErrorCode(error) === 'ENOENT';
}
