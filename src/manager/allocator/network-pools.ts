/**
 * Address pools of the networks a plan gives addresses on.
 *
 * Invariant: tasks and services leave enough addresses for the gateways of the nodes that
 * tasks with an address may run on: a task whose node gets none would hold its own for ever, and never start.
 */
import { ok, refuse, type Result } from '../../base/result.ts';
import { type IpPrefix, parseIpPrefix } from '../../model/network/ip-address.ts';
import type { Network, NetworkAttachment } from '../../model/objects.ts';
import type { NetworkAttachmentConfig } from '../../model/spec.ts';
import type { StateView } from '../state/view.ts';
import { AddressPool } from './address-pool.ts';
import { leasesOf, type NetworkLeases } from './leases.ts';
import { isOverlay } from './network-allocation.ts';
import { formatIpv4, type Ipv4Block, parseAttachmentAddress, parseBlock, parseIpv4 } from './ipv4.ts';
import { pairedAddress, pairedIpv4 } from './ipv6.ts';

/** What one network has to give, in the form in which it is stored. */
export class NetworkPool {
  readonly #network: Network;
  readonly #subnet: Ipv4Block;
  readonly #subnet6: IpPrefix | null;
  readonly #pool: AddressPool;
  readonly #leases: NetworkLeases;
  /** Nodes without a gateway here. */
  #without: number;
  /** Of these, those that have tasks here. */
  #bare: number;
  /** Tasks with an address here that have no node yet. */
  #unplaced: number;

  /** `nodeCount`: nodes that may need a gateway here, those that have one included. */
  constructor(network: Network, subnet: Ipv4Block, leases: NetworkLeases, nodeCount: number) {
    const { ipRange, gateway } = network.spec;
    const range = ipRange === undefined ? null : parseBlock(ipRange);
    this.#network = network;
    this.#leases = leases;
    this.#without = nodeCount - leases.gateways.size;
    this.#bare = leases.bare.size;
    this.#unplaced = leases.unplaced;
    this.#subnet = subnet;
    this.#subnet6 = network.subnet6 === undefined ? null : parseIpPrefix(network.subnet6);
    this.#pool = new AddressPool(leases, subnet, range?.ok === true ? range.value : subnet);
    const reserved = gateway === undefined ? null : parseIpv4(gateway);
    if (reserved !== null) this.#pool.takeExactly(reserved);
  }

  /** An address for a task: the one it asks for, or any. */
  giveTask(wanted: Pick<NetworkAttachmentConfig, 'ipv4Address' | 'ipv6Address'>): Result<NetworkAttachment> {
    const { ipv4Address, ipv6Address } = wanted;
    const address =
      ipv4Address === undefined && ipv6Address === undefined
        ? this.#hasRoom(1)
          ? this.#pool.takeForTask()
          : null
        : this.#exact(ipv4Address, ipv6Address);
    if (address === null) return refuse(this.#full());
    if (typeof address !== 'number') return address;
    this.#unplaced++;
    return ok(this.#attachment(address));
  }

  /** An address for a container that is no task, and has its node: the one it asked for, or any. */
  giveContainer(asked: string | undefined): Result<NetworkAttachment> {
    const given = this.giveTask(asked === undefined ? {} : { ipv4Address: asked });
    if (given.ok) this.#unplaced--;
    return given;
  }

  /** The gateway of a node that has none. */
  giveGateway(nodeId: string): Result<NetworkAttachment> {
    const address = this.#pool.takeLasting();
    if (address === null) return refuse(this.#full());
    this.#without--;
    if (this.#leases.bare.has(nodeId)) this.#bare--;
    return ok(this.#attachment(address));
  }

  /** The virtual address of a service. */
  giveVirtualIp(): Result<NetworkAttachment> {
    const address = this.#hasRoom(0) ? this.#pool.takeLasting() : null;
    return address === null ? refuse(this.#full()) : ok(this.#attachment(address));
  }

  /** Takes back what a task was given in this plan. */
  release({ address }: NetworkAttachment): void {
    const number = parseAttachmentAddress(address);
    if (number === null) return;
    this.#pool.release(number);
    this.#unplaced--;
  }

  /** Whether gateways are left for every node that may need one after one more address, of `tasks` tasks, is given. */
  #hasRoom(tasks: 0 | 1): boolean {
    return this.#pool.free > Math.min(this.#without, this.#bare + this.#unplaced + tasks);
  }

  #exact(ipv4: string | undefined, ipv6: string | undefined): number | Result<never> {
    const { name } = this.#network.spec;
    const beside =
      ipv6 === undefined || this.#subnet6 === null ? null : pairedIpv4(this.#subnet6, this.#subnet, ipv6);
    if (ipv6 !== undefined && beside === null) {
      const where = this.#subnet6 === null ? 'has no IPv6 subnet' : `gives addresses near the start of`;
      return refuse(
        `the address ${ipv6} cannot be had on network ${name}: it ${where} ${this.#network.subnet6 ?? ''}`.trim(),
      );
    }
    const address = ipv4 === undefined ? beside : parseIpv4(ipv4);
    if (address === null) return refuse(`'${ipv4}' is no IPv4 address`);
    const text = formatIpv4(address);
    if (beside !== null && beside !== address) {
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

  #full(): string {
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
