/** Reads what a wait needs to know of a service, alone or with its stack. */
import { SwarmdError } from '../../base/errors.ts';
import type { ServiceView } from '../../model/api.ts';
import type { ClusterNode, Task } from '../../model/objects.ts';
import type { ApiConnection } from '../context.ts';

export interface ServiceState {
  readonly service: ServiceView;
  readonly tasks: readonly Task[];
  readonly nodes: readonly ClusterNode[];
}

export async function readService(api: ApiConnection, ref: string): Promise<ServiceState> {
  const service = await api.call('service.inspect', { ref });
  const [tasks, nodes] = await Promise.all([
    api.call('task.list', { service: service.id, node: null, stack: null }),
    api.call('node.list', {}),
  ]);
  return { service, tasks, nodes };
}

export async function readStack(api: ApiConnection, stack: string): Promise<Map<string, ServiceState>> {
  const services = await api.call('service.list', { stack });
  const [tasks, nodes] = await Promise.all([
    api.call('task.list', { service: null, node: null, stack }),
    api.call('node.list', {}),
  ]);
  const byService = Map.groupBy(tasks, ({ serviceId }) => serviceId);
  const present = services.filter(({ pendingDelete }) => !pendingDelete);
  return new Map(
    present.map((service) => [service.spec.name, { service, tasks: byService.get(service.id) ?? [], nodes }]),
  );
}

/** Reads the whole stack once for all services that poll at the same time, so that large stacks cost no more calls. */
export function stackReader(api: ApiConnection, stack: string): (name: string) => Promise<ServiceState> {
  let inFlight: ReturnType<typeof readStack> | null = null;
  return async (name) => {
    inFlight ??= readStack(api, stack).finally(() => {
      inFlight = null;
    });
    const state = (await inFlight).get(name);
    if (state === undefined) throw new SwarmdError('NOT_FOUND', `service ${name} is not in stack ${stack}`);
    return state;
  };
}
