/** The API methods of networks. */
import * as z from 'zod';
import { array, once, ref, spec, stack, string, stringOrNull } from './parameters.ts';
import type { MethodShapes } from './shape.ts';
import { at } from './past.ts';

const node = string('A node.');

const container = string("Container name or ID on the node's engine.");

export const networkShapes = {
  'network.create': {
    summary: 'Creates a network.',
    parameters: { spec: spec('NetworkSpec'), once },
    returns: 'NetworkSpec',
  },
  'network.list': { summary: 'Lists networks.', parameters: { stack, at }, returns: ['NetworkSpec'] },
  'network.inspect': { summary: 'Returns a network.', parameters: { ref, at }, returns: 'NetworkSpec' },
  'network.remove': { summary: 'Removes an unused network.', parameters: { ref, once } },
  'network.connect': {
    summary: 'Connects a standalone container to an attachable network.',
    parameters: {
      ref,
      node,
      container,
      address: stringOrNull('IPv4 address; null for any.'),
      names: array('DNS names on the network, starting with the container name.').optional(),
      nameservers: array("The container's configured name servers.").optional(),
      options: z
        .strictObject({
          links: z.array(z.string()).exactOptional(),
          driverOptions: z.record(z.string(), z.string()).exactOptional(),
          gatewayPriority: z.int().exactOptional(),
        })
        .describe('Settings of the connection, as in Docker. Ignored until all managers run 0.4.0.')
        .optional(),
    },
  },
  'network.disconnect': {
    summary: 'Disconnects a standalone container from a network.',
    parameters: { ref, node, container },
  },
} satisfies MethodShapes;
