/** The warning of a router that has no overlay networks while routed tasks are reachable only on one. */
import type { RoutingState } from '../worker/types.ts';

/** For a node in the host-ports mode; '' if every routed task has ports on its node's address. */
export function unreachableTasksWarning({ routedServices, endpoints }: RoutingState): string {
  if (routedServices === undefined || routedServices.size === 0) return '';
  const names = new Set<string>();
  for (const { serviceId, ports, networks } of endpoints.values()) {
    const service = routedServices.get(serviceId);
    if (service !== undefined && ports.length === 0 && networks.length > 0) names.add(service.name);
  }
  const [first] = [...names].sort();
  if (first === undefined) return '';
  const others = names.size > 1 ? ' and of other services' : '';
  return `the HTTP router cannot reach tasks of service ${first}${others}, because this node has no overlay networks; exclude it with the router's constraints`;
}
