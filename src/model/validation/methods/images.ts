/** The API methods of cluster images. */
import * as z from 'zod';
import { pushedBuild } from '../images.ts';
import { ref, registryAuth, string } from './parameters.ts';
import type { MethodShapes } from './shape.ts';

export const imageShapes = {
  'image.push': {
    summary: "Makes an image of this manager's engine available to all nodes, without a registry.",
    parameters: {
      image: string('Its name on the engine, which becomes its name in the cluster.'),
      build: pushedBuild.describe("Makes it a stack's latest build of another name instead.").optional(),
    },
  },
  'image.share': {
    summary: "Makes an image of any node's engine available to all nodes, by its exact reference only.",
    parameters: { image: string('Its name on the engine.'), node: string('Host name or id of the node.') },
  },
  'image.list': {
    summary: 'Lists cluster images.',
    parameters: {
      include: z
        .array(z.string())
        .describe('Names that a deployer gets although only other stacks use their images.')
        .optional(),
    },
  },
  'image.inspect': { summary: 'Returns a cluster image.', parameters: { ref } },
  'image.lookup': {
    summary: "Asks an image's registry for its digest and platforms, through a node's engine.",
    parameters: {
      image: string('The reference of the image.'),
      stack: string('Uses the login that this stack keeps for the registry.').optional(),
      registryAuth,
    },
  },
  'image.untag': {
    summary: 'Removes the name of a cluster image, and the image unless it is still named or needed.',
    parameters: { ref },
  },
} satisfies MethodShapes;
