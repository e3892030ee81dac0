/** The API methods of secrets and configs. */
import * as z from 'zod';
import { anyObject, once, ref, spec, stack, stringOrNull, version } from './parameters.ts';
import type { MethodShapes } from './shape.ts';

const labels = anyObject.meta({ description: 'Replaces all labels.', type: 'object' });

const data = stringOrNull('The current payload in base64; a different payload is rejected.');

export const fileShapes = {
  'secret.create': {
    summary: 'Creates a secret.',
    parameters: { spec: spec('SecretSpec'), once },
    returns: 'SecretSpec',
  },
  'secret.list': {
    summary: 'Lists secrets without payloads.',
    parameters: { stack },
    returns: ['SecretSpec'],
  },
  'secret.inspect': {
    summary: 'Returns a secret without payload.',
    parameters: { ref },
    returns: 'SecretSpec',
  },
  'secret.update': {
    summary: 'Updates the labels of a secret.',
    parameters: { ref, version, labels, data, once },
    returns: 'SecretSpec',
  },
  'secret.remove': { summary: 'Removes an unused secret.', parameters: { ref, once } },
  'config.create': {
    summary: 'Creates a config.',
    parameters: { spec: spec('ConfigSpec'), once },
    returns: 'ConfigSpec',
  },
  'config.list': {
    summary: 'Lists configs.',
    parameters: { stack, data: z.boolean().describe('False omits the payloads.').optional() },
    returns: ['ConfigSpec'],
  },
  'config.inspect': { summary: 'Returns a config.', parameters: { ref }, returns: 'ConfigSpec' },
  'config.update': {
    summary: 'Updates the labels of a config.',
    parameters: { ref, version, labels, data, once },
    returns: 'ConfigSpec',
  },
  'config.remove': { summary: 'Removes an unused config.', parameters: { ref, once } },
} satisfies MethodShapes;
