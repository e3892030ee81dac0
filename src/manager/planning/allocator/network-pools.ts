/**
 * The address pools of the networks on which a plan allocates.
 * Invariant: tasks and services leave enough addresses for the gateways of the nodes that allocated tasks may run on. A
 * task whose node gets no gateway would hold its address forever and never start.
 */
import { ok, refuse, type Result } from '../../../base/result.ts';
import { formatIpv4, type IpPrefix, parseIpPrefix } from '../../../model/network/ip-address.ts';
import type { Network, NetworkAttachment } from '../../../model/objects.ts';
import type { NetworkAttachmentConfig } from '../../../model/spec.ts';
import type { StateView } from '../../state/view.ts';
import { AddressPool } from './address-pool.ts';
import { leasesOf, type NetworkLeases } from './leases.ts';
import { isOverlay } from './network-allocation.ts';
import { type Ipv4Block, parseAttachmentAddress, parseBlock, parseIpv4 } from './ipv4.ts';
import { pairedAddress, pairedIpv4 } from './ipv6.ts';
import { traitsOf } from '../../../model/workload/traits.ts';

/** Allocates the addresses of one network, and formats them as attachments. */
export class NetworkPool {
  readonly #network: Network;
  readonly #subnet: Ipv4Block;
  readonly #subnet6: IpPrefix | null;
  readonly #pool: AddressPool;
  readonly #leases: NetworkLeases;
  /** Number of nodes without a gateway on this network. */
  #nodesWithoutGateway: number;
  /** Number of nodes with tasks on this network but no gateway. */
  #nodesNeedingGateway: number;
  /** Number of unscheduled tasks with an address on this network. */
  #unplaced: number;
  /** On a project's network, the gateway that Compose would give the host, while no node has it. */
  #hostGateway: number | null = null;

