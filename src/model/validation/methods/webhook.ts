/** The parameters of the methods that manage webhooks. The methods validate the values. */
import * as z from 'zod';
import { alertKinds, webhookFormats } from '../../history/webhook.ts';
import { once } from './parameters.ts';

const name = z.string().describe('The name of the webhook.');
const optionalList = (about: string): z.ZodType<unknown[] | undefined> =>
  z.array(z.unknown()).describe(about).optional();

export const webhookShapes = {
  'webhook.create': {
    summary: 'Creates a webhook, and returns its signing secret this one time.',
    parameters: {
      name,
      url: z.string().describe('The http or https URL to post to.'),
      format: z.enum(webhookFormats).describe("The receiver's format; absent for swarmd's own.").optional(),
      alerts: optionalList(`Of ${alertKinds.map((kind) => `\`${kind}\``).join(', ')}; absent for all.`),
      stacks: optionalList('Patterns of the stacks whose alerts it gets; absent for all services.'),
      once,
    },
  },
  'webhook.list': {
    summary: 'Lists webhooks with their last attempt, without URLs and secrets.',
    parameters: {},
  },
  'webhook.remove': {
    summary: 'Removes a webhook and its undelivered messages.',
    parameters: { name, once },
  },
  'webhook.test': { summary: 'Sends a test message once, and returns the outcome.', parameters: { name } },
};
