/** The parameters of the methods of frameworks. The methods validate the values. */
import * as z from 'zod';
import { once, ref } from './parameters.ts';

const list = (about: string): z.ZodType<unknown[]> => z.array(z.unknown()).describe(about);
const stream = {
  frameworkId: z.string().describe('From the event `subscribed`.'),
  streamId: z.string().describe('From the event `subscribed`.'),
};
const answer = {
  ...stream,
  offerIds: list('The IDs of offers.'),
  refuseMs: z.number().describe('How long unused resources are not offered again; default 5000.').optional(),
};

export const subscribeParamsSchema = z.strictObject({
  name: z.string().describe('The stack of its tasks. An existing framework of this name is resumed.'),
  frameworkId: z.string().describe('Resume only the framework with this ID.').optional(),
  roles: list('The roles for which it is made offers; default `["*"]`.').optional(),
  failoverTimeoutMs: z.number().describe('How long its tasks run on without a stream; default 0.').optional(),
});

export const frameworkShapes = {
  'framework.accept': {
    summary: 'Launches tasks on offers of one node. The results are statuses on the stream.',
    parameters: {
      ...answer,
      launches: list('Each has `name`, `task`, and may have `labels`, `ports` and `registryAuth`.'),
    },
  },
  'framework.decline': { summary: 'Returns offers.', parameters: answer },
  'framework.suppress': { summary: 'Stops offers to a framework.', parameters: stream },
  'framework.revive': {
    summary: 'Resumes offers to a framework, and clears its filters.',
    parameters: stream,
  },
  'framework.kill': {
    summary: 'Stops a task of a framework.',
    parameters: { ...stream, name: z.string().describe('The name of its launch.') },
  },
  'framework.acknowledge': {
    summary: 'Acknowledges statuses.',
    parameters: { ...stream, uuids: list('The `uuid` of each.') },
  },
  'framework.reconcile': {
    summary: 'Sends the last status of tasks on the stream.',
    parameters: { ...stream, names: list('The names of their launches; absent for all.').optional() },
  },
  'framework.teardown': { summary: 'Removes the calling framework and its tasks.', parameters: stream },
  'framework.list': { summary: 'Lists frameworks with their usage.', parameters: {} },
  'framework.inspect': { summary: 'Returns a framework with its usage.', parameters: { ref } },
  'framework.remove': { summary: 'Removes a framework and its tasks.', parameters: { ref, once } },
  'framework.roles': { summary: 'Lists the roles of frameworks with their weights.', parameters: {} },
  'framework.set-weight': {
    summary: 'Sets the weight of a role of frameworks.',
    parameters: {
      role: z.string().describe('The name of the role.'),
      weight: z.number().describe('Its share relative to other roles, which have 1 by default.'),
    },
  },
};
