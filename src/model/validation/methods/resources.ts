/** The parameters of the methods that tell what uses a network, secret, config or volume, and of those that change volumes. */
import * as z from 'zod';
import { STACK_NAME } from '../../stack/definition.ts';
import { DOT_ENV_NAMES_MAX } from '../../stack/limits.ts';
import { CHECKOUT_MARKS_MAX, INVENTORY_NAMES_MAX, TREE_NAMES_MAX, TREES_MAX } from '../../stack/project.ts';
import { SAFE_VOLUME_NAME } from '../../workload/volumes.ts';
import { once } from './parameters.ts';
import { at } from './past.ts';
import { directorySchema } from '../workload/directories.ts';

const stack = z.string().regex(STACK_NAME).describe('The name of the stack, which need not be deployed.');
const names = z.array(z.string()).max(INVENTORY_NAMES_MAX).default([]);

const volumeName = z
  .string()
  .max(255)
  .regex(SAFE_VOLUME_NAME, 'must start with a letter or digit, followed by those or by _ . -');
const optional = (text: string) => z.string().min(1).exactOptional().describe(text);
const only = z.string().nullable().default(null).describe('One volume; null for all.');
const until = z
  .number()
  .min(0)
  .max(8.64e15)
  .exactOptional()
  .describe('Takes the newest backup up to this time, in milliseconds since the epoch.');

function operationShapes(once: z.ZodType<string | null>) {
  const choice = {
    name: volumeName.describe('The name of the volume.'),
    node: optional('Host name or id of the node, if several have the volume.'),
    dryRun: z.boolean().exactOptional().describe('Returns the operation, and changes nothing.'),
    once,
  };
  return {
    'volume.backup': {
      summary: 'Starts a backup of a volume.',
      parameters: { ...choice, target: optional('The backup target, if not that of its policy.') },
    },
    'volume.accept': {
      summary:
        'Resumes the backups and copies of a volume that was emptied or created again, and starts one.',
      parameters: choice,
    },
    'volume.verify': { summary: "Starts reading all data of a volume's backups.", parameters: choice },
    'volume.restore': {
      summary: 'Starts restoring a backup. The data that it replaces is kept under another name.',
      parameters: {
        ...choice,
        until,
        backup: optional('The id of the backup, or its prefix.'),
        as: volumeName.exactOptional().describe('The name of a new volume to restore into.'),
        target: optional('Takes a backup of this target.'),
        to: optional('Host name or id of the node to restore on.'),
      },
    },
    'stack.backup': {
      summary: "Starts a backup of all of a stack's data at one moment, with its revision.",
      parameters: {
        stack,
        target: optional('The backup target, if not those of the policies.'),
        upcoming: z
          .array(
            z.strictObject({
              name: volumeName,
              nodeId: optional('The id of its node.'),
              directory: directorySchema.exactOptional(),
              target: optional('The backup target that its policy will have.'),
              exclude: z
                .array(z.string())
                .readonly()
                .exactOptional()
                .describe('The paths that its policy will exclude.'),
            }),
          )
          .max(INVENTORY_NAMES_MAX)
          .exactOptional()
          .describe('Further data, which the next deployment will mount.'),
        optedOut: z
          .array(
            z.strictObject({
              source: z.string().describe("A volume's name, or the source of its policy."),
              nodeId: optional("The id of a directory's node."),
              path: optional("A directory's path."),
            }),
          )
          .max(INVENTORY_NAMES_MAX)
          .exactOptional()
          .describe('Data to omit, because the next deployment opts it out of backups.'),
        dryRun: choice.dryRun,
        once,
      },
    },
    'stack.backups': { summary: 'Lists the backups of a stack, newest first.', parameters: { stack } },
    'stack.restore': {
      summary: "Starts restoring a stack's data and revision. The data that it replaces is kept.",
      parameters: {
        stack,
        until,
        backup: optional('The id of the backup, or its prefix.'),
        into: stack.exactOptional().describe('The stack that gets the data, without the revision.'),
        dryRun: choice.dryRun,
        once,
      },
    },
    'stack.cancel': {
      summary: "Ends a stack's backup or restore, or lets a partly restored stack start.",
      parameters: { stack, once },
    },
    'volume.move': {
      summary: 'Starts moving a volume, those used with it and their tasks to another node.',
      parameters: { ...choice, to: z.string().min(1).describe('Host name or id of the destination.') },
    },
    'volume.failover': {
      summary: 'Starts replacing a volume by a standby copy, which lacks the writes since it was made.',
      parameters: { ...choice, to: optional('Host name or id of the node that has the copy.') },
    },
    'volume.cancel': { summary: 'Ends the operation of a volume as failed.', parameters: choice },
    'volume.operation': {
      summary: 'Returns an operation on volumes, with its progress.',
      parameters: { ref: z.string().describe('The id of the operation.') },
    },
  };
}

