/**
 * Reading the events that a manager has recorded, and waiting for new ones.
 *
 * A manager calls `deriveEvents` after each applied entry and stores the result as it is, with fields that this file does
 * not know. Only `atMs` may be raised, so that it never decreases along the log. An event is readable as soon as its
 * entry is applied. Cursors are the same on every manager. API methods find the log in `context.events`.
 */
import { type Clock, sleep } from '../../../base/clock.ts';
import { invalidArgument } from '../../../base/errors.ts';
import type { HistoryEvent } from '../../../model/history/event.ts';

/** All the conditions that are given must hold. */
export interface EventQuery {
  /** Only events after this cursor: an event's id, or the `cursor` of a page. */
  readonly after?: string | undefined;
  /** Only events before the one with this id. */
  readonly before?: string | undefined;
  /** Wall-clock milliseconds; both ends are included. */
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
  /**
   * Only events whose `serviceId`, `nodeId` or (except for tasks) `objectId` is one of these, or that are of a service
   * or node with one of these names, which finds a removed one. Blocks without such an event are not decoded.
   */
  readonly about?: readonly string[] | undefined;
  /** Any other condition, such as the caller's scope. It is applied before `limit`. */
  readonly matches?: ((event: HistoryEvent) => boolean) | undefined;
  readonly limit: number;
  /** Returns the last `limit` events instead of the first. They are still in the order of the log. */
  readonly newest?: boolean | undefined;
}

/** A time of which this manager has no record, in wall-clock milliseconds. */
export interface HistoryGap {
  readonly fromMs: number;
  readonly toMs: number;
}

export interface EventPage {
  /** In the order of the log. */
  readonly events: readonly HistoryEvent[];
  /** Pass it as `after` to read on. It is past the events that did not match, too. */
  readonly cursor: string;
  /** Whether `limit` left events out: later ones, or earlier ones with `newest`. */
  readonly hasMore: boolean;
  /** The time of the oldest record; null if there is none. */
  readonly beginsAtMs: number | null;
  /** The gaps within the range that was read, oldest first. Events may be missing there: tell the user. */
  readonly gaps: readonly HistoryGap[];
}

export interface EventLog {
  /** The cursor after everything applied so far, for a reader that wants only new events. */
  head(): string;
  /** Throws INVALID_ARGUMENT for a malformed cursor. */
  read(query: EventQuery, signal: AbortSignal): Promise<EventPage>;
  /** Resolves once there is an event after `cursor`, `waitMs` has passed, or the signal aborts. */
  wait(cursor: string, waitMs: number, signal: AbortSignal): Promise<void>;
}

/** A place in the log: the entry, and the position among its events. */
export type Cursor = readonly [index: number, position: number];

/** The position that is past all events of an entry. */
const END_OF_ENTRY = 999_999_999;

export function cursorAfterEntry(index: number): string {
  return `${index}.${END_OF_ENTRY}`;
}

export function parseCursor(text: string): Cursor {
  const match = /^(\d{1,15})\.(\d{1,9})$/.exec(text);
  if (match === null) throw invalidArgument('the cursor is not valid: use the id of an event, such as 120.0');
  return [Number(match[1]), Number(match[2])];
}

function isAfter([index, position]: Cursor, [otherIndex, otherPosition]: Cursor): boolean {
  return index > otherIndex || (index === otherIndex && position > otherPosition);
}

/** The ids and names by which {@link EventQuery.about} finds an event. */
export function subjectsOf({ kind, objectId, name, serviceId, nodeId }: HistoryEvent): string[] {
  const subjects = kind === 'task' ? [] : [objectId];
  if (kind === 'service' || kind === 'node') subjects.push(name);
  if (serviceId !== undefined) subjects.push(serviceId);
  if (nodeId !== undefined) subjects.push(nodeId);
  return subjects;
}

/** The test of all of a query's conditions. */
export function eventFilter(query: EventQuery): (event: HistoryEvent) => boolean {
  const { sinceMs = -Infinity, untilMs = Infinity, matches } = query;
  const after = query.after === undefined ? null : parseCursor(query.after);
  const before = query.before === undefined ? null : parseCursor(query.before);
  const about = query.about === undefined ? null : new Set(query.about);
  return (event) =>
    event.atMs >= sinceMs &&
    event.atMs <= untilMs &&
    (about === null || subjectsOf(event).some((subject) => about.has(subject))) &&
    (after === null || isAfter(parseCursor(event.id), after)) &&
    (before === null || isAfter(before, parseCursor(event.id))) &&
    (matches?.(event) ?? true);
}

/**
 * Cuts the events that match a query to its limit.
 * @param head the cursor after everything that was searched.
 */
export function pageOf(
  found: readonly HistoryEvent[],
  { limit, newest = false, after }: EventQuery,
  head: string,
): Pick<EventPage, 'events' | 'cursor' | 'hasMore'> {
  const hasMore = found.length > limit;
  const events = newest ? found.slice(Math.max(0, found.length - limit)) : found.slice(0, limit);
  if (hasMore && !newest) return { events, hasMore, cursor: events.at(-1)?.id ?? after ?? '0.0' };
  // A cursor from a manager that is ahead of this one must not go back.
  const isAhead = after !== undefined && isAfter(parseCursor(after), parseCursor(head));
  return { events, hasMore, cursor: isAhead ? after : head };
}

/** Wakes the readers that wait for new events. */
export class EventWaiters {
  readonly #clock: Clock;
  readonly #waiting = new Map<AbortController, Cursor>();
  #last: Cursor = [0, 0];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Announces the newest event. */
  recorded(id: string): void {
    this.#last = parseCursor(id);
    for (const [waiter, cursor] of this.#waiting) if (isAfter(this.#last, cursor)) waiter.abort();
  }

  /** @see EventLog.wait */
  async wait(cursor: string, waitMs: number, signal: AbortSignal): Promise<void> {
    const after = parseCursor(cursor);
    if (isAfter(this.#last, after)) return;
    const woken = new AbortController();
    this.#waiting.set(woken, after);
    await sleep(this.#clock, waitMs, AbortSignal.any([signal, woken.signal])).catch(() => {});
    this.#waiting.delete(woken);
  }
}
