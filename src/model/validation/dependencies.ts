/** The schema and the rules of a service's dependencies. Cycles span services, so the managers check them. */
import * as z from 'zod';
import type { ServiceSpec } from '../spec.ts';
import { DEPENDENCIES_MAX, dependencyConditions, type ServiceDependency } from '../stack/dependencies.ts';
import { object, type Problems, text } from './schema.ts';

export const dependencySchema = object<ServiceDependency>({
  service: text,
  condition: z.enum(dependencyConditions).default('started'),
  required: z.boolean().default(true),
  restart: z.boolean().default(false),
});

export function checkDependencies({ name, dependsOn = [] }: ServiceSpec, problems: Problems): void {
  if (dependsOn.length > DEPENDENCIES_MAX) {
    problems.push(`dependsOn: has ${dependsOn.length} services; use ${DEPENDENCIES_MAX} or fewer`);
    return;
  }
  const seen = new Set<string>();
  for (const [index, { service }] of dependsOn.entries()) {
    const at = `dependsOn[${index}].service`;
    if (service === '') problems.push(`${at}: must be given`);
    else if (service === name) problems.push(`${at}: a service cannot depend on itself`);
    else if (seen.has(service)) problems.push(`${at}: duplicate dependency on ${service}`);
    seen.add(service);
  }
}
