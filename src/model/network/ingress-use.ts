/** Which services use the ingress network. */
import type { Service } from '../objects.ts';
import { targetPortsOf } from '../routes/route.ts';
import { unpublishedPorts } from '../routes/task-ports.ts';
import type { PortConfig, ServiceSpec } from '../spec.ts';
import { joinsNetworks } from './names-only.ts';

/** Whether any of the ports is published on every node. */
export function publishesIngress(ports: readonly PortConfig[]): boolean {
  return ports.some((port) => port.publishMode === 'ingress');
}

/** Whether the routing mesh reaches the service's tasks on the ingress network. */
export function isInMesh(service: Service): boolean {
  return joinsNetworks(service.spec.task) && publishesIngress(service.endpoint.ports);
}

/** Whether the service's tasks join the ingress network: containers behind an ingress port or a route. */
export function usesIngressNetwork(service: Service): boolean {
  return isInMesh(service) || (joinsNetworks(service.spec.task) && isRouted(service.spec));
}

/** The same for a spec whose ports may not be allocated yet. */
export function needsIngressNetwork(spec: ServiceSpec): boolean {
  return joinsNetworks(spec.task) && (publishesIngress(spec.endpoint.ports) || isRouted(spec));
}

export function isRouted(spec: ServiceSpec): boolean {
  return targetPortsOf(spec.routes).length > 0 || unpublishedPorts(spec.endpoint).length > 0;
}
