/** Compares the address pools and the overlay networks with the networks of the nodes' machines. */
import type { ClusterNode, Network } from '../../../model/objects.ts';
import type { ClusterSpec } from '../../../model/spec.ts';
import type { StateView } from '../../state/view.ts';
import {
  blocksOverlap,
  formatBlock,
  type Ipv4Block,
  lowestFreeBlock,
  parseBlock,
  parseIpv4,
} from './ipv4.ts';
import { isOverlay } from './network-allocation.ts';
import { hostBlocks, type NodeBlock } from './node-blocks.ts';

type Pools = Pick<ClusterSpec, 'defaultAddressPool' | 'subnetSize'>;
type Host = Pick<ClusterNode, 'status' | 'description'>;

function blocksOf(texts: readonly string[]): Ipv4Block[] {
  return texts.map(parseBlock).flatMap((block) => (block.ok ? block.value : []));
}

function describe({ block, name }: NodeBlock): string {
  return `${formatBlock(block)}, ${block.prefixLength === 32 ? 'the address' : 'a network'} of node ${name}`;
}

function overlapOf(block: Ipv4Block, hosts: readonly NodeBlock[]): NodeBlock | undefined {
  return hosts.find((host) => blocksOverlap(host.block, block));
}

/** Why one of the pools cannot be used: it is malformed, or all its subnets would hide machines. Null if all can. */
export function poolRefusal({ defaultAddressPool, subnetSize }: Pools, nodes: Iterable<Host>): string | null {
  const hosts = hostBlocks(nodes);
  const used = hosts.map(({ block }) => block);
  for (const text of defaultAddressPool) {
    const pool = parseBlock(text);
    if (!pool.ok) return `invalid address pool: ${pool.reason}`;
    const host = overlapOf(pool.value, hosts);
    if (host !== undefined && lowestFreeBlock(pool.value, subnetSize, used) === null)
      return `the address pool ${text} overlaps ${describe(host)}, and has no /${subnetSize} subnet that would not hide machines; choose another pool`;
  }
  return null;
}

/** The pools that overlap a network of a node. */
export function poolOverlaps({ defaultAddressPool }: Pools, nodes: Iterable<Host>): string[] {
  const hosts = hostBlocks(nodes);
  return blocksOf(defaultAddressPool).flatMap((pool) => {
    const host = overlapOf(pool, hosts);
    return host === undefined
      ? []
      : `the address pool ${formatBlock(pool)} overlaps ${describe(host)}; new networks avoid that part while another is free`;
  });
}

function overlays(view: StateView): { readonly network: Network; readonly block: Ipv4Block }[] {
  return [...view.all('network')]
    .filter(isOverlay)
    .flatMap((network) => blocksOf([network.subnet]).map((block) => ({ network, block })));
}

/** How a network gets another subnet. */
export function moveAdvice({ spec }: Network): string {
  return spec.ingress
    ? 'to move it, remove the published ports and routes of all services, run "swarmd swarm update --default-addr-pool POOL", and add them again'
    : 'to move it, remove it and create it again, or remove its stack and deploy that again';
}

/** The overlay networks whose subnet hides a part of a node's own network. */
export function networkOverlaps(view: StateView): { readonly network: Network; readonly message: string }[] {
  const hosts = hostBlocks(view.all('node'));
  return overlays(view).flatMap(({ network, block }) => {
    const host = overlapOf(block, hosts);
    if (host === undefined) return [];
    return {
      network,
      message: `the subnet ${network.subnet} of network ${network.spec.name} overlaps ${describe(host)}`,
    };
  });
}

/** The networks that took their subnet from a former pool. */
export function outsidePools(view: StateView, { defaultAddressPool }: Pools): Network[] {
  const pools = blocksOf(defaultAddressPool);
  const isInside = (block: Ipv4Block): boolean =>
    pools.some((pool) => pool.prefixLength <= block.prefixLength && blocksOverlap(pool, block));
  return overlays(view).flatMap(({ network, block }) =>
    network.spec.subnet === undefined && !isInside(block) ? network : [],
  );
}

/** Why a machine cannot join with this address: the nodes on a network with that subnet could not reach it. */
export function joinAddressRefusal(view: StateView, address: string): string | null {
  const first = parseIpv4(address);
  if (first === null) return null;
  const { network } =
    overlays(view).find(({ block }) => blocksOverlap(block, { first, prefixLength: 32 })) ?? {};
  if (network === undefined) return null;
  return `the address ${address} of this machine lies in the subnet ${network.subnet} of the cluster's network ${network.spec.name}, which would hide it from the other nodes. Give the cluster a pool that no machine is in, with "swarmd swarm update --default-addr-pool POOL", which says how to move the network`;
}
