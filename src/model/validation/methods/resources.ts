/** The parameters of the methods that tell what uses a network, secret, config or volume. */
import * as z from 'zod';
import { at } from './past.ts';

export const resourceShapes = {
  'reference.list': {
    summary: 'Lists the services that use each network, secret or config.',
    parameters: { kind: z.enum(['network', 'secret', 'config']).describe('The kind of the objects.'), at },
  },
  'volume.list': {
    summary: 'Lists named volumes, with the services that mount them and the nodes that have them.',
    parameters: { name: z.string().nullable().default(null).describe('One volume; null for all.') },
  },
};
