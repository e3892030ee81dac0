/** The parameters of the methods that read time series. */
import * as z from 'zod';
import { COARSE_SPAN_MS, MEMBERS_MAX } from '../../samples/api.ts';

/** The latest time that a Date can hold. */
const TIME_MS_MAX = 8.64e15;

const name = z.string().min(1).max(256);
const range = {
  rangeMs: z
    .number()
    .min(1)
    .max(COARSE_SPAN_MS)
    .describe('The length of the range, in milliseconds; an hour by default, and at most a week.')
    .optional(),
  untilMs: z
    .number()
    .min(0)
    .max(TIME_MS_MAX)
    .describe('The end of the range, in milliseconds since 1970; now by default.')
    .optional(),
};

export const sampleShapes = {
  'samples.usage': {
    summary: 'Returns the CPU, memory, network traffic and restarts of tasks over time.',
    parameters: {
      scope: z
        .discriminatedUnion('kind', [
          z.strictObject({ kind: z.literal('cluster') }),
          z.strictObject({ kind: z.enum(['node', 'service', 'task']), id: name }),
          z.strictObject({ kind: z.literal('stack'), name }),
        ])
        .describe('The tasks to sum over. IDs are full IDs, also of objects that no longer exist.'),
      ...range,
      members: z
        .int()
        .min(0)
        .max(MEMBERS_MAX)
        .describe('Also return this many of the largest nodes, services or tasks in the scope.')
        .optional(),
      rankBy: z.enum(['cpu', 'memory']).describe('What makes a member large; `cpu` by default.').optional(),
    },
  },
  'samples.traffic': {
    summary: "Returns the requests, errors and latency of a service's routes over time.",
    parameters: {
      serviceId: name.describe('The full ID of the service.'),
      route: z.string().max(4_096).describe('The host and path of one route; all by default.').optional(),
      ...range,
    },
  },
};
