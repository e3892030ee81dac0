/** The parameters of the methods with which a client has nodes build its images. */
import * as z from 'zod';
import { imageReferenceProblem } from '../../image-reference.ts';
import { buildLimits, isArchiveId } from '../../images/builds.ts';
import { PIECE_BYTES } from '../../images/uploads.ts';
import { placement } from '../service-schema.ts';

const text = z.string();
const texts = z.array(text);
const map = z.record(text, text);
const image = text.refine((name) => imageReferenceProblem(name) === null);
const base64 = (bytesMax: number): z.ZodString => text.max(4 * Math.ceil(bytesMax / 3));

const recipe = z.strictObject({
  context: text,
  dockerfile: text,
  dockerfileInline: text.max(buildLimits.fileBytes).exactOptional(),
  args: map,
  labels: map,
  target: text.exactOptional(),
  network: text.exactOptional(),
  platform: text.exactOptional(),
  shmBytes: z.int().nonnegative().exactOptional(),
  noCache: z.boolean(),
  pull: z.boolean(),
  tags: texts,
  cacheFrom: texts,
  cacheTo: texts,
  extraHosts: texts,
  // A secret of a recipe could name a file of the node.
  secrets: z.array(z.never()),
  ssh: texts,
  additionalContexts: map,
});

const build = z.strictObject({
  label: text.max(1_000),
  image,
  recipe,
  secrets: z.record(text, base64(buildLimits.fileBytes)),
  bases: texts,
  from: text.max(64),
  placement: placement.optional(),
});

const session = {
  stack: text.min(1).max(255).describe('Name of the stack.'),
  id: text.min(16).max(64).describe('A random text, which connects the calls of one build.'),
};

export const buildShapes = {
  'image.build': {
    summary: "Builds a stack's images on the nodes. Call `image.feed` until it returns.",
    parameters: {
      ...session,
      builds: z
        .array(build)
        .max(buildLimits.imagesPerCommit)
        .describe('Each context is the SHA-256 of a tar archive.'),
      registryAuths: texts.max(100).describe('`X-Registry-Auth` values for the base images.'),
      isOneOff: z.boolean().optional().describe('The images take no names in the stack.'),
    },
  },
  'image.feed': {
    summary:
      'Sends a piece of a context to a running `image.build`, and waits for output or for its next request.',
    parameters: {
      ...session,
      piece: z
        .strictObject({
          archive: text.refine(isArchiveId),
          offset: z.int().nonnegative(),
          data: base64(PIECE_BYTES),
        })
        .describe('What the last result has `wanted`, in base64; empty at the end of the archive.')
        .optional(),
    },
  },
};
