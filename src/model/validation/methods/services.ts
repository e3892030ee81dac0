/** The API methods of services, their tasks and their routes. */
import * as z from 'zod';
import {
  anyObject,
  array,
  flag,
  once,
  ref,
  registryAuth,
  service,
  skipDependants,
  skipDependencies,
  spec,
  stack,
  stringOrNull,
  version,
} from './parameters.ts';
import type { MethodShapes } from './shape.ts';
import { at } from './past.ts';

const deployedWith = z
  .array(z.string().max(256))
  .describe(
    'For a client that deploys a stack service by service: the ids of the services with data so far. A new service waits for any other that runs the same program on its data.',
  )
  .optional();

export const serviceShapes = {
  'service.create': {
    summary: 'Creates a service.',
    parameters: { spec: spec('ServiceSpec'), registryAuth, once, deployedWith },
    returns: 'ServiceSpec',
  },
  'service.list': { summary: 'Lists services.', parameters: { stack, at }, returns: ['ServiceSpec'] },
  'service.inspect': { summary: 'Returns a service.', parameters: { ref, at }, returns: 'ServiceSpec' },
  'service.update': {
    summary: 'Updates a service and replaces its tasks according to its update settings.',
    parameters: {
      ref,
      version,
      spec: spec('ServiceSpec'),
      registryAuth,
      skipDependencies,
      skipDependants,
      once,
      deployedWith,
      recordUnchanged: z
        .boolean()
        .describe("If nothing changes, still emit an event and show an update in Docker's API.")
        .optional(),
      start: z
        .boolean()
        .describe('Also start the replicas that have ended and are not restarted.')
        .optional(),
    },
    returns: 'ServiceSpec',
  },
  'service.rollback': {
    summary: "Restores a service's previous spec.",
    parameters: { ref, version, once },
    returns: 'ServiceSpec',
  },
  'service.promote': {
    summary: "Promotes a service's canaries, and continues its update.",
    parameters: { ref, version, once },
    returns: 'ServiceSpec',
  },
  'service.run': {
    summary: 'Starts a run of a job now, regardless of its schedule.',
    parameters: { ref, replace: flag('Stop a run that is still in progress.'), once },
    returns: 'ServiceSpec',
  },
  'service.remove': { summary: 'Removes a service and its tasks.', parameters: { ref, once } },
  'service.deploy': {
    summary:
      'Removes, creates and updates services atomically. Routes, canary settings and targets for traffic that a spec omits are kept.',
    parameters: {
      services: array(
        'Objects with a `spec`, the expected `specVersion` of the service of that name (null to create it) and an optional `registryAuth`.',
      ),
      remove: array('Services to remove.'),
      once,
    },
  },
  'service.autoscaling': {
    summary: "Returns the autoscaler's latest results by service ID.",
    parameters: {},
  },
  'service.explain': {
    summary: "Explains the placement of a service's tasks, and whether each node could take another.",
    parameters: { ref },
  },
  'service.forecast': {
    summary: 'Predicts the effect of creating or updating a service, without changing anything.',
    parameters: { service, spec: spec('ServiceSpec') },
  },
  'route.list': { summary: 'Lists the HTTP routes of services.', parameters: { stack, service, at } },
  'route.errors': {
    summary: 'Returns the recent errors of HTTP routes, by cause.',
    parameters: { stack, service },
  },
  'task.list': {
    summary: 'Lists tasks.',
    parameters: { service, node: stringOrNull('A node; null for all.'), stack, at },
  },
  'task.inspect': { summary: 'Returns a task.', parameters: { ref, at } },
  'task.explain': { summary: 'Explains why a task is on its node, or on none.', parameters: { ref } },
  'task.remove': { summary: 'Stops a task, which its service replaces.', parameters: { ref, once } },
  'task.control': {
    summary: "Acts on a task's running container, and returns which task that was.",
    parameters: {
      ref,
      action: anyObject.meta({
        description:
          'Its `kind` is `pause`, `unpause`, `signal` with a `signal` such as `SIGHUP`, or for a project `restart` with an optional `graceMs`.',
        type: 'object',
      }),
      once,
    },
  },
  'task.processes': { summary: "Lists the processes of a task's container.", parameters: { ref } },
  'task.image': { summary: "Describes the image of a task's container.", parameters: { ref } },
  'task.stats': { summary: 'Returns the resource usage of running tasks.', parameters: { service } },
} satisfies MethodShapes;
