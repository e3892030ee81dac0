/** The parameters of the methods that manage identities. The methods validate the values. */
import * as z from 'zod';
import { once } from './methods/parameters.ts';

const role = z.string().describe('`viewer`, `deployer`, `operator` or `admin`.');
const stacks = z
  .array(z.unknown())
  .describe('Patterns of the stacks that a viewer or deployer reaches; `*` matches any text.')
  .optional();
const ttlMs = z.number().describe('The lifetime in milliseconds.').optional();
const force = z.boolean().describe('Proceed even if no admin identity remains.').optional();

/** The optional parameters of a client's certificate. */
export const certificateTerms = { role: role.optional(), stacks, ttlMs };

export const identityShapes = {
  whoami: { summary: "Returns the caller's name, role and scope.", parameters: {} },
  'identity.create': {
    summary: 'Creates an API token, and returns it this one time.',
    parameters: { name: z.string().describe('A name that no other token has.'), role, stacks, ttlMs, once },
  },
  'identity.list': { summary: 'Lists tokens, client certificates and sign-ins.', parameters: {} },
  'identity.remove': {
    summary: 'Revokes tokens, client certificates and sign-ins.',
    parameters: {
      ref: z.string().describe('An ID, or a name, which selects all that have it.'),
      force,
      once,
    },
  },
  'identity.revoke-legacy': {
    summary: 'Revokes client certificates that were issued before the cluster recorded them.',
    parameters: { serial: z.string().describe('A serial number in hex, or `all`.'), force },
  },
};
