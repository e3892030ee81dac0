/** The parameters of the methods that tell what uses a network, secret, config or volume, and of those that change volumes. */
import * as z from 'zod';
import { STACK_NAME } from '../../stack/definition.ts';
import { INVENTORY_NAMES_MAX } from '../../stack/project.ts';
import { at } from './past.ts';

const stack = z.string().regex(STACK_NAME).describe('The name of the stack, which need not be deployed.');
const names = z.array(z.string()).max(INVENTORY_NAMES_MAX).default([]);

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
  'volume.inventory': {
    summary: "Asks every node for a stack's volumes, their other writers, and images.",
    parameters: {
      stack,
      volumes: names.describe('Volumes to look for, besides those that were created for the stack.'),
      images: names.describe('Images to look for. A non-admin learns only of digests of the deployed tags.'),
    },
  },
  'volume.remove': {
    summary:
      'Deletes a volume and its data from one node, unless it is in use or does not belong to the stack.',
    parameters: {
      stack,
      name: z
        .string()
        .regex(/^[a-zA-Z0-9][\w.-]*$/)
        .describe('The name of the volume.'),
      node: z.string().describe('Host name or id of the node.'),
    },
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
