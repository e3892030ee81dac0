/** Each route and published port of a project leads to the port at which the task's own version serves it. */
import { endpointOf } from '../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import { portForRoute, publishedFor } from '../../../../src/model/network/entrances.ts';
import type { Service, Task } from '../../../../src/model/objects.ts';
import type { TaskSpec } from '../../../../src/model/spec.ts';
import { nameOf } from '../../model/state.ts';
import type { Ledger, PromiseCheck } from '../ledger.ts';
import { SERVERS } from '../service-settings.ts';

/** Where the setting `servers` tells the program to listen; 0 without it. */
function listensAt({ container }: TaskSpec, server: string): number {
  return Number(container.env.find((one) => one.startsWith(`${server}=`))?.split('=')[1] ?? 0);
}

function checkTask(ledger: Ledger, store: Store, { id, spec, endpoint }: Service, task: Task): void {
  const record = endpointOf(store, task);
  if (record?.serviceId !== id) return;
  for (const server of SERVERS) {
    const [own, latest] = [listensAt(task.spec, server), listensAt(spec.task, server)];
    if (own === 0 || latest === 0) continue;
    if (own !== latest) ledger.count('check.formerTarget');
    const routes = spec.routes?.filter(({ path }) => path === `/${server}`) ?? [];
    const ports = endpoint.ports.filter(({ name }) => name === server);
    const reached = [
      ...routes.map((route) => portForRoute(record, route)),
      ...ports.map((port) => publishedFor(record, port).targetPort),
    ];
    if (reached.some((port) => port !== own))
      ledger.breach(`targets: ${nameOf(task)} serves ${server} at ${own}, not at ${reached.join(' and ')}`);
  }
}

export function ownTargets(ledger: Ledger): PromiseCheck {
  return {
    committed(store) {
      for (const service of store.all('service'))
        if (listensAt(service.spec.task, SERVERS[0]) !== 0)
          for (const task of store.tasksOfService(service.id)) checkTask(ledger, store, service, task);
    },
  };
}
