/** Searches the segments for events. */
import { Semaphore } from '../../../base/semaphore.ts';
import type { HistoryEvent } from '../../../model/history/event.ts';
import { eventFilter, type EventQuery, parseCursor } from './event-log.ts';
import { type Frame, openFrame } from './frames.ts';
import { paced } from './pacing.ts';
import { decodeEvents } from './payloads.ts';
import type { Segment, SegmentFiles } from './segment-files.ts';

/** Segments that are in memory at once. Searches take turns by the segment, so a long one does not hold up followers. */
const SEGMENTS_MAX = 4;

export class StoredEvents {
  readonly #files: SegmentFiles;
  readonly #turns = new Semaphore(SEGMENTS_MAX);

  constructor(files: SegmentFiles) {
    this.#files = files;
  }

  /**
   * The matching events of the entries up to `lastIndex`, in the order of the log. It stops soon after it has found more
   * than the query's limit.
   */
  async search(query: EventQuery, lastIndex: number, signal: AbortSignal): Promise<HistoryEvent[]> {
    for (;;) {
      const found = await this.#attempt(query, lastIndex, signal);
      if (found !== null) return found;
    }
  }

  /** Null if the segments changed meanwhile. */
  async #attempt(query: EventQuery, lastIndex: number, signal: AbortSignal): Promise<HistoryEvent[] | null> {
    const files = this.#files;
    const { sinceMs = -Infinity, untilMs = Infinity, newest = false, limit, about } = query;
    const [cursorIndex] = query.after === undefined ? [0] : parseCursor(query.after);
    const matches = eventFilter(query);
    const ordered = <T>(items: readonly T[]): readonly T[] => (newest ? items.toReversed() : items);
    const blocks: HistoryEvent[][] = [];
    let count = 0;
    /** False if the segment is gone or damaged. */
    const collect = async (segment: Segment, after: number, from: number): Promise<boolean> => {
      const frames = await files.read(segment, from);
      if (frames === null) return false;
      const isInRange = ({ kind, index, fromMs, toMs }: Frame): boolean =>
        kind === 'events' && index > from && toMs >= sinceMs && fromMs <= untilMs;
      for await (const frame of paced(ordered(frames.filter(isInRange)), signal)) {
        let events: HistoryEvent[];
        try {
          events = decodeEvents(openFrame(files.cipher, frame).payload, about);
        } catch (error) {
          await files.discard(segment, error);
          return false;
        }
        const own = events.filter((event) => {
          const index = Number.parseInt(event.id, 10);
          return index > after && index <= lastIndex && matches(event);
        });
        if (own.length > 0) blocks.push(own);
        count += own.length;
        if (count > limit) break;
      }
      return true;
    };
    for (const { segment, after } of ordered(ownedEntries(files.segments))) {
      // The cursor's own entry may have further events.
      const from = Math.max(after, cursorIndex - 1);
      if (segment.lastIndex <= from || segment.lastMs < sinceMs || segment.firstMs > untilMs) continue;
      if (!(await this.#turns.run(signal, () => collect(segment, after, from)))) return null;
      if (count > limit) break;
    }
    return ordered(blocks).flat();
  }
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
