/** API methods that attach standalone containers to cluster networks. They run on the leader. */
import { isIP } from 'node:net';
import { failedPrecondition, invalidArgument, SwarmdError } from '../../base/errors.ts';
import type { ApiParams } from '../../model/api.ts';
import { parseIpAddress, parseIpPrefix, prefixContains } from '../../model/network/ip-address.ts';
import type { AttachedContainer, ClusterNode } from '../../model/objects.ts';
import type { Action } from '../state/actions.ts';
import { commitLatest } from '../calls/commit.ts';
import type { ApiContext } from '../calls/context.ts';
import { findNetwork, findNode } from '../calls/lookup.ts';
import type { Handlers } from './handler.ts';
import { buildPools } from '../planning/allocator/network-pools.ts';
import { attachRefusal } from '../../model/attached-container.ts';
import { clusterSupports } from '../state/feature-levels.ts';

/** Limit on manual attachments per node. */
const CONTAINERS_MAX = 1_000;
/** Limit on names, and on name servers, per attachment. */
const DNS_ENTRIES_MAX = 64;
/** Limit on the options of an attachment, in characters of JSON. */
const OPTIONS_LENGTH_MAX = 8_192;

/** Retries on a conflict: the allocator writes the same node object for every container that was connected before. */
export async function connectContainer(
  context: ApiContext,
  params: ApiParams<'network.connect'>,
  signal: AbortSignal,
): Promise<null> {
  await commitLatest(context, () => [connection(context, params)], signal);
  return null;
}

function connection(
  context: ApiContext,
  {
    ref,
    node: nodeRef,
    container,
    address,
    names = [],
    nameservers = [],
    options,
  }: ApiParams<'network.connect'>,
): Action {
  const network = findNetwork(context.view, ref);
  const node = findNode(context.view, nodeRef);
  const { name } = network.spec;
  const refusal = attachRefusal(network.spec);
  if (refusal !== null) throw failedPrecondition(refusal);
  if (!/^[0-9a-f]{1,64}$/.test(container)) {
    throw invalidArgument(`invalid container id '${container}': must be 1 to 64 hexadecimal digits`);
  }
  if (node.description.networkRung !== 'overlay' || !node.description.runtimes.includes('docker')) {
    throw failedPrecondition(
      `node ${node.description.hostname} has no container engine that supports overlay networks`,
    );
  }
  const subnet = parseIpPrefix(network.subnet);
  const wanted = address === null ? null : parseIpAddress(address);
  if (address !== null && (wanted === null || subnet === null || !prefixContains(subnet, wanted))) {
    throw invalidArgument(`invalid address '${address}': must be in the subnet ${network.subnet}`);
  }
  const { containers = [] } = node;
  if (containers.some((one) => one.networkId === network.id && one.container === container)) {
    throw new SwarmdError('ALREADY_EXISTS', `container ${container} is already attached to network ${name}`);
  }
  if (containers.length >= CONTAINERS_MAX) {
    throw new SwarmdError(
      'RESOURCE_EXHAUSTED',
      `node ${node.description.hostname} has ${CONTAINERS_MAX} containers on networks already; disconnect some`,
    );
  }
  // Its client waits for the connection, so it must not be left to wait for an address.
  const pools = buildPools(context.view, new Map([[network.id, network]]), new Set([network.id]));
  const trial = pools.get(network.id)?.allocateForContainer(address ?? undefined);
  if (trial?.ok === false)
    throw failedPrecondition(
      address === null
        ? trial.reason
        : `the address ${address} is in use on network ${name}; a container keeps its address until it is disconnected or removed`,
    );
  if (JSON.stringify(options ?? {}).length > OPTIONS_LENGTH_MAX)
    throw invalidArgument(
      `the links and driver options are too long: give at most ${OPTIONS_LENGTH_MAX} characters`,
    );
  const asked = address === null ? {} : { asked: address };
  const added = {
    container,
    networkId: network.id,
    address: '',
    ...asked,
    ...dnsSettings(names, nameservers),
    ...(options && clusterSupports(context.view, 'attachOptions') && { options }),
  };
  return withContainers(node, [...containers, added]);
}

/** Validates DNS settings. They are limited because every node receives them. */
function dnsSettings(
  names: readonly string[],
  nameservers: readonly string[],
): Pick<AttachedContainer, 'names' | 'nameservers'> {
  const isName = (one: unknown): boolean => typeof one === 'string' && /^[!-~]{1,253}$/.test(one);
  if (names.length > DNS_ENTRIES_MAX || !names.every(isName)) {
    throw invalidArgument(
      `invalid container names: give at most ${DNS_ENTRIES_MAX}, each of 1 to 253 ASCII characters without spaces`,
    );
  }
  const isAddress = (one: unknown): boolean => typeof one === 'string' && one.length < 64 && isIP(one) !== 0;
  if (nameservers.length > DNS_ENTRIES_MAX || !nameservers.every(isAddress)) {
    throw invalidArgument(`invalid name servers: give at most ${DNS_ENTRIES_MAX} IP addresses`);
  }
  return { ...(names.length === 0 ? {} : { names }), ...(nameservers.length === 0 ? {} : { nameservers }) };
}

async function disconnectContainer(
  context: ApiContext,
  params: ApiParams<'network.disconnect'>,
  signal: AbortSignal,
): Promise<null> {
  await commitLatest(context, () => [disconnection(context, params)], signal);
  return null;
}

function disconnection(
  context: ApiContext,
  { ref, node: nodeRef, container }: ApiParams<'network.disconnect'>,
): Action {
  const network = findNetwork(context.view, ref);
  const node = findNode(context.view, nodeRef);
  const containers = node.containers ?? [];
  const left = containers.filter((one) => one.networkId !== network.id || one.container !== container);
  if (left.length === containers.length) {
    throw new SwarmdError(
      'NOT_FOUND',
      `container ${container} is not connected to network ${network.spec.name}`,
    );
  }
  return withContainers(node, left);
}

function withContainers(node: ClusterNode, containers: readonly AttachedContainer[]): Action {
  return { kind: 'update', table: 'node', object: { ...node, containers }, expect: node.meta.version };
}

export const containerHandlers = {
  'network.connect': { run: connectContainer, visibility: 'closed' },
  'network.disconnect': { run: disconnectContainer, visibility: 'closed' },
} satisfies Handlers;
