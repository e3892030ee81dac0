/** Looks up a stack by the label of its services and tasks, which works at every feature level. */
import { SwarmdError } from '../../../base/errors.ts';
import { didYouMean } from '../../../base/nearest-name.ts';
import type { ServiceView } from '../../../model/api.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';

/** Throws NOT_FOUND if the stack has no services. */
export async function stackServices(cli: CliEnv, api: ApiConnection, stack: string): Promise<ServiceView[]> {
  const services = await api.call('service.list', { stack }, { signal: cli.interrupt });
  if (services.length > 0) return services;
  throw await noStack(cli, api, stack);
}

export async function noStack(cli: CliEnv, api: ApiConnection, stack: string): Promise<SwarmdError> {
  const all = await api.call('service.list', { stack: null }, { signal: cli.interrupt });
  const names = new Set(all.flatMap((service) => service.spec.labels[STACK_LABEL] ?? []));
  return new SwarmdError('NOT_FOUND', `nothing found in stack: ${stack}.${didYouMean(stack, names)}`);
}

export async function hasTasks(cli: CliEnv, api: ApiConnection, stack: string): Promise<boolean> {
  const params = { service: null, node: null, stack };
  return (await api.call('task.list', params, { signal: cli.interrupt })).length > 0;
}
