/** An event log in memory, without gaps or bounds. */
import type { Clock } from '../../../../../src/base/clock.ts';
import {
  cursorAfterEntry,
  eventFilter,
  type EventLog,
  type EventPage,
  type EventQuery,
  EventWaiters,
  pageOf,
  parseCursor,
} from '../../../../../src/manager/records/history/event-log.ts';
import type { HistoryEvent } from '../../../../../src/model/history/event.ts';

export class MemoryEventLog implements EventLog {
  readonly #events: HistoryEvent[] = [];
  readonly #waiters: EventWaiters;

  constructor(clock: Clock) {
    this.#waiters = new EventWaiters(clock);
  }

  /** Adds the events of one entry. */
  append(events: readonly HistoryEvent[]): void {
    for (const event of events) this.#events.push(event);
    const last = events.at(-1);
    if (last !== undefined) this.#waiters.recorded(last.id);
  }

  head(): string {
    return cursorAfterEntry(parseCursor(this.#events.at(-1)?.id ?? '0.0')[0]);
  }

  read(query: EventQuery): Promise<EventPage> {
    return Promise.try(() => ({
      ...pageOf(this.#events.filter(eventFilter(query)), query, this.head()),
      beginsAtMs: this.#events[0]?.atMs ?? null,
      gaps: [],
    }));
  }

  wait(cursor: string, waitMs: number, signal: AbortSignal): Promise<void> {
    return this.#waiters.wait(cursor, waitMs, signal);
  }
}
