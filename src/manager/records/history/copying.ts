/** Fills a manager's gaps with the segments of other managers, so that the history outlives each of them. */
import { SwarmdError } from '../../../base/errors.ts';
import type { RpcConnection } from '../../../rpc/types.ts';
import { gapsOf, type Span } from './coverage.ts';
import { completeBlocks, decodeFrames, encodeFrame, type Frame, openFrame } from './frames.ts';
import type { SegmentFiles } from './segment-files.ts';

export const SPANS_METHOD = 'history.spans';
export const SEGMENT_METHOD = 'history.segment';

/** Small enough not to delay the heartbeats that share the connection. */
const PIECE_BYTES = 64 * 1024;

export interface OfferedSpan extends Span {
  readonly bytes: number;
}

/** The history of another manager. */
export interface HistoryPeer {
  spans(signal: AbortSignal): Promise<readonly OfferedSpan[]>;
  /** The plain frames of a segment. */
  segment(span: Span, signal: AbortSignal): AsyncIterable<Uint8Array>;
}

/** The request names the format, so that a later version can refuse or convert. */
export function remotePeer(connect: (signal: AbortSignal) => Promise<RpcConnection>): HistoryPeer {
  return {
    spans: async (signal) =>
      (await (await connect(signal)).call(SPANS_METHOD, { format: 1 }, { signal })) as OfferedSpan[],
    async *segment({ after, firstMs }, signal) {
      const stream = (await connect(signal)).openStream(
        SEGMENT_METHOD,
        { format: 1, after, firstMs },
        { signal },
      );
      stream.end();
      yield* stream as AsyncIterable<Uint8Array>;
    },
  };
}

/** @see HistoryPeer.segment */
export async function* plainSegment(
  files: SegmentFiles,
  { after, firstMs }: Span,
): AsyncGenerator<Uint8Array> {
  const segment = files.segments.findLast((one) => one.after === after && one.firstMs === firstMs);
  const frames = segment === undefined ? null : await files.read(segment);
  if (frames === null)
    throw new SwarmdError('UNAVAILABLE', 'this manager no longer has that part of the history');
  for (const frame of frames) {
    const bytes = encodeFrame(openFrame(files.cipher, frame));
    for (let from = 0; from < bytes.length; from += PIECE_BYTES)
      yield bytes.subarray(from, from + PIECE_BYTES);
  }
}

/** What a manager keeps. */
export interface Wanted {
  readonly sinceMs: number;
  readonly bytes: number;
}

/** The missing entries that the retention would keep, including those before the first segment; the newest first. */
export function missingEntries(spans: readonly Span[], sinceMs: number): Pick<Span, 'after' | 'lastIndex'>[] {
  const [first] = spans;
  if (first === undefined) return [];
  const before = { after: 0, lastIndex: first.after, toMs: first.firstMs };
  return [before, ...gapsOf(spans, true, 0)]
    .filter(({ after, lastIndex, toMs }) => lastIndex > after && toMs > sinceMs)
    .reverse();
}

/** Copies the peer's segments that have missing entries, the newest first, while they fit. */
export async function copyMissing(
  files: SegmentFiles,
  peer: HistoryPeer,
  wanted: Wanted,
  signal: AbortSignal,
): Promise<void> {
  for (const span of (await peer.spans(signal)).toReversed()) {
    const missing = missingEntries(files.segments, wanted.sinceMs).find(
      ({ after, lastIndex }) => span.after < lastIndex && span.lastIndex > after,
    );
    if (missing === undefined) continue;
    // Newer history displaces older, but nothing is copied only to be deleted.
    const newer = files.segments.filter(({ after }) => after >= span.after);
    if (newer.reduce((sum, { bytes }) => sum + bytes, span.bytes) > wanted.bytes) return;
    const frames = decodeFrames(Buffer.concat(await Array.fromAsync(peer.segment(span, signal))));
    await files.add(span, upTo(frames, missing.lastIndex));
  }
}

/** The frames up to the block that reaches an entry. */
function upTo(frames: readonly Frame[], index: number): Frame[] {
  const last = frames.findIndex((frame) => frame.kind === 'changes' && frame.index >= index);
  return completeBlocks(last < 0 ? frames : frames.slice(0, last + 1));
}
