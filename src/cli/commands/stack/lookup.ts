/** Looks up a stack by the label of its services and tasks, which works at every feature level. */
import { SwarmdError } from '../../../base/errors.ts';
import { didYouMean } from '../../../base/nearest-name.ts';
import type { ServiceView } from '../../../model/api.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import type { ApiConnection } from '../../context.ts';

/** Throws NOT_FOUND if the stack has no services. */
export async function stackServices(api: ApiConnection, stack: string): Promise<ServiceView[]> {
  const services = await api.call('service.list', { stack });
  if (services.length > 0) return services;
  throw await noStack(api, stack);
}

export async function noStack(api: ApiConnection, stack: string): Promise<SwarmdError> {
  const all = await api.call('service.list', { stack: null });
  const names = new Set(all.flatMap((service) => service.spec.labels[STACK_LABEL] ?? []));
  return new SwarmdError('NOT_FOUND', `nothing found in stack: ${stack}.${didYouMean(stack, names)}`);
}

export async function hasTasks(api: ApiConnection, stack: string): Promise<boolean> {
  const params = { service: null, node: null, stack };
  return (await api.call('task.list', params)).length > 0;
}
