/** The API methods of followed git repositories. */
import * as z from 'zod';
import { anyObject, flag, once, spec, stackName } from './parameters.ts';
import type { MethodShapes } from './shape.ts';

const sourceValues = anyObject.meta({
  description:
    "Changes a project's `variables` and `files`; null removes one. Builds get the files with `isNamed: true`. `previous: true` first brings back the values that were replaced last.",
  type: 'object',
});

export const sourceShapes = {
  'source.follow': {
    summary: 'Deploys the latest commit of a git repository as a stack, and from then on each new one.',
    parameters: {
      stack: stackName,
      spec: spec('SourceSpec'),
      registryAuth: anyObject
        .meta({ description: 'X-Registry-Auth values by registry.', type: 'object' })
        .optional(),
      values: sourceValues.optional(),
      dryRun: flag('Only plan the deployment.'),
    },
  },
  'source.sync': {
    summary: "Polls a stack's repository now, and fails if its latest commit cannot be deployed.",
    parameters: {
      stack: stackName,
      force: flag('Deploy it even if it was applied before, or history was rewritten.'),
      detach: z
        .boolean()
        .describe("Do not wait for a project's build: return the number of its attempt.")
        .optional(),
    },
  },
  'source.attempts': {
    summary: "Lists the last attempts to deploy the commits of a stack's repository, oldest first.",
    parameters: { stack: stackName },
  },
  'source.attempt': {
    summary: 'Returns an attempt to deploy a commit, with its build log.',
    parameters: {
      stack: stackName,
      number: z.number().describe('The number of the attempt.'),
      offset: z
        .number()
        .min(0)
        .describe('The offset of the previous result, to get only newer output.')
        .default(0),
    },
  },
  'source.hook': {
    summary: "Returns the URL and the secret of the webhook that makes swarmd poll a stack's repository.",
    parameters: { stack: stackName, rotate: flag('Replace the secret.') },
  },
  'source.job': {
    summary:
      'Builds a service that a followed stack does not deploy, from the commit that runs, and returns its spec.',
    parameters: {
      stack: stackName,
      service: z.string().min(1).max(255).describe('Its name in the compose file.'),
    },
  },
  'source.name': {
    summary: "Reads the name of the project in a git repository's latest commit.",
    parameters: { spec: spec('SourceSpec'), values: sourceValues.optional() },
  },
  'source.values': {
    summary:
      'Lists the names of the variables and files that a followed project keeps, and those that `values` would replace.',
    parameters: { stack: stackName, values: sourceValues.optional() },
  },
  'source.setValues': {
    summary: 'Sets and removes variables and files of a followed project. Its next poll deploys them.',
    parameters: {
      stack: stackName,
      values: sourceValues,
      redeploy: z
        .boolean()
        .describe(
          'Deploy the latest commit even if it was undone by hand. Otherwise the commit that runs gets the values.',
        )
        .optional(),
    },
  },
  'source.remove': {
    summary: "Stops following a stack's repository.",
    parameters: { stack: stackName, once },
  },
} satisfies MethodShapes;
