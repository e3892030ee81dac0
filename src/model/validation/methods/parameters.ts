/** The parameters that the methods of several areas have. */
import * as z from 'zod';
import { isObject } from '../../../base/is-object.ts';
import { DEPENDENCIES_MAX } from '../../stack/dependencies.ts';
import type { SpecName } from './shape.ts';

export const string = (about: string): z.ZodString => z.string().describe(about);
export const array = (about: string): z.ZodType<unknown[]> => z.array(z.unknown()).describe(about);
export const flag = (about: string): z.ZodType<boolean> => z.boolean().default(false).describe(about);
export const stringOrNull = (about: string): z.ZodType<string | null> =>
  z.string().nullable().default(null).describe(about);
export const anyObject = z.custom<object>(isObject);
export const spec = (name: SpecName): z.ZodType<object> =>
  anyObject.meta({ description: 'The desired state.', $ref: `#/components/schemas/${name}` });

export const ref = string('ID, ID prefix or name.');
export const version = z
  .number()
  .describe('The `meta.version` that the change is based on; it fails if the object has changed since.');
export const once = stringOrNull(
  'Idempotency key, unique to this change: 16 to 64 characters of 0-9, A-Z, a-z, _ and -. Retries with the same key within an hour apply at most once.',
);
export const registryAuth = string(
  'Credentials for pulling the image, in the format of X-Registry-Auth.',
).optional();
export const force = flag('Proceed even if it is unsafe.');
export const stack = stringOrNull('Only objects of this stack.');
export const service = stringOrNull('A service; null for none, or for all.');

export const stackName = string('The name of the stack.');
export const skipDependants = z
  .array(z.string().max(256))
  .max(DEPENDENCIES_MAX)
  .describe('The services that do not restart after this change, although they depend on it with `restart`.')
  .optional();
export const skipDependencies = z
  .array(z.string().max(256))
  .max(DEPENDENCIES_MAX)
  .describe('The services that this change does not wait for. A deployment also needs `retry`.')
  .optional();
