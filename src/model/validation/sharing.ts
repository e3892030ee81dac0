/** The schema and the rules of a service's shares. */
import * as z from 'zod';
import { networkProvider, type Share, shareKinds, SHARES_MAX } from '../placement/sharing.ts';
import type { ServiceSpec } from '../spec.ts';
import { object, type Problems, text } from './schema.ts';

export const shareSchema = object<Share>({
  kind: z.enum(shareKinds),
  service: text,
  readOnly: z.boolean().optional(),
});

export function checkShares(spec: ServiceSpec, problems: Problems): void {
  const { shares, runtime, container } = spec.task;
  if (shares === undefined) return;
  if (shares.length === 0 || shares.length > SHARES_MAX) {
    problems.push(`task.shares: must have 1 to ${SHARES_MAX} entries`);
    return;
  }
  if (runtime !== 'docker') problems.push('task.shares: only containers share namespaces and volumes');
  const seen = new Set<string>();
  for (const [index, { kind, service, readOnly }] of shares.entries()) {
    const at = `task.shares[${index}]`;
    const key = kind === 'volumes' ? `the volumes of ${service}` : `the ${kind} namespace`;
    if (service === '') problems.push(`${at}.service: must be given`);
    if (service === spec.name) problems.push(`${at}.service: a service cannot share with itself`);
    if (seen.has(key)) problems.push(`${at}: duplicate entry for ${key}`);
    seen.add(key);
    if (readOnly !== undefined && kind !== 'volumes') problems.push(`${at}.readOnly: only for volumes`);
    if ((kind === 'ipc' || kind === 'pid') && container[kind] !== undefined)
      problems.push(`task.container.${kind}: the task uses the ${kind} namespace of ${service}; omit it`);
  }
  checkSharedNetwork(spec, problems);
}

/** The engine rejects these settings on a container that joins another's network namespace. */
function checkSharedNetwork({ task, endpoint }: ServiceSpec, problems: Problems): void {
  const provider = networkProvider(task);
  if (provider === undefined) return;
  const advice = `the task uses the network of ${provider}; set this on that service`;
  if (task.networks.length > 0) problems.push(`task.networks: ${advice}`);
  if (endpoint.ports.length > 0) problems.push(`endpoint.ports: ${advice}`);
  for (const field of ['hostname', 'hosts', 'dns'] as const)
    if (task.container[field] !== undefined) problems.push(`task.container.${field}: ${advice}`);
}
