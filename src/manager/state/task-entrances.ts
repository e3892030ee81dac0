/** A task is reached at the targets of the last spec that it suited (ADR 143). */
import { type Entrances, NO_PORT, publishedFor, publishedKey } from '../../model/network/entrances.ts';
import type { Service, Task } from '../../model/objects.ts';
import { type RouteConfig, routeKey } from '../../model/routes/route.ts';
import { withRoutedPorts } from '../../model/routes/task-ports.ts';
import type { PortConfig, ServiceSpec } from '../../model/spec.ts';
import { hasSameTarget } from '../../model/variables/node-ports.ts';
import { updatesSafely } from '../../model/workload/safe-update.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { fitsService } from './kept-containers.ts';

interface Entrance extends Pick<PortConfig, 'protocol' | 'targetPort'> {
  readonly key: string;
}

export function keepsTargets(spec: ServiceSpec): boolean {
  return traitsOf(spec).keepsTargets || updatesSafely(spec);
}

function listEntrances(ports: readonly PortConfig[], routes: readonly RouteConfig[] = []): Entrance[] {
  return [
    ...ports
      .filter(({ publishMode, publishedPort }) => publishMode === 'ingress' && publishedPort !== 0)
      .map((port) => ({ ...port, key: publishedKey(port) })),
    ...routes
      .filter(({ targetPort }) => targetPort !== 0)
      .map((route): Entrance => ({ key: routeKey(route), protocol: 'tcp', targetPort: route.targetPort })),
  ];
}

/** `allocated` gives the numbers that the spec leaves open. It may still be that of an earlier spec. */
export function entrancesOf({ endpoint, routes }: ServiceSpec, allocated: readonly PortConfig[]): Entrances {
  const open = endpoint.ports.filter(({ publishedPort }) => publishedPort === 0);
  const chosen = allocated.filter((port) => open.some((one) => hasSameTarget(one, port)));
  const all = listEntrances([...chosen, ...endpoint.ports], routes);
  return Object.fromEntries(all.map(({ key, targetPort }) => [key, targetPort]));
}

/**
 * For the task's endpoint record. It also has the targets that are the service's, because a node may learn of
 * a new spec before it gets the next record.
 */
export function servedEntrances(service: Service, task: Task): Entrances | undefined {
  const { spec, endpoint } = service;
  const { endpointSpec } = task;
  if (endpointSpec?.entrances === undefined || !keepsTargets(spec)) return undefined;
  if (fitsService(service, task)) return entrancesOf(spec, endpoint.ports);
  const own = endpointSpec.entrances;
  const current = listEntrances(endpoint.ports, spec.routes);
  const ports = withRoutedPorts(endpointSpec.ports, endpointSpec);
  // If another entrance has left the port, this task may have a different server there than the new version.
  const serves = (added: Entrance): boolean =>
    ports.some((one) => hasSameTarget(one, added)) &&
    !current.some(
      ({ key, protocol, targetPort }) =>
        protocol === added.protocol && own[key] === added.targetPort && targetPort !== added.targetPort,
    );
  return Object.fromEntries(
    current.map((one) => [one.key, own[one.key] ?? (serves(one) ? one.targetPort : NO_PORT)]),
  );
}

/** The service's published ports for a new task, which may be of an earlier version. */
export function publishedPortsFor(service: Service, task: Task): readonly PortConfig[] {
  const { endpointSpec: own } = task;
  if (own?.entrances === undefined || fitsService(service, task)) return service.endpoint.ports;
  const isSameHostPort = (a: PortConfig, b: PortConfig): boolean =>
    [a, b].every(({ publishMode, publishedPort }) => publishMode === 'host' && publishedPort !== 0) &&
    publishedKey(a) === publishedKey(b) &&
    a.hostIps?.join() === b.hostIps?.join();
  const ports = service.endpoint.ports.map(
    (port) => own.ports.find((one) => isSameHostPort(one, port)) ?? publishedFor(own, port),
  );
  // A rollback publishes these again, and keeps the task.
  const dropped = own.ports.filter(
    (port) => port.publishMode === 'ingress' && !ports.some((one) => hasSameTarget(one, port)),
  );
  return [...ports, ...dropped.map((port) => ({ ...port, publishedPort: 0 }))];
}
