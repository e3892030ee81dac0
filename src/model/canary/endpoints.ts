/**
 * How the endpoints of canaries are marked.
 *
 * A canary with a weight must get routed requests only. Its record therefore names a service that does not exist, so
 * nodes of every version omit it from virtual IPs, DNS and published ports, yet still forward packets to it.
 */
import type { ServiceId } from '../ids.ts';
import type { Service, Task } from '../objects.ts';
import type { EndpointRecord } from '../session/messages.ts';
import { canaryWeightOf, isCanary } from './status.ts';

const SET_APART = '.canary';

/** The record of the task, marked if the task is a canary. */
export function markedEndpoint(
  record: EndpointRecord,
  service: Service | undefined,
  task: Task,
): EndpointRecord {
  if (service === undefined || !isCanary(service, task)) return record;
  if (canaryWeightOf(service) === undefined) return { ...record, canary: true };
  return { ...record, canary: true, serviceId: `${service.id}${SET_APART}` as ServiceId };
}

/** The service that the endpoint's task belongs to, even if it is set apart. */
export function ownerOf({ serviceId, canary }: Pick<EndpointRecord, 'serviceId' | 'canary'>): ServiceId {
  const isSetApart = canary === true && serviceId.endsWith(SET_APART);
  return isSetApart ? (serviceId.slice(0, -SET_APART.length) as ServiceId) : serviceId;
}
