/** The parameters of the methods behind Kubernetes' API. */
import * as z from 'zod';
import { isObject } from '../../../base/is-object.ts';
import { once } from './parameters.ts';

const labelChanges = z.record(z.string(), z.string().nullable());

export const kubernetesShapes = {
  'kubernetes.write': {
    summary:
      'Creates, replaces or deletes an object of Kubernetes, and changes the services that are derived from it.',
    parameters: {
      verb: z.enum(['create', 'update', 'delete']).describe('What to do.'),
      kind: z.string().describe('Such as `Deployment`.'),
      namespace: z.string().describe('Empty for a kind without namespaces.'),
      name: z.string().describe("The object's name."),
      document: z
        .custom<object>(isObject)
        .meta({ description: 'The whole object; null for a deletion.', type: 'object' })
        .nullable()
        .default(null),
      resourceVersion: z.number().describe('The call fails if the object has changed since.').optional(),
      uid: z.string().describe('The call fails if the object has another.').optional(),
      currentReplicas: z.number().describe('The call fails if the workload has another count.').optional(),
      podMetadata: z
        .strictObject({ labels: labelChanges, annotations: labelChanges })
        .describe("Changes only these keys, of the workload's pod with that uid. Null removes a key.")
        .optional(),
      dependent: z
        .string()
        .max(64)
        .describe("Applies `podMetadata` to the object's ReplicaSet, Job or endpoints with this uid.")
        .optional(),
      goneDependents: z
        .array(z.string())
        .describe('The uids of such objects that are gone. Their metadata may make room.')
        .optional(),
      foreground: z
        .boolean()
        .describe('A deleted workload stays visible until its pods have stopped.')
        .optional(),
      dryRun: z.boolean().default(false).describe('Only checks the change.'),
      once,
    },
  },
  'kubernetes.evict': {
    summary: 'Deletes a pod of Kubernetes, if its disruption budget allows that.',
    parameters: {
      ref: z.string().describe("The pod's task."),
      dryRun: z.boolean().default(false).describe('Only checks the budget.'),
    },
  },
};
