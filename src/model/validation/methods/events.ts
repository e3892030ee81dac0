/** The parameters of the methods that read events. The methods validate the values. */
import * as z from 'zod';
import { EVENT_PAGE_MAX, EVENT_WAIT_MS_MAX, LATEST } from '../../history/event-api.ts';
import { eventKinds } from '../../history/event.ts';

const number = (about: string): z.ZodOptional<z.ZodNumber> => z.number().describe(about).optional();
const list = (about: string): z.ZodOptional<z.ZodArray<z.ZodUnknown>> =>
  z.array(z.unknown()).describe(about).optional();

const range = {
  sinceMs: number('Only events from this time on, in milliseconds since 1970.'),
  untilMs: number('Only events up to this time.'),
};

export const eventShapes = {
  'event.list': {
    summary: "Returns a page of the cluster's events, oldest first, or waits for the next ones.",
    parameters: {
      ...range,
      kinds: list(`Only events of these kinds: ${eventKinds.join(', ')}.`),
      actions: list('Only events with these actions.'),
      stacks: list('Only events of these stacks.'),
      services: list('Only events of these services and their tasks, by name or ID.'),
      nodes: list('Only events of these nodes and their tasks, by host name or ID.'),
      alertsOnly: z.boolean().describe('Only events that need a person.').optional(),
      notableOnly: z.boolean().describe('Omit the routine steps of tasks.').optional(),
      after: z
        .string()
        .describe(
          `The \`cursor\` of the previous page, the ID of an event, or \`${LATEST}\` for new events only.`,
        )
        .optional(),
      before: z.string().describe('The ID of an event: only earlier ones.').optional(),
      newest: z.boolean().describe('Return the last `limit` events instead of the first.').optional(),
      limit: number(`The most events to return; ${EVENT_PAGE_MAX} by default and at most.`),
      waitMs: number(`If no event matches yet, wait this long for one; at most ${EVENT_WAIT_MS_MAX}.`),
    },
  },
  'event.timeline': {
    summary: 'Returns the story of a service or node, also of a removed one, with causes.',
    parameters: {
      ref: z.string().describe('Name, ID or ID prefix, optionally after `service/` or `node/`.'),
      ...range,
    },
  },
};
