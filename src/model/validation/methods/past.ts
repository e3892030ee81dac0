/** The parameters of the time machine. */
import * as z from 'zod';

const time = (about: string): z.ZodNumber =>
  z.number().describe(`${about}, in milliseconds since the epoch.`);

export const at = time('Returns the state as it was at this time').optional();

export const pastShapes = {
  'history.diff': {
    summary: 'Returns what was created, removed and changed between two times.',
    parameters: {
      sinceMs: time('The earlier time'),
      untilMs: time('The later time, if it is not now').optional(),
      stack: z.string().nullable().default(null).describe('Only objects of this stack.'),
    },
  },
};
