/** The parameters of the methods that tell what uses a network, secret, config or volume, and of `volume.abandon`. */
import * as z from 'zod';
import { at } from './past.ts';

/** @param once the schema of an idempotency key. */
export const resourceShapes = (once: z.ZodType<string | null>) => ({
  'reference.list': {
    summary: 'Lists the services that use each network, secret or config.',
    parameters: { kind: z.enum(['network', 'secret', 'config']).describe('The kind of the objects.'), at },
  },
  'volume.list': {
    summary: 'Lists named volumes, with the services that mount them and the nodes that have them.',
    parameters: { name: z.string().nullable().default(null).describe('One volume; null for all.') },
  },
  'volume.abandon': {
    summary: 'Stops waiting for the data of a volume, so that its tasks may start on an empty one.',
    parameters: {
      name: z.string().describe('The name of the volume.'),
      node: z
        .string()
        .nullable()
        .default(null)
        .describe('Host name or id of the node, if several have the volume.'),
      once,
    },
  },
});
