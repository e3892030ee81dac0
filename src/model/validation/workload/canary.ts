/** The schema and the validation rules of canaries. */
import * as z from 'zod';
import type { CanaryConfig } from '../../canary/config.ts';
import type { ServiceSpec } from '../../spec.ts';
import { integer, object, type Problems } from '../schema.ts';
import { valueSchema } from '../settings-schema.ts';
import { canaryAnalysis } from '../../settings/update.ts';

export const canarySchema = object<CanaryConfig>({
  replicas: z.union([integer(1), z.literal('all')], 'must be all, or a whole number of 1 or more'),
  weight: integer(0, 100).optional(),
  analysis: valueSchema(canaryAnalysis).optional(),
});

export function checkCanary({ canary, mode, task, routes = [] }: ServiceSpec, problems: Problems): void {
  if (canary === undefined) return;
  if (mode.kind !== 'replicated')
    problems.push(`canary: only a replicated service can have canaries, and this one has mode ${mode.kind}`);
  if (task.shares !== undefined)
    problems.push("canary: a service that shares another one's namespaces or volumes cannot have canaries");
  const { weight } = canary;
  if (routes.length === 0 && (weight ?? 0) > 0)
    problems.push('canary.weight: only routed requests can be split; add a route, or use weight 0 or none');
  if (canary.analysis === undefined) return;
  if (routes.length === 0)
    problems.push('canary.analysis: it compares routed requests, and the service has no route; add one');
  else if (weight === 0 || weight === 100)
    problems.push('canary.analysis: both canaries and old tasks need requests; use a weight from 1 to 99');
}
