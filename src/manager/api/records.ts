/** The API methods of events, history and the audit log. */
import { shownEvent } from '../access/shown.ts';
import { inScope } from '../access/visibility.ts';
import { listAudit } from '../records/audit/list.ts';
import { listEvents } from '../records/events/list.ts';
import { timelineOf } from '../records/events/timeline.ts';
import { diffHistory } from '../records/history/methods.ts';
import type { Handlers } from './handler.ts';

export const recordHandlers = {
  // The methods select the events. Their messages quote errors, which may name a neighbour.
  'event.list': {
    run: listEvents,
    visibility: {
      result: (scope, page) => ({ ...page, events: page.events.map((event) => shownEvent(scope, event)) }),
    },
  },
  'event.timeline': {
    run: timelineOf,
    visibility: {
      result: (scope, story) => ({
        ...story,
        lines: story.lines.map((line) => ({ ...line, message: scope.redact(line.message) })),
      }),
    },
  },
  // It also goes by `context.caller` itself, because it compares two states.
  'history.diff': { run: diffHistory, visibility: { params: inScope } },
  'audit.list': { run: listAudit, visibility: 'self-filtered' },
} satisfies Handlers;
