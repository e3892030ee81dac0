/**
 * Allocates virtual IPs (VIPs): one on each overlay network of a service in VIP mode, and one on the ingress network if
 * the service publishes ports there.
 * Invariants: a VIP survives updates and leader changes, and is freed when its service is removed or leaves the
 * network. A service that lacks a VIP gets a reason.
 */
import type { Network, NetworkAttachment, Service } from '../../../model/objects.ts';
import { isNamesOnly } from '../../../model/network/names-only.ts';
import { isAllocated, isOverlay } from './network-allocation.ts';
import type { NetworkPool } from './network-pools.ts';
import { isExternal } from '../../../model/network/selector.ts';
import { parseBlock } from './ipv4.ts';
import { hasStaticAddress } from '../../../model/workload/exclusivity.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { isInMesh } from '../../../model/network/ingress-use.ts';

/** The VIPs that a service keeps, and the networks on which it needs a new one. */
export interface VirtualIpNeed {
  readonly service: Service;
  readonly keep: readonly NetworkAttachment[];
  readonly add: readonly Network[];
}

/** The services whose VIPs must change. */
export function findVirtualIpNeeds(
  services: Iterable<Service>,
  networks: ReadonlyMap<string, Network>,
  ingress: Network | null,
): readonly VirtualIpNeed[] {
  const needs: VirtualIpNeed[] = [];
  for (const service of services) {
    const desired = desiredNetworks(service, networks, ingress);
    const { virtualIps } = service.endpoint;
    const keep = virtualIps.filter(({ networkId }) => desired.some(({ id }) => id === networkId));
    const add = desired
      .filter(({ id }) => !keep.some(({ networkId }) => networkId === id))
      .filter((network) => !isReachedDirectly(service, network));
    if (add.length > 0 || keep.length < virtualIps.length) needs.push({ service, keep, add });
  }
  return needs;
}

/** From this prefix length on, a range that was sized for containers alone may have no room for VIPs. */
const SMALL_RANGE_PREFIX = 27;

/** Whether the service's names lead to its tasks on a project's network. It keeps a VIP that clients may already know. */
function isReachedDirectly({ spec }: Service, network: Network): boolean {
  if (!traitsOf(network.spec).omitsVirtualIps || spec.selector !== undefined) return false;
  const range = parseBlock(network.spec.ipRange ?? network.spec.subnet ?? '');
  if (range.ok && range.value.prefixLength >= SMALL_RANGE_PREFIX) return true;
  return spec.task.networks.some((one) => one.target === network.id && hasStaticAddress(one));
}

function desiredNetworks(
  service: Service,
  networks: ReadonlyMap<string, Network>,
  ingress: Network | null,
): Network[] {
  const { endpoint, task, selector } = service.spec;
  if (selector !== undefined && isExternal(selector)) return [];
  if (endpoint.mode !== 'vip' || task.runtime !== 'docker') return [];
  const joined = task.networks.filter((one) => !isNamesOnly(one));
  const desired = new Set(joined.flatMap(({ target }) => networks.get(target) ?? []));
  if (ingress !== null && isInMesh(service)) desired.add(ingress);
  return [...desired].filter((network) => isOverlay(network) && isAllocated(network));
}

/** Returns `services` with their VIPs. Failures are added to `reasons` by service id. */
export function allocateVirtualIps(
  services: ReadonlyMap<string, Service>,
  needs: readonly VirtualIpNeed[],
  pools: ReadonlyMap<string, NetworkPool>,
  reasons: Map<string, string>,
): ReadonlyMap<string, Service> {
  if (needs.length === 0) return services;
  const allocated = new Map(services);
  for (const { service, keep, add } of needs) {
    const virtualIps = [...keep];
    for (const network of add) {
      const attachment = pools.get(network.id)?.allocateVirtualIp();
      if (attachment?.ok === true) virtualIps.push(attachment.value);
      else if (attachment !== undefined) {
        reasons.set(service.id, `service ${service.spec.name} has no virtual address: ${attachment.reason}`);
      }
    }
    const unchanged = keep.length === service.endpoint.virtualIps.length && virtualIps.length === keep.length;
    if (unchanged) continue;
    allocated.set(service.id, { ...service, endpoint: { ...service.endpoint, virtualIps } });
  }
  return allocated;
}
