/**
 * Allocates subnets and VXLAN network identifiers (VNIs) to networks.
 * Invariants: subnets never overlap, and an allocation never changes. A network that cannot be allocated is retried in
 * every plan, and the reason is passed on to the tasks that wait for it.
 */
import { supports } from '../../../base/feature-level.ts';
import { defaultClusterSpec, isEncrypted } from '../../../model/defaults.ts';
import type { Network } from '../../../model/objects.ts';
import type { NetworkSpec } from '../../../model/spec.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { formatIpv4, type IpPrefix, parseIpPrefix } from '../../../model/network/ip-address.ts';
import { chooseSubnet6, overlap, type Overlap } from './ipv6.ts';
import {
  blocksOverlap,
  formatBlock,
  highestFreeBlock,
  lowestFreeBlock,
  parseBlock,
  type Ipv4Block,
} from './ipv4.ts';
import { hostBlocks, type NodeBlock, nodeBlocks } from './node-blocks.ts';
import { ok, refuse, type Result } from '../../../base/result.ts';

/** The range of allocatable VNIs. */
export const VNI_FIRST = 4096;
export const VNI_LAST = 2 ** 24 - 1;

/** Longest prefix a network's subnet may have: 6 usable addresses. */
export const SUBNET_PREFIX_MAX = 29;

/** From this many nodes on, a new overlay network gets a subnet of {@link LARGE_SUBNET_SIZE}. */
export const LARGE_SUBNET_NODES_MIN = 50;
export const LARGE_SUBNET_SIZE = 20;
/** The same for an ingress network, which needs an address for each node and each published task. */
export const INGRESS_SUBNET_SIZE = 17;
/** A smaller pool gives larger subnets only on request. */
const LARGE_POOL_PREFIX_MAX = 12;

/** All networks after this plan: each with its subnet, or with the reason why it has none. */
export interface NetworkPlan {
  readonly actions: readonly Action[];
  readonly networks: ReadonlyMap<string, Network>;
  /** Network id -> why it has no subnet. */
  readonly reasons: ReadonlyMap<string, string>;
  /** The ids of those whose subnet another network has. */
  readonly overlapping: ReadonlySet<string>;
  /** The ingress network, allocated or not. */
  readonly ingress: Network | null;
}

interface Draft {
  readonly actions: Action[];
  readonly networks: Map<string, Network>;
  readonly reasons: Map<string, string>;
  readonly overlapping: Set<string>;
  readonly used: { readonly block: Ipv4Block; readonly name: string }[];
  readonly used6: { readonly prefix: IpPrefix; readonly name: string }[];
  readonly usedVnis: Set<number>;
}

export function isOverlay(network: Network): boolean {
  return network.spec.driver === 'overlay';
}

/** Whether the managers allocate the network's addresses, because it spans nodes. Other networks are node-local. */
export function isManaged(network: Network): boolean {
  if (network.spec.configFrom !== undefined) return false;
  return isOverlay(network) || network.spec.driver === 'macvlan' || network.spec.driver === 'ipvlan';
}

/** Whether the network has the subnet and VNI that nodes need to create it. */
export function isAllocated(network: Network): boolean {
  return !isManaged(network) || (network.subnet !== '' && (network.vni !== 0 || !isOverlay(network)));
}

/**
 * Allocates a subnet, and for overlays a VNI, to every managed network that lacks one: explicit subnets first, then
 * ingress, then the rest. `proposed` holds networks that are not in the view yet.
 */
export function planNetworks(view: StateView, proposed: readonly Network[] = []): NetworkPlan {
  const draft: Draft = {
    actions: [],
    networks: new Map(),
    reasons: new Map(),
    overlapping: new Set(),
    used: [],
    used6: [],
    usedVnis: new Set(),
  };
  const waiting: Network[] = [];
  let ingress: Network | null = null;
  for (const network of [...view.all('network'), ...proposed]) {
    draft.networks.set(network.id, network);
    if (!isManaged(network)) continue;
    if (network.spec.ingress) ingress ??= network;
    if (network.vni !== 0) draft.usedVnis.add(network.vni);
    const block = network.subnet === '' ? null : parseBlock(network.subnet);
    if (block?.ok === true) draft.used.push({ block: block.value, name: network.spec.name });
    const prefix = network.subnet6 === undefined ? null : parseIpPrefix(network.subnet6);
    if (prefix !== null) draft.used6.push({ prefix, name: network.spec.name });
    if (!isAllocated(network)) waiting.push(network);
  }
  const rank = (network: Network): number =>
    network.spec.subnet !== undefined ? 0 : network.spec.ingress ? 1 : 2;
  for (const network of waiting.toSorted((a, b) => rank(a) - rank(b))) allocate(view, network, draft);
  const planned = ingress === null ? null : (draft.networks.get(ingress.id) ?? null);
  const { actions, networks, reasons, overlapping } = draft;
  return { actions, networks, reasons, overlapping, ingress: planned };
}

