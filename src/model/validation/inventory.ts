/** The schema of a node's answer to an inventory query. */
import * as z from 'zod';
import type { EngineInventory } from '../stack/project.ts';
import { LOSSES } from '../volumes/whereabouts.ts';

const name = z.string().max(1_024);
const path = z.string().max(4_096);
const use = z.object({ targets: z.array(path), image: name, command: name, paths: name });

export const engineInventorySchema: z.ZodType<EngineInventory> = z.object({
  volumes: z.array(
    z.object({
      name,
      isLocal: z.boolean(),
      owner: name,
      isOfCompose: z.boolean(),
      anonymousOf: name,
      writers: z.array(z.object({ name, isTask: z.boolean() })),
    }),
  ),
  images: z.array(
    z.object({
      name,
      isLocal: z.boolean(),
      isOriginUnknown: z.boolean().exactOptional(),
      hasVolumes: z.boolean().exactOptional(),
      architecture: name,
      content: name,
      changedAt: z.number(),
      clusterTags: z.array(name),
      digests: z.array(name).exactOptional(),
    }),
  ),
  usedImages: z.array(z.object({ image: name, usedAt: z.number(), isHeld: z.boolean() })).exactOptional(),
  outdatedContainers: z.array(name).exactOptional(),
  addresses: z.array(name),
  runsCompose: z.boolean(),
  misplaced: z
    .array(z.union([z.object({ name, path, loss: z.enum(LOSSES) }), z.object({ name, path, found: path })]))
    .exactOptional(),
  hostUses: z
    .array(
      z.object({
        service: name,
        createdAt: z.number(),
        paths: z.array(z.object({ name: path, use })),
      }),
    )
    .exactOptional(),
  vacantPaths: z.array(path).exactOptional(),
  databases: z.array(path).exactOptional(),
  lateWrites: z.array(z.string().max(4_096)).exactOptional(),
  sameTrees: z
    .array(z.object({ path: z.string().max(4_096), uid: z.uint32(), gid: z.uint32() }))
    .exactOptional(),
  boundPaths: z.array(z.string().max(4_096)).exactOptional(),
});
