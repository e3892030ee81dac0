/**
 * Decides which network a name or id means, for every route alike (ADR 154).
 *
 * Invariants:
 * - A carrier, the engine network that carries a cluster network on this node, is never found.
 * - A network of the engine is found by its name without a leader.
 */
import { hasCode } from '../../../base/errors.ts';
import { type Labels, NEW_META } from '../../../model/meta.ts';
import { NETWORK_LABEL, parseEngineName } from '../../../model/network/engine-names.ts';
import type { NodeNetworks } from '../../../model/network/node-networks.ts';
import type { Network } from '../../../model/objects.ts';
import type { AssignedNetwork } from '../../../model/session/messages.ts';
import { GUARD_LABEL } from '../../../model/stack/compose-names.ts';
import type { EngineProxy } from '../engine-proxy.ts';
import { DockerError } from '../errors.ts';
import type { DockerRequest, SwarmCalls } from '../request.ts';

export interface NetworkContext {
  readonly swarm: SwarmCalls;
  /** Null without an engine, and for a caller who may not see the node's objects. */
  readonly engine: EngineProxy | null;
  readonly request: DockerRequest;
  readonly node: () => NodeNetworks;
}

export interface EngineContext extends NetworkContext {
  readonly engine: EngineProxy;
}

/** Its engine may be that of another node. */
export interface CarrierContext extends Pick<EngineContext, 'engine' | 'node'> {
  readonly request: Pick<DockerRequest, 'version' | 'signal'>;
}

/** A network as the engine describes it. */
export interface EngineNetwork {
  readonly Id: string;
  readonly Name: string;
  readonly Created?: string;
  readonly Scope?: string;
  readonly ConfigOnly?: boolean;
  readonly Labels?: Labels | null;
  readonly Options?: Labels | null;
  readonly IPAM?: { readonly Config?: readonly { readonly Gateway?: string }[] | null };
  readonly Containers?: Readonly<Record<string, { readonly Name: string; readonly EndpointID: string }>>;
}

export interface Carrier {
  readonly engineName: string;
  /** Of the cluster network. */
  readonly id: string;
  readonly name: string;
  readonly gateways?: readonly string[];
}

export type FoundNetwork =
  { readonly kind: 'cluster'; readonly network: Network } | { readonly kind: 'engine' | 'unknown' };

export function networkNotFound(ref: string): DockerError {
  return new DockerError(404, `network ${ref} not found`);
}

export function networkPath(ref: string): string {
  return `/networks/${encodeURIComponent(ref)}`;
}

/** Whether the engine's network stands for a cluster network: it carries that, or guards its name. */
export function isCarrier({ Labels }: EngineNetwork): boolean {
  return (Labels?.[NETWORK_LABEL] ?? Labels?.[GUARD_LABEL]) !== undefined;
}

/** Whether `ref` is the network's name, or the start of its id. */
export function isNamedBy({ id, name }: Pick<Carrier, 'id' | 'name'>, ref: string): boolean {
  return name === ref || id.startsWith(ref);
}

/** The carriers that the engine has, after those that the node remembers. */
export async function listCarriers({ engine, request, node }: CarrierContext): Promise<Carrier[]> {
  const path = `/networks?filters=${encodeURIComponent(JSON.stringify({ label: [NETWORK_LABEL] }))}`;
  const found = (await engine.find<EngineNetwork[]>(path, request.version, request.signal)) ?? [];
  const present = found.map(({ Name, Labels, IPAM }) => ({
    engineName: Name,
    id: Labels?.[NETWORK_LABEL] ?? '',
    name: parseEngineName(Name)?.name ?? Name,
    gateways: (IPAM?.Config ?? []).flatMap(({ Gateway }) => Gateway ?? []),
  }));
  return [...Array.from(node().carried, ([engineName, one]) => ({ ...one, engineName })), ...present];
}

/** The engine's network of exactly this name, unless it is one of the engine's own Swarm mode. */
export async function localNetwork(
  { engine, request }: NetworkContext,
  name: string,
): Promise<EngineNetwork | null> {
  const found = (await engine?.json(
    networkPath(name),
    request.version,
    request.signal,
  )) as EngineNetwork | null;
  return found?.Name === name && found.Scope !== 'swarm' && !isCarrier(found) ? found : null;
}

/** Asks the cluster only if `scope` allows. The engine applies the scope to its own networks. */
export async function findNetwork(context: NetworkContext, ref: string, scope = ''): Promise<FoundNetwork> {
  const { engine, request } = context;
  if (scope !== 'swarm' && (await localNetwork(context, ref)) !== null) return { kind: 'engine' };
  const network = ['', 'swarm'].includes(scope) ? await clusterNetwork(context, ref) : null;
  if (network !== null) return { kind: 'cluster', network };
  const other = await engine?.find<EngineNetwork>(networkPath(ref), request.version, request.signal);
  if (other && isCarrier(other)) throw networkNotFound(ref);
  return { kind: other ? 'engine' : 'unknown' };
}

export async function clusterNetwork(context: NetworkContext, ref: string): Promise<Network | null> {
  try {
    return await context.swarm.call('network.inspect', { ref }, context.request.signal);
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return null;
    if (!hasCode(error, 'NOT_A_MANAGER')) throw error;
    // A shorter start of an id may be the name of a network that this worker is not on.
    const isMeant = ({ id, spec }: Network): boolean =>
      spec.name === ref || (ref.length >= 12 && id.startsWith(ref));
    return joinedNetworks(context).find(isMeant) ?? null;
  }
}

/** On a worker only those that it is on, as in Docker. */
export async function clusterNetworks(context: NetworkContext): Promise<readonly Network[]> {
  try {
    return await context.swarm.call('network.list', { stack: null }, context.request.signal);
  } catch (error) {
    if (hasCode(error, 'NOT_A_MANAGER')) return joinedNetworks(context);
    throw error;
  }
}

function joinedNetworks({ engine, node }: NetworkContext): Network[] {
  return engine === null ? [] : Array.from(node().networks.values(), asNetwork);
}

/** A worker is not told a network's labels or its age. */
function asNetwork(assigned: AssignedNetwork): Network {
  const {
    id,
    subnet,
    vni,
    driver = 'overlay',
    options = {},
    attachable = false,
    gateway: _own,
    ...same
  } = assigned;
  const ipv6 = assigned.subnet6 !== undefined;
  return {
    id,
    meta: NEW_META,
    subnet,
    vni,
    spec: { ...same, driver, driverOptions: options, attachable, ipv6, labels: {} },
  };
}
