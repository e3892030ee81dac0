/** The parameters of the methods that manage quotas. The methods validate the values. */
import * as z from 'zod';
import { once } from './parameters.ts';

const pattern = z.string().describe('A pattern of stack names; `*` matches any text.');
const limit = (about: string): z.ZodOptional<z.ZodNumber> =>
  z.number().describe(`${about}; absent for no limit.`).optional();

export const quotaShapes = {
  'quota.set': {
    summary: 'Creates a quota on the sum over all matching stacks, or replaces its limits.',
    parameters: {
      pattern,
      tasks: limit('The most tasks'),
      nanoCpus: limit('The most CPU, in billionths of a core'),
      memoryBytes: limit('The most memory'),
    },
  },
  'quota.list': {
    summary: "Lists the quotas that can apply to the caller's stacks, with their usage.",
    parameters: {},
  },
  'quota.remove': { summary: 'Removes a quota.', parameters: { pattern, once } },
};
