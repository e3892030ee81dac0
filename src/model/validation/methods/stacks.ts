/** The API methods of stacks. */
import * as z from 'zod';
import { LOG_DELETIONS_MAX } from '../../logs/retention.ts';
import { NAME_LENGTH_MAX } from '../names.ts';
import {
  anyObject,
  flag,
  once,
  skipDependants,
  skipDependencies,
  spec,
  stackName,
  string,
  stringOrNull,
} from './parameters.ts';
import { checkout, deployedFrom } from './resources.ts';
import type { MethodShapes } from './shape.ts';
import { at } from './past.ts';

const serviceAuths = anyObject
  .meta({ description: 'X-Registry-Auth values by service name.', type: 'object' })
  .optional();

const stackTarget = {
  stack: stackName,
  definition: spec('StackDefinition').nullable().default(null),
  revision: z.number().nullable().default(null).describe('A revision to return to, instead of a definition.'),
  manifests: anyObject
    .meta({
      description:
        'Kubernetes objects to store, instead of a definition: `documents`, each with `document`, `file` and `lines`.',
      type: 'object',
    })
    .optional(),
  prune: flag(
    'Remove the services that the definition does not have, and unused versions of secrets and configs.',
  ),
  retry: z
    .boolean()
    .describe('Also run again the services whose tasks have ended for good, and resume paused updates.')
    .optional(),
  skipDependencies,
  skipDependants,
  checkout,
  deployedFrom,
  isForRun: z
    .boolean()
    .describe('It deploys only what a `compose run` needs, so no rollback returns to its revision.')
    .optional(),
};

export const stackShapes = {
  'stack.plan': {
    summary:
      'Returns what applying a stack would change and the digest of that plan, without changing anything.',
    parameters: stackTarget,
  },
  'stack.forecast': {
    summary: 'Predicts where tasks would run after applying a stack, without changing anything.',
    parameters: stackTarget,
  },
  'stack.pull': {
    summary:
      'Has the nodes pull the new images that applying a stack would need, and returns why a node could not.',
    parameters: { ...stackTarget, registryAuth: serviceAuths },
  },
  'stack.apply': {
    summary: 'Changes all objects of a stack or none, and records a revision.',
    parameters: {
      ...stackTarget,
      digest: stringOrNull(
        'The digest of a plan; the call fails with CONFLICT if the plan is no longer the same.',
      ),
      baseRevision: z
        .number()
        .describe('The revision that the change is based on, or 0; it fails if the stack is at another.')
        .optional(),
      atomicTimeoutMs: z
        .number()
        .describe('Roll the stack back if a service fails, or is not up after this time.')
        .optional(),
      note: string('One line for the history.').optional(),
      registryAuth: serviceAuths,
      once,
    },
  },
  'stack.list': { summary: 'Lists stacks.', parameters: { at } },
  'stack.inspect': {
    summary: 'Returns a stack with its objects, and the services that differ from its revision.',
    parameters: { stack: stackName, at },
  },
  'stack.history': {
    summary: 'Lists the revisions of a stack, oldest first.',
    parameters: { stack: stackName },
  },
  'stack.revision': {
    summary: 'Returns a revision with its definition, without the payloads of secrets.',
    parameters: { stack: stackName, revision: z.number().describe('The number of the revision.') },
  },
  'stack.formerOrigin': {
    summary: "Returns where the data in a stack's volumes came from, also after its removal.",
    parameters: { stack: stackName },
  },
  'stack.deleteLogs': {
    summary: 'Deletes the logs that nodes have kept of the removed tasks of a stack.',
    parameters: {
      stack: stackName,
      services: z
        .array(z.string().max(NAME_LENGTH_MAX))
        .max(LOG_DELETIONS_MAX)
        .meta({ description: 'Only those of the services with these full names.' })
        .optional(),
    },
  },
  'stack.remove': {
    summary: 'Removes the objects and revisions of a stack, except for objects that others use.',
    parameters: { stack: stackName, checkout, once },
  },
} satisfies MethodShapes;
