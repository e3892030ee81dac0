/** The indexes of endpoints that the kernel's plan uses. */
import type { Grouping } from '../../base/incremental/grouping.ts';
import { endpointsBy, groupingByService } from '../../model/network/endpoint-groups.ts';
import type { EndpointRecord } from '../../model/session/messages.ts';
import { bareAddress } from './family.ts';

/** A task's addresses on one network or on all, without prefix lengths. */
export function addressesOf({ networks }: EndpointRecord, only?: string): string[] {
  return networks
    .filter(({ networkId }) => only === undefined || networkId === only)
    .flatMap(({ address, address6 = '' }) => [bareAddress(address), bareAddress(address6)])
    .filter((address) => address !== '');
}

export const endpointsByAddress: Grouping<EndpointRecord> = endpointsBy((endpoint) => addressesOf(endpoint));
export const endpointsByNode: Grouping<EndpointRecord> = endpointsBy(({ nodeId }) => [nodeId]);
export const endpointsByService: Grouping<EndpointRecord> = groupingByService();