const path = z.string().max(4096);
const paths = z.array(path).max(100).exactOptional();

export const deployedFrom = z
  .object({
    repository: path.exactOptional(),
    ref: z.object({ branch: path, tag: path }).exactOptional(),
    composeFiles: paths,
    envFiles: paths,
    dotEnv: z.array(path).max(DOT_ENV_NAMES_MAX).exactOptional(),
    shell: z.array(path).max(DOT_ENV_NAMES_MAX).exactOptional(),
    directory: z.string().max(64).exactOptional(),
  })
  .describe('Where the files come from, by which `up` notices another environment or application.')
  .exactOptional();

export const checkout = z
  .array(z.string().max(64))
  .max(CHECKOUT_MARKS_MAX)
  .describe('Opaque marks of the checkout that has the files, by which `up` notices a renamed project.')
  .exactOptional();

export const resourceShapes = {
  'reference.list': {
    summary: 'Lists the services that use each network, secret or config.',
    parameters: {
      kind: z.enum(['network', 'secret', 'config']).describe('The kind of the objects.'),
      withRollbacks: z
        .boolean()
        .describe('Also set `hasOthers` for the networks that a stack or a rollback needs.')
        .optional(),
      at,
    },
  },
  'volume.list': {
    summary: 'Lists named volumes, with the services that mount them and the nodes that have them.',
    parameters: {
      name: only,
      allNodes: z.boolean().exactOptional().describe('Lists every node of each volume.'),
    },
  },
  'volume.measure': { summary: 'Asks the nodes for the sizes of local volumes.', parameters: { name: only } },
  ...operationShapes(once),
  'volume.inventory': {
    summary: "Asks every node for a stack's volumes, their other writers, and images.",
    parameters: {
      stack,
      volumes: names.describe('Volumes to look for, besides those that were created for the stack.'),
      images: names.describe('Images to look for. A non-admin learns only of digests of the deployed tags.'),
      checkout,
      hostPaths: z
        .array(z.string().max(4_096))
        .max(INVENTORY_NAMES_MAX)
        .exactOptional()
        .describe('Paths on the nodes, to learn which are missing or empty. For admins.'),
      trees: z
        .array(
          z.object({
            path: z.string().max(4_096),
            skipped: z.array(z.string().max(4_096)).max(TREES_MAX),
            digest: z.string().max(64),
            names: z.array(z.string().max(4_096)).max(TREE_NAMES_MAX).exactOptional(),
          }),
        )
        .max(TREES_MAX)
        .exactOptional()
        .describe('Paths that the project has bound, to compare with digests of their files. For admins.'),
    },
  },
  'volume.remove': {
    summary: "Deletes one node's volume with its data and standby copies, unless it is in use. Backups stay.",
    parameters: {
      stack: stack.exactOptional().describe("Deletes only an engine's volume that belongs to this stack."),
      leftovers: z
        .enum(['copies', 'backups'])
        .exactOptional()
        .describe(
          'Leaves the volume. Of its removed or abandoned data, it deletes the standby copies, or forgets the backups.',
        ),
      name: volumeName.describe('The name of the volume.'),
      node: z.string().describe('Host name or id of the node.'),
    },
  },
  'volume.create-directory': {
    summary: 'Creates the missing source of a new bind mount on a node.',
    parameters: {
      stack,
      node: z.string().describe('Host name or id of the node.'),
      path: z
        .string()
        .max(4_096)
        .regex(/^\/[^\0]*$/)
        .describe('The absolute path of the directory.'),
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
};
