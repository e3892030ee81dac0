/** `event.list`: pages of events, and the long poll by which clients follow them. */
import { failedPrecondition, invalidArgument, SwarmdError } from '../../../base/errors.ts';
import {
  EVENT_FILTER_VALUES_MAX,
  EVENT_PAGE_MAX,
  EVENT_WAIT_MS_MAX,
  type EventListParams,
  type EventListResult,
  LATEST,
  type TimeRange,
} from '../../../model/history/event-api.ts';
import { eventFor, eventKinds, type HistoryEvent } from '../../../model/history/event.ts';
import { tenureTest } from '../../state/tenures.ts';
import type { NodeApiContext } from '../../calls/context.ts';
import type { EventLog, HistoryGap } from '../history/event-log.ts';
import { isVisible, matchesFilter } from './core/filter.ts';

export interface EventContext extends Pick<NodeApiContext, 'caller' | 'view' | 'nowMs'> {
  /** The events that this manager has recorded. Absent in the simulator. */
  readonly events?: EventLog | undefined;
}

export function logOf({ events }: EventContext): EventLog {
  if (events !== undefined) return events;
  throw failedPrecondition('this manager keeps no history; see its log, or use another manager');
}

/** Tests whether the caller gets an event. Those of a stack from before the caller had it may be another team's. */
export function readableEvents({ view, caller }: EventContext): (event: HistoryEvent) => boolean {
  const hadStack = tenureTest(view, caller);
  return (event) => isVisible(caller, event) && (event.kind === 'node' || hadStack(event.stack, event.atMs));
}

export function checkRange({ sinceMs = -Infinity, untilMs = Infinity }: TimeRange): void {
  if (sinceMs > untilMs) throw invalidArgument('the time range ends before it begins');
}

function check(params: EventListParams): void {
  const { limit = 1, waitMs = 0 } = params;
  checkRange(params);
  if (!Number.isInteger(limit) || limit < 1 || limit > EVENT_PAGE_MAX)
    throw invalidArgument(`limit must be a whole number from 1 to ${EVENT_PAGE_MAX}`);
  if (waitMs < 0 || waitMs > EVENT_WAIT_MS_MAX)
    throw invalidArgument(`waitMs must be from 0 to ${EVENT_WAIT_MS_MAX}`);
  for (const name of ['kinds', 'actions', 'stacks', 'services', 'nodes'] as const) {
    const values: readonly unknown[] = params[name] ?? [''];
    if (
      values.length === 0 ||
      values.length > EVENT_FILTER_VALUES_MAX ||
      values.some((one) => typeof one !== 'string')
    )
      throw invalidArgument(`the filter ${name} must be a list of 1 to ${EVENT_FILTER_VALUES_MAX} strings`);
  }
  const unknown = params.kinds?.find((kind) => !eventKinds.some((known) => known === kind));
  if (unknown !== undefined)
    throw invalidArgument(`invalid kind of event "${unknown}": must be one of ${eventKinds.join(', ')}`);
}

export async function listEvents(
  context: EventContext,
  params: EventListParams,
  signal: AbortSignal,
): Promise<EventListResult> {
  check(params);
  const log = logOf(context);
  const { sinceMs, untilMs = Infinity, limit = EVENT_PAGE_MAX, waitMs = 0, before, newest } = params;
  const mayRead = readableEvents(context);
  const matches = (event: HistoryEvent): boolean => mayRead(event) && matchesFilter(params, event);
  const startedMs = context.nowMs();
  let after = params.after === LATEST ? log.head() : params.after;
  const gaps = new Map<number, HistoryGap>();
  for (let hasWaited = false; ; hasWaited = true) {
    const page = await log.read(
      { after, before, sinceMs, untilMs: params.untilMs, matches, limit, newest },
      signal,
    );
    const { events, cursor, hasMore: more, beginsAtMs } = page;
    for (const gap of page.gaps) gaps.set(gap.fromMs, gap);
    const leftMs = Math.min(waitMs, Math.min(startedMs + waitMs, untilMs + 1) - context.nowMs());
    // A cursor that stands still after a wait means that the wait ran out, whatever the wall clock did meanwhile.
    if (events.length > 0 || more || leftMs <= 0 || (hasWaited && cursor === after)) {
      // Only a call that began after the end has passed a linearizable read that covers it.
      return {
        events: events.map((event) => eventFor(context.caller, event)),
        cursor,
        more,
        done: !more && startedMs > untilMs,
        beginsAtMs,
        gaps: [...gaps.values()],
      };
    }
    after = cursor;
    await log.wait(cursor, leftMs, signal);
    // The caller is gone, or its token was revoked.
    if (signal.aborted)
      throw new SwarmdError('CANCELLED', 'the call was cancelled', { cause: signal.reason });
  }
}
