/** Checks the parameters of a call against the table of methods, and words the errors. */
import * as z from 'zod';
import { SwarmdError } from '../../base/errors.ts';
import { isObject } from '../../base/is-object.ts';
import type { ApiMethod, ApiParams } from '../api.ts';
import { SUBSCRIBE_METHOD, type SubscribeParams } from '../frameworks/api.ts';
import type { SummarySelection } from '../summary/api.ts';
import { methodShapes } from './api-schema.ts';
import { subscribeParamsSchema } from './methods/frameworks.ts';
import { watchParamsSchema } from './methods/summary.ts';

const paramsSchemas = new Map<ApiMethod, z.ZodObject>();

/** The schema of a method's parameters, built on first use. */
export function paramsSchema(name: ApiMethod): z.ZodObject {
  const schema = paramsSchemas.get(name) ?? z.strictObject(methodShapes[name].parameters as z.ZodRawShape);
  paramsSchemas.set(name, schema);
  return schema;
}

/**
 * Validates the parameters of a call; `null` counts as absent. Throws INVALID_ARGUMENT. Version 0.1.0 recognizes an
 * unknown parameter by the words "has no parameter".
 */
export function parseParams<M extends ApiMethod>(name: M, params: unknown): ApiParams<M> {
  return parseWith(paramsSchema(name), name, params) as ApiParams<M>;
}

export function parseWatchParams(params: unknown): SummarySelection {
  return parseWith(watchParamsSchema, 'cluster.watch', params) as SummarySelection;
}

export function parseSubscribeParams(params: unknown): SubscribeParams {
  return parseWith(subscribeParamsSchema, SUBSCRIBE_METHOD, params) as SubscribeParams;
}

function parseWith(schema: z.ZodObject, name: string, params: unknown): unknown {
  const invalid = (message: string): SwarmdError => new SwarmdError('INVALID_ARGUMENT', message);
  if (!isObject(params)) throw invalid(`the parameters of ${name} are not an object`);
  const unknown = Object.keys(params).find((key) => !Object.hasOwn(schema.shape, key));
  if (unknown !== undefined)
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      `${name} has no parameter ${unknown}; it takes ${Object.keys(schema.shape).join(', ') || 'none'}`,
      { details: { unsupported: 'parameter' } },
    );
  const given = Object.fromEntries(Object.entries(params).filter(([, value]) => (value ?? null) !== null));
  const result = schema.safeParse(given);
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  const parameter = String(issue?.path[0]);
  const value = given[parameter];
  if (value === undefined) throw invalid(`${name} needs the parameter ${parameter}`);
  if (isObject(value) && issue !== undefined && (issue.path.length > 1 || issue.code === 'unrecognized_keys'))
    throw invalid(`parameter ${issue.path.join('.')} of ${name}: ${issue.message}`);
  if (issue?.code === 'invalid_format' || issue?.code === 'too_big' || issue?.code === 'too_small')
    throw invalid(`parameter ${parameter} of ${name}: ${issue.message}`);
  const type = Array.isArray(value) ? 'array' : typeof value;
  const expected = issue?.code === 'invalid_type' ? issue.expected : 'object';
  const orNull = z.safeParse(schema.shape[parameter], null).success ? ' or null' : '';
  throw invalid(`parameter ${parameter} of ${name} is of type ${type}; give ${expected}${orNull}`);
}
