/**
 * Delta encoding for events, which in a large entry differ in few members from the one before.
 *
 * A row is `[members, ...values]`: a bitmask of the members that differ, in the order of the event before, and their
 * values. An event that has other members than the one before is written in full.
 * Invariant: decoding returns what was encoded, including members that this version does not know.
 */
import type { HistoryEvent } from '../../../model/history/event.ts';

export type EventRow = HistoryEvent | readonly unknown[];

/** The bits of a mask. */
const MEMBERS_MAX = 30;

export function toRows(events: readonly HistoryEvent[]): EventRow[] {
  let names: readonly string[] = [];
  let values: unknown[] = [];
  const rowOf = (event: HistoryEvent): EventRow | null => {
    const row: unknown[] = [0];
    let members = 0;
    let bit = 0;
    for (const name in event) {
      if (name !== names[bit] || bit === MEMBERS_MAX) return null;
      const value = event[name as keyof HistoryEvent];
      if (value !== values[bit]) {
        members |= 1 << bit;
        row.push((values[bit] = value));
      }
      bit++;
    }
    row[0] = members;
    return bit === names.length ? row : null;
  };
  return events.map((event) => {
    const row = rowOf(event);
    if (row !== null) return row;
    names = Object.keys(event);
    values = Object.values(event);
    return event;
  });
}

export function fromRows(rows: readonly EventRow[]): HistoryEvent[] {
  let last: object = {};
  return rows.map((row) => {
    if (!Array.isArray(row)) return (last = row) as HistoryEvent;
    const event: Record<string, unknown> = { ...last };
    let members = row[0] as number;
    let at = 1;
    for (const name in event) {
      if ((members & 1) === 1) event[name] = row[at++];
      members >>= 1;
    }
    last = event;
    return last as HistoryEvent;
  });
}
