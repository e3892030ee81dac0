/** Searches the segments for events. */
import { setImmediate } from 'node:timers/promises';
import type { HistoryEvent } from '../../model/history/event.ts';
import { eventFilter, type EventQuery, parseCursor } from './event-log.ts';
import { type Frame, openFrame } from './frames.ts';
import { decodeEvents } from './payloads.ts';
import type { Segment, SegmentFiles } from './segment-files.ts';

/** Stored bytes that are searched in one turn of the event loop; a frame counts for at least a hundredth of it. */
const TURN_BYTES = 64 * 1024;

/**
 * The matching events of the entries up to `lastIndex`, in the order of the log. It stops soon after it has found more
 * than the query's limit.
 */
export async function searchEvents(
  files: SegmentFiles,
  query: EventQuery,
  lastIndex: number,
  signal: AbortSignal,
): Promise<HistoryEvent[]> {
  for (;;) {
    const found = await search(files, query, lastIndex, signal);
    if (found !== null) return found;
  }
}

/** Null if the segments changed meanwhile. */
async function search(
  files: SegmentFiles,
  query: EventQuery,
  lastIndex: number,
  signal: AbortSignal,
): Promise<HistoryEvent[] | null> {
  const { sinceMs = -Infinity, untilMs = Infinity, newest = false, limit, about } = query;
  const [cursorIndex] = query.after === undefined ? [0] : parseCursor(query.after);
  const matches = eventFilter(query);
  const ordered = <T>(items: readonly T[]): readonly T[] => (newest ? items.toReversed() : items);
  const blocks: HistoryEvent[][] = [];
  let count = 0;
  let turnBytes = 0;
  for (const { segment, after } of ordered(ownedEntries(files.segments))) {
    // The cursor's own entry may have further events.
    const from = Math.max(after, cursorIndex - 1);
    if (segment.lastIndex <= from || segment.lastMs < sinceMs || segment.firstMs > untilMs) continue;
    const frames = await files.read(segment, from);
    if (frames === null) return null;
    const isInRange = ({ kind, index, fromMs, toMs }: Frame): boolean =>
      kind === 'events' && index > from && toMs >= sinceMs && fromMs <= untilMs;
    for (const frame of ordered(frames.filter(isInRange))) {
      let events: HistoryEvent[];
      try {
        events = decodeEvents(openFrame(files.cipher, frame).payload, about);
      } catch (error) {
        await files.discard(segment, error);
        return null;
      }
      const own = events.filter((event) => {
        const index = Number.parseInt(event.id, 10);
        return index > after && index <= lastIndex && matches(event);
      });
      if (own.length > 0) blocks.push(own);
      count += own.length;
      if (count > limit) return ordered(blocks).flat();
      turnBytes += Math.max(frame.payload.length, TURN_BYTES / 100);
      if (turnBytes < TURN_BYTES) continue;
      turnBytes = 0;
      await setImmediate();
      signal.throwIfAborted();
    }
  }
  return ordered(blocks).flat();
}

/** Where segments overlap, an entry belongs to the first. */
function ownedEntries(segments: readonly Segment[]): { readonly segment: Segment; readonly after: number }[] {
  let covered = 0;
  return segments.map((segment) => {
    const after = covered;
    covered = Math.max(covered, segment.lastIndex);
    return { segment, after };
  });
}