  /** `nodeCount` is the number of nodes that may need a gateway, including those that have one. */
  constructor(network: Network, subnet: Ipv4Block, leases: NetworkLeases, nodeCount: number) {
    const { ipRange, gateway } = network.spec;
    const range = ipRange === undefined ? null : parseBlock(ipRange);
    this.#network = network;
    this.#leases = leases;
    this.#nodesWithoutGateway = nodeCount - leases.gateways.size;
    this.#nodesNeedingGateway = leases.nodesNeedingGateway.size;
    this.#unplaced = leases.unplaced;
    this.#subnet = subnet;
    this.#subnet6 = network.subnet6 === undefined ? null : parseIpPrefix(network.subnet6);
    const subnet6 = this.#subnet6;
    const fixed = new Set(
      [...leases.fixed.keys()].flatMap(
        (text) => parseIpv4(text) ?? (subnet6 && pairedIpv4(subnet6, subnet, text)) ?? [],
      ),
    );
    this.#pool = new AddressPool(leases, subnet, range?.ok === true ? range.value : subnet, fixed);
    const isBridge = isOverlay(network) && traitsOf(network.spec).actsAsBridge;
    const implied = isBridge && !fixed.has(subnet.first + 1) ? subnet.first + 1 : null;
    const reserved = gateway === undefined ? implied : parseIpv4(gateway);
    if (reserved !== null && this.#pool.takeExactly(reserved) === 'taken' && isBridge)
      this.#hostGateway = reserved;
  }

  /** Allocates the address that a task requests, or else its container's `former` address, or any free one. */
  allocateForTask(
    requested: Pick<NetworkAttachmentConfig, 'ipv4Address' | 'ipv6Address'>,
    former?: NetworkAttachment,
  ): Result<NetworkAttachment> {
    const { ipv4Address, ipv6Address } = requested;
    const address =
      ipv4Address === undefined && ipv6Address === undefined
        ? this.#hasRoom(1)
          ? this.#pool.takeForTask(former && parseAttachmentAddress(former.address))
          : null
        : this.#exact(ipv4Address, ipv6Address);
    if (address === null) return refuse(this.#exhaustedReason());
    if (typeof address !== 'number') return address;
    this.#unplaced++;
    return ok(this.#attachment(address));
  }

  /** Gives a task an address that its service holds. */
  passOn(lasting: NetworkAttachment): Result<NetworkAttachment> {
    this.#unplaced++;
    return ok(lasting);
  }

  /** Allocates an address that a removed service had. False if it is not free. */
  reclaim({ address }: NetworkAttachment): boolean {
    const number = parseAttachmentAddress(address);
    return number !== null && this.#hasRoom(1) && this.#pool.takeExactly(number) === 'taken';
  }

  /** Allocates the requested or any free address to a standalone container, which already has a node. */
  allocateForContainer(requested: string | undefined): Result<NetworkAttachment> {
    const allocated = this.allocateForTask(requested === undefined ? {} : { ipv4Address: requested });
    if (allocated.ok) this.#unplaced--;
    return allocated;
  }

  allocateGateway(nodeId: string): Result<NetworkAttachment> {
    const address = this.#hostGateway ?? this.#pool.takeFromTop();
    this.#hostGateway = null;
    if (address === null) return refuse(this.#exhaustedReason());
    this.#nodesWithoutGateway--;
    if (this.#leases.nodesNeedingGateway.has(nodeId)) this.#nodesNeedingGateway--;
    return ok(this.#attachment(address));
  }

  allocateVirtualIp(): Result<NetworkAttachment> {
    const address = this.#hasRoom(0) ? this.#pool.takeFromTop() : null;
    return address === null ? refuse(this.#exhaustedReason()) : ok(this.#attachment(address));
  }

  /** Releases an address that was allocated to a task in this plan. */
  release({ address }: NetworkAttachment): void {
    const number = parseAttachmentAddress(address);
    if (number === null) return;
    this.#pool.release(number);
    this.#unplaced--;
  }

  /** Whether one more allocation, adding `tasks` unscheduled tasks, leaves enough addresses for gateways. */
  #hasRoom(tasks: 0 | 1): boolean {
    return (
      this.#pool.free + (this.#hostGateway === null ? 0 : 1) >
      Math.min(this.#nodesWithoutGateway, this.#nodesNeedingGateway + this.#unplaced + tasks)
    );
  }

  #exact(ipv4: string | undefined, ipv6: string | undefined): number | Result<never> {
    const { name } = this.#network.spec;
    const paired =
      ipv6 === undefined || this.#subnet6 === null ? null : pairedIpv4(this.#subnet6, this.#subnet, ipv6);
    if (ipv6 !== undefined && paired === null) {
      const where = this.#subnet6 === null ? 'has no IPv6 subnet' : `gives addresses near the start of`;
      return refuse(
        `the address ${ipv6} cannot be had on network ${name}: it ${where} ${this.#network.subnet6 ?? ''}`.trim(),
      );
    }
    const address = ipv4 === undefined ? paired : parseIpv4(ipv4);
    if (address === null) return refuse(`'${ipv4}' is no IPv4 address`);
    const text = formatIpv4(address);
    if (paired !== null && paired !== address) {
      return refuse(
        `the addresses ${text} and ${ipv6} of network ${name} do not go together: the IPv6 address beside ${text} is ${this.#attachment(address).address6?.split('/', 1)[0]}`,
      );
    }
    switch (this.#pool.takeExactly(address)) {
      case 'taken':
        return address;
      case 'held':
        return refuse(`the address ${text} is in use on network ${name}; the task waits until it is free`);
      case 'outside':
        return refuse(
          `the address ${text} is not in the subnet of network ${name} (${this.#network.subnet})`,
        );
    }
  }

  #attachment(address: number): NetworkAttachment {
    const subnet6 = this.#subnet6;
    return {
      networkId: this.#network.id,
      address: `${formatIpv4(address)}/${this.#subnet.prefixLength}`,
      ...(subnet6 === null ? {} : { address6: pairedAddress(subnet6, this.#subnet, address) }),
    };
  }

  #exhaustedReason(): string {
    const { spec, subnet } = this.#network;
    const part = spec.ipRange === undefined ? subnet : `range ${spec.ipRange}`;
    return `no free address on network ${spec.name} (${part}); stop tasks there, remove nodes that are down (their tasks keep their addresses), or use a network with a larger subnet`;
  }
}

/** The pools of `ids` by network id. A network without a usable subnet has none. */
export function buildPools(
  view: StateView,
  networks: ReadonlyMap<string, Network>,
  ids: ReadonlySet<string>,
): ReadonlyMap<string, NetworkPool> {
  const pools = new Map<string, NetworkPool>();
  for (const id of ids) {
    const network = networks.get(id);
    const block = parseBlock(network?.subnet ?? '');
    if (network === undefined || !block.ok) continue;
    const nodeCount = isOverlay(network) ? view.count('node') : 0;
    pools.set(id, new NetworkPool(network, block.value, view.derived(leasesOf).on(id), nodeCount));
  }
  return pools;
}
