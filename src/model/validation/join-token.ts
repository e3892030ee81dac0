/** The API methods of join tokens, and the rules of a new token. */
import { Buffer } from 'node:buffer';
import * as z from 'zod';
import { isObject } from '../../base/is-object.ts';
import { JOIN_TOKEN_LABELS_BYTES_MAX, type JoinTokenSpec } from '../access/join-token.ts';
import { checkFileObjectName, checkLabels } from './names.ts';
import { integer, object, parse, type Parsed, type Problems, record, resultOf, text } from './schema.ts';

const LIFETIME_MS_MAX = 100 * 365 * 24 * 3_600_000;

export const joinTokenShapes = {
  'join-token.issue': {
    summary: 'Creates a join token that can expire, count its uses and label its nodes. Returns it once.',
    parameters: {
      role: z.string().describe('`worker` or `manager`.'),
      name: z.string().describe('A unique name; generated if absent.').optional(),
      lifetimeMs: z.number().describe('Time until it expires; never if absent.').optional(),
      usesMax: z.number().describe('The number of nodes that may join with it; any if absent.').optional(),
      labels: z
        .custom<object>(isObject)
        .meta({ description: 'The labels of those nodes.', type: 'object' })
        .optional(),
    },
  },
  'join-token.list': { summary: 'Lists the created join tokens, without their secrets.', parameters: {} },
  'join-token.revoke': {
    summary: 'Removes a created join token. Nodes that joined with it stay.',
    parameters: { name: z.string().describe('Its name.') },
  },
};

const specSchema = object<JoinTokenSpec>({
  role: z.enum(['worker', 'manager']),
  name: text.nullable().default(null),
  lifetimeMs: integer(1, LIFETIME_MS_MAX).nullable().default(null),
  usesMax: integer(1).nullable().default(null),
  labels: record(text).default({}),
});

export function parseJoinTokenSpec(value: unknown): Parsed<JoinTokenSpec> {
  const spec = parse(specSchema, value);
  if (!spec.ok) return spec;
  const { name, labels } = spec.value;
  const problems: Problems = [];
  if (name !== null) checkFileObjectName(name, 'name', problems);
  checkLabels(labels, 'labels', problems);
  if (Buffer.byteLength(JSON.stringify(labels)) > JOIN_TOKEN_LABELS_BYTES_MAX)
    problems.push(`labels: must take at most ${JOIN_TOKEN_LABELS_BYTES_MAX} bytes`);
  return resultOf(spec.value, problems);
}