function allocate(view: StateView, network: Network, draft: Draft): void {
  const block = chooseBlock(view, network, draft);
  const subnet6 = block.ok ? chooseBlock6(view, network, block.value, draft) : block;
  const vni = isOverlay(network) ? chooseVni(network, draft) : 0;
  if (!block.ok || !subnet6.ok || vni === null) {
    const reason = !block.ok ? block.reason : !subnet6.ok ? subnet6.reason : 'no VXLAN identifier is free';
    draft.reasons.set(network.id, reason);
    if ('isOverlap' in subnet6) draft.overlapping.add(network.id);
    return;
  }
  const object: Network = { ...network, subnet: formatBlock(block.value), vni, ...subnet6.value };
  draft.networks.set(network.id, object);
  draft.used.push({ block: block.value, name: network.spec.name });
  const prefix = parseIpPrefix(object.subnet6 ?? '');
  if (prefix !== null) draft.used6.push({ prefix, name: network.spec.name });
  if (vni !== 0) draft.usedVnis.add(vni);
  draft.actions.push({ kind: 'update', table: 'network', object, expect: network.meta.version });
}

function chooseBlock6(
  view: StateView,
  { spec }: Network,
  block: Ipv4Block,
  draft: Draft,
): Result<Pick<Network, 'subnet6'>> | Overlap {
  if (spec.ipv6 !== true) return ok({});
  const [cluster] = view.all('cluster');
  const subnet6 = chooseSubnet6(spec.subnet6, block, cluster?.id ?? '', draft.used6);
  return subnet6.ok ? ok({ subnet6: subnet6.value }) : subnet6;
}

/** The errors of those networks that could not be created now. */
export function creationRefusals(view: StateView, networks: readonly Network[]): Map<Network, string> {
  const refusals = new Map<Network, string>();
  if (networks.length === 0) return refusals;
  const { reasons, overlapping } = planNetworks(view, networks);
  for (const network of networks) {
    const reason = reasons.get(network.id) ?? encryptionRefusal(view, network.spec);
    if (reason !== null)
      refusals.set(
        network,
        `${overlapping.has(network.id) ? POOL_OVERLAP : ''}network ${network.spec.name} cannot be created: ${reason}`,
      );
  }
  return refusals;
}

/** Docker's words for a subnet that is taken. */
const POOL_OVERLAP = 'Pool overlaps with other one on this address space: ';

/** Why the network cannot be encrypted between all nodes; null if it can. */
function encryptionRefusal(view: StateView, spec: NetworkSpec): string | null {
  if (!isEncrypted(spec)) return null;
  const without = [...view.all('node')].filter(({ description }) => description.wireguardKey === undefined);
  if (without.length === 0) return null;
  const names = without.map(({ description }) => description.hostname).sort();
  return `these nodes cannot encrypt it, because they have neither kernel WireGuard nor wireguard-go: ${names.join(', ')}`;
}

function chooseBlock(view: StateView, network: Network, draft: Draft): Result<Ipv4Block> | Overlap {
  if (network.subnet !== '') return parseBlock(network.subnet);
  const hosts = isOverlay(network) ? nodeBlocks(view) : [];
  if (network.spec.subnet !== undefined) return explicitBlock(network.spec.subnet, hosts, draft);
  const [cluster] = view.all('cluster');
  const { defaultAddressPool, subnetSize } = cluster?.spec ?? defaultClusterSpec;
  const pools = defaultAddressPool.map(parseBlock).flatMap((pool) => (pool.ok ? pool.value : []));
  const grown = grownSize(view, network);
  const wanted = network.spec.subnetSize ?? grown ?? subnetSize;
  // Machines and explicit subnets are mostly near the start of a range.
  const freeBlock = grown === null ? lowestFreeBlock : highestFreeBlock;
  // A node whose own network covers the pools must not keep all others from getting networks.
  for (const avoided of isOverlay(network) ? [hostBlocks(view.all('node')), hosts] : [hosts]) {
    const used = [...draft.used, ...avoided]
      .map((entry) => entry.block)
      .concat(formerIngress(pools, subnetSize, draft));
    for (let size = wanted; size <= Math.max(wanted, subnetSize); size++) {
      // Half of the pool is kept for subnets of the default size, or a few networks of one stack could take it all.
      if (size < subnetSize && 2 ** (32 - size) > spareAddresses(pools, draft)) continue;
      for (const pool of pools) {
        const free = freeBlock(pool, size, used);
        if (free !== null) return ok(free);
      }
    }
  }
  return refuse(
    `no free /${subnetSize} subnet in the address pool ${defaultAddressPool.join(', ')}; remove a network or give one its own subnet`,
  );
}

