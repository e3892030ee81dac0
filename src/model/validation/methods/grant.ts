/** The parameters of the methods that manage grants. The methods validate the values. */
import * as z from 'zod';
import { once } from './parameters.ts';

const stack = z.string().describe('A pattern of stack names; `*` matches any text.');
const allows = z.array(z.unknown()).describe('Grants, each as `KIND` or `KIND=VALUE`.');

export const grantShapes = {
  'grant.add': {
    summary: 'Lets non-admins use settings in the matching stacks that reach a node or another stack.',
    parameters: { stack, allows },
  },
  'grant.list': { summary: "Lists the grants that can apply to the caller's stacks.", parameters: {} },
  'grant.remove': {
    summary: 'Removes grants of a pattern; all of them if the list is empty. Running tasks stay.',
    parameters: { stack, allows, once },
  },
};
