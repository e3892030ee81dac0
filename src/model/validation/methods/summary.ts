/** The parameters of `cluster.summary`, `cluster.watch` and `problem.list`. */
import * as z from 'zod';
import { at } from './past.ts';

const filter = z.strictObject({
  service: z.string().optional().describe('The ID of their service.'),
  node: z.string().optional().describe('The ID of their node.'),
  stack: z.string().optional().describe('The name of their stack.'),
  ended: z.boolean().optional().describe('Include tasks that have ended.'),
});

const summarySelection = {
  nodes: z.boolean().default(false).describe('Include the nodes.'),
  services: z.boolean().default(false).describe('Include the services.'),
  tasks: filter.nullable().default(null).describe('The tasks to include; null for none.'),
};

export const watchParamsSchema = z.strictObject(summarySelection);

export const summaryShapes = {
  'problem.list': {
    summary: 'Lists what is wrong, in progress or unprotected, worst first.',
    parameters: {},
  },
  'cluster.summary': {
    summary: 'Returns one small row for each selected node, service and task.',
    parameters: { ...summarySelection, at },
  },
};