/**
 * The prefix length that the cluster's size gives the network; null in a small cluster or pool, or if someone
 * has chosen. An explicit IPv6 subnet may have room for a /24 only.
 */
export function grownSize(view: StateView, network: Network): number | null {
  const [cluster] = view.all('cluster');
  const { subnet, subnetSize, subnet6, ingress } = network.spec;
  const isGrown =
    view.count('node') >= LARGE_SUBNET_NODES_MIN &&
    supports(cluster?.featureLevel ?? 0, 'subnetGrowth') &&
    cluster?.spec.subnetSize === defaultClusterSpec.subnetSize &&
    cluster.spec.defaultAddressPool
      .map(parseBlock)
      .some((pool) => pool.ok && pool.value.prefixLength <= LARGE_POOL_PREFIX_MAX) &&
    isOverlay(network) &&
    (subnet ?? subnetSize ?? subnet6) === undefined;
  if (!isGrown) return null;
  return ingress ? INGRESS_SUBNET_SIZE : LARGE_SUBNET_SIZE;
}

/** The pool's first subnet, if the ingress network has outgrown it: applications may still trust it. */
function formerIngress([pool]: readonly Ipv4Block[], prefixLength: number, { networks }: Draft): Ipv4Block[] {
  const hasGrown = networks
    .values()
    .some(
      ({ spec, subnet }) =>
        spec.ingress &&
        (spec.subnet ?? spec.subnetSize) === undefined &&
        subnet.endsWith(`/${INGRESS_SUBNET_SIZE}`),
    );
  return pool !== undefined && hasGrown && prefixLength > INGRESS_SUBNET_SIZE
    ? [{ first: pool.first, prefixLength }]
    : [];
}

/** How many more addresses networks can take before half of the pools is in use. */
function spareAddresses(pools: readonly Ipv4Block[], { used }: Draft): number {
  const total = (blocks: readonly Ipv4Block[]): number =>
    blocks.reduce((sum, { prefixLength }) => sum + 2 ** (32 - prefixLength), 0);
  const taken = used.flatMap(({ block }) => (pools.some((pool) => blocksOverlap(pool, block)) ? block : []));
  return total(pools) / 2 - total(taken);
}

function explicitBlock(text: string, hosts: readonly NodeBlock[], draft: Draft): Result<Ipv4Block> | Overlap {
  const block = parseBlock(text);
  if (!block.ok) return block;
  if (block.value.prefixLength > SUBNET_PREFIX_MAX) {
    return refuse(`subnet ${text} is too small; use a prefix of /${SUBNET_PREFIX_MAX} or shorter`);
  }
  const host = hosts.find((entry) => blocksOverlap(entry.block, block.value));
  if (host !== undefined) {
    return refuse(
      `subnet ${text} would hide ${formatIpv4(host.block.first)}, the address of node ${host.name}, from the other nodes; choose a subnet that no machine is in`,
    );
  }
  const other = draft.used.find((entry) => blocksOverlap(entry.block, block.value));
  if (other === undefined) return block;
  return overlap(text, formatBlock(other.block), other.name);
}

/** Picks the VNI above all in use, so that a freed one is not reused at once; past the maximum, the lowest free. */
function chooseVni(network: Network, draft: Draft): number | null {
  if (network.vni !== 0) return network.vni;
  let highest = VNI_FIRST - 1;
  for (const vni of draft.usedVnis) highest = Math.max(highest, vni);
  if (highest < VNI_LAST) return highest + 1;
  for (let vni = VNI_FIRST; vni <= VNI_LAST; vni++) if (!draft.usedVnis.has(vni)) return vni;
  return null;
}
