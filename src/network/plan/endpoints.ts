/** Groups endpoints by service id, with stable array identity so that plans can memoise per service. */
import { selectedEndpoints } from '../../model/network/selected-endpoints.ts';
import type { EndpointRecord } from '../../model/session/messages.ts';

export type TaskGroups = ReadonlyMap<string, readonly EndpointRecord[]>;

/** Groups `endpoints`, also under the selector services that select them. A group with the same records as in `before` is the same array. */
export function groupTasks(endpoints: Iterable<EndpointRecord>, before: TaskGroups = new Map()): TaskGroups {
  const groups = new Map<string, EndpointRecord[]>();
  const add = (endpoint: EndpointRecord): void => {
    const group = groups.get(endpoint.serviceId);
    if (group === undefined) groups.set(endpoint.serviceId, [endpoint]);
    else group.push(endpoint);
  };
  for (const endpoint of endpoints) {
    add(endpoint);
    for (const selected of selectedEndpoints(endpoint)) add(selected);
  }
  const same = new Map<string, readonly EndpointRecord[]>(groups);
  for (const [serviceId, group] of groups) {
    const old = before.get(serviceId);
    if (old?.length === group.length && old.every((endpoint, i) => endpoint === group[i]))
      same.set(serviceId, old);
  }
  return same;
}
