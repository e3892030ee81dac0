/** `/networks`: cluster networks merged with those of the node's engine. */
import { systemClock } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { containerNames, type InspectedContainer } from '../../../model/attached-container.ts';
import { predefinedNetwork } from '../../../model/network/predefined-networks.ts';
import type { Network } from '../../../model/objects.ts';
import type { NetworkSpec } from '../../../model/spec.ts';
import { connectWithNames, networksChanged } from '../../client-attach.ts';
import { withEcho } from '../convert/echo.ts';
import { DockerError, managerError, NOT_A_MANAGER } from '../errors.ts';
import type { EngineProxy } from '../engine-proxy.ts';
import { type Filters, matchesLabels, matchesOne, parseFilters } from '../filters.ts';
import { networkFromDocker } from '../convert/network.ts';
import { networkToDocker } from '../convert/objects.ts';
import { type DockerResponse, type DockerRequest, param, readBody, type SwarmCalls } from '../request.ts';
import { type DockerNetworkCreate, networkConnect, networkCreate } from '../schema.ts';
import { nameProblem } from '../convert/service-checks.ts';
import { compact, omitEmptyObject, omitZero } from '../convert/values.ts';

const filterKeys = ['dangling', 'driver', 'id', 'label', 'name', 'scope', 'type'] as const;
/** Marks the engine bridges that carry cluster networks, which are hidden from users. */
const OWN_BRIDGE_LABEL = 'swarmd.network';

/** A network as the engine lists it. */
interface EngineNetwork {
  readonly Name?: string;
  readonly Labels?: Readonly<Record<string, string>> | null;
}

export async function listNetworks(
  swarm: SwarmCalls,
  engine: EngineProxy | null,
  request: DockerRequest,
): Promise<Iterable<object>> {
  const text = param(request.query, 'filters');
  const filters = parseFilters(text, filterKeys);
  const own = (await clusterNetworks(swarm, request.signal)).filter((network) =>
    matchesFilters(network, filters),
  );
  const query = text === undefined ? '' : `?filters=${encodeURIComponent(text)}`;
  const isForeign = filters.has('scope') && !matchesOne(filters, 'scope', 'local');
  const local =
    engine === null || isForeign
      ? []
      : await engine.json(`/networks${query}`, request.version, request.signal);
  const visible = ((local ?? []) as EngineNetwork[]).filter(
    ({ Labels }) => !Object.hasOwn(Labels ?? {}, OWN_BRIDGE_LABEL),
  );
  const names = new Set(visible.map(({ Name }) => Name));
  // List the host network only once, although both the cluster and the engine have it.
  const shown = own.filter(({ spec }) => spec.driver !== 'host' || !names.has(spec.name));
  return [...shown.map(networkToDocker), ...visible];
}

const HOST = 'host';
/** The networks that every engine has. Services can use only `host`. */
const predefined: readonly string[] = ['bridge', HOST, 'none'];

/**
 * Resolves a service's network targets to cluster network IDs. Clients refer to the host network by name or by the
 * engine's ID; its cluster object is created on first use.
 */
export async function resolveTargets(
  swarm: SwarmCalls,
  engine: EngineProxy | null,
  targets: readonly string[],
  request: Pick<DockerRequest, 'signal' | 'version'>,
): Promise<ReadonlyMap<string, string>> {
  const { signal, version } = request;
  const resolved = new Map<string, string>();
  if (targets.length === 0) return resolved;
  const networks = await swarm.call('network.list', { stack: null }, signal);
  for (const target of targets) {
    const known = networks.find(({ id, spec }) => id === target || spec.name === target);
    if (known !== undefined) {
      resolved.set(target, known.id);
      continue;
    }
    const path = `/networks/${encodeURIComponent(target)}`;
    const local = predefined.includes(target)
      ? { Name: target }
      : (((await engine?.json(path, version, signal)) ?? null) as EngineNetwork | null);
    if (local === null) throw networkNotFound(target);
    const { Name: name = '' } = local;
    if (name !== HOST) throw notForServices(name);
    const host = networks.find(({ spec }) => spec.name === HOST);
    resolved.set(target, host?.id ?? (await createHostNetwork(swarm, signal)));
  }
  return resolved;
}

function notForServices(name: string): DockerError {
  if (predefined.includes(name)) {
    return new DockerError(
      404,
      `could not find the corresponding predefined swarm network: network ${name} not found`,
    );
  }
  return new DockerError(
    403,
    `The network ${name} cannot be used with services. Only networks scoped to the swarm can be used, such as those created with the overlay driver.`,
  );
}

async function createHostNetwork(swarm: SwarmCalls, signal: AbortSignal): Promise<string> {
  const spec = predefinedNetwork(HOST) as NetworkSpec;
  const { id } = await swarm.call('network.create', { spec }, signal);
  return id;
}

/** The cluster's networks; empty on a worker, which lists only local networks, as in Docker. */
async function clusterNetworks(swarm: SwarmCalls, signal: AbortSignal): Promise<readonly Network[]> {
  try {
    return await swarm.call('network.list', { stack: null }, signal);
  } catch (error) {
    if (error instanceof SwarmdError && error.code === 'NOT_A_MANAGER') return [];
    throw error;
  }
}

function matchesFilters({ id, spec }: Network, filters: Filters): boolean {
  const names = filters.get('name');
  const ids = filters.get('id');
  return (
    (names === undefined || names.some((name) => spec.name.includes(name))) &&
    (ids === undefined || ids.some((part) => id.includes(part))) &&
    matchesOne(filters, 'driver', spec.driver) &&
    matchesOne(filters, 'scope', 'swarm') &&
    matchesOne(filters, 'type', 'custom') &&
    // One node cannot know whether a cluster network is unused.
    matchesOne(filters, 'dangling', 'false') &&
    matchesLabels(filters, 'label', spec.labels)
  );
}

/** Finds a cluster network by ID or name. On null, the engine may still have one. */
export async function findNetwork(
  swarm: SwarmCalls,
  { params, signal }: Pick<DockerRequest, 'params' | 'signal'>,
): Promise<Network | null> {
  try {
    return await swarm.call('network.inspect', { ref: params['id'] ?? '' }, signal);
  } catch (error) {
    const code = error instanceof SwarmdError ? error.code : null;
    if (code === 'NOT_FOUND' || code === 'NOT_A_MANAGER') return null;
    throw error;
  }
}

/** `docker service create --network host` looks for `host` in swarm scope before the cluster has an object for it. */
export async function hostNetworkForServices(
  engine: EngineProxy | null,
  { params, query, version, signal }: DockerRequest,
): Promise<object | null> {
  if (params['id'] !== HOST || param(query, 'scope') !== 'swarm') return null;
  // The engine's own description lists the node's containers.
  if (engine === null) return { Name: HOST, Id: HOST, Scope: 'swarm', Driver: HOST };
  const network = (await engine.json(`/networks/${HOST}`, version, signal)) as object | null;
  return network === null ? null : { ...network, Scope: 'swarm' };
}

export function networkNotFound(id: string): DockerError {
  return new DockerError(404, `network ${id} not found`);
}

/**
 * The cluster's reference for the network in a connect or disconnect request; null for an engine network. A worker
 * cannot look it up, so it assumes a cluster network if the engine has none.
 */
export async function clusterNetworkRef(
  swarm: SwarmCalls,
  engine: EngineProxy,
  request: DockerRequest,
): Promise<string | null> {
  const { params, version, signal } = request;
  const { role } = await swarm.info(signal);
  if (role !== 'worker') return (await findNetwork(swarm, request))?.id ?? null;
  const { id = '' } = params;
  return (await engine.json(`/networks/${encodeURIComponent(id)}`, version, signal)) === null ? id : null;
}

/** Connects a container on this node to a cluster network, or disconnects it. */
export async function connectContainer(
  swarm: SwarmCalls,
  engine: EngineProxy,
  request: DockerRequest,
  ref: string,
  isConnect: boolean,
): Promise<DockerResponse> {
  const { version, signal } = request;
  const body = readBody(request, networkConnect);
  const path = `/containers/${encodeURIComponent(body.Container ?? '')}/json`;
  const inspect = async () => (await engine.json(path, version, signal)) as InspectedContainer | null;
  const found = await inspect();
  if (found === null) throw new DockerError(404, `No such container: ${body.Container ?? ''}`);
  const { nodeId } = await swarm.info(signal);
  const attachment = { ref, node: nodeId, container: found.Id };
  if (isConnect) {
    const address = omitZero(body.EndpointConfig?.IPAMConfig?.IPv4Address) ?? null;
    const names = containerNames(found, body.EndpointConfig?.Aliases ?? []);
    await connectWithNames((one) => swarm.call('network.connect', one, signal), {
      ...attachment,
      address,
      names,
    });
  } else {
    await swarm.call('network.disconnect', attachment, signal);
  }
  await networksChanged(found, inspect, systemClock(), signal);
  return { status: 200 };
}

/**
 * The cluster's reference for a new container's network; null for an engine network. Throws if it is not attachable.
 */
export async function startNetworkRef(
  swarm: SwarmCalls,
  engine: EngineProxy,
  { version, signal }: DockerRequest,
  mode: string,
): Promise<string | null> {
  if (['', 'default', ...predefined].includes(mode) || mode.startsWith('container:')) return null;
  // Check the engine first, so that its networks work without a leader.
  if ((await engine.json(`/networks/${encodeURIComponent(mode)}`, version, signal)) !== null) return null;
  if ((await swarm.info(signal)).role === 'worker') return mode;
  const network = await findNetwork(swarm, { params: { id: mode }, signal });
  if (network === null) return null;
  const { name, attachable, driver } = network.spec;
  if (attachable && driver === 'overlay') return network.id;
  throw new DockerError(
    403,
    `Could not attach to network ${name}: rpc error: code = PermissionDenied desc = network ${name} not manually attachable; create it with --attachable for containers that are not tasks`,
  );
}

/** Whether a create request is for a cluster network. */
export function isClusterNetwork({ Driver, Scope, Ingress }: DockerNetworkCreate): boolean {
  return Driver === 'overlay' || Scope === 'swarm' || Ingress === true;
}

export async function createNetwork(swarm: SwarmCalls, request: DockerRequest): Promise<DockerResponse> {
  const body = readBody(request, networkCreate);
  const spec = await withEcho(networkFromDocker(body), networkEcho(body), swarm, request.signal);
  let networks: readonly Network[];
  try {
    networks = await swarm.call('network.list', { stack: null }, request.signal);
  } catch (error) {
    const isNotManager = error instanceof SwarmdError && error.code === 'NOT_A_MANAGER';
    if (!isNotManager || error.details['isMember'] === false) throw error;
    throw new DockerError(403, NOT_A_MANAGER);
  }
  const isPredefined = spec.driver === 'overlay' && predefinedNetwork(spec.name) !== null;
  if (isPredefined || networks.some((network) => network.spec.name === spec.name)) {
    throw new DockerError(409, `network with name ${spec.name} already exists`);
  }
  const problem = nameProblem(spec.name);
  if (problem !== null) throw managerError('InvalidArgument', problem);
  const ingress = networks.find((network) => network.spec.ingress);
  if (spec.ingress && ingress !== undefined) {
    throw managerError('AlreadyExists', `ingress network (${ingress.id}) is already present`);
  }
  const { id } = await swarm.call('network.create', { spec }, request.signal);
  return { status: 201, body: { Id: id, Warning: '' } };
}

/** The IPAM settings that are only echoed and have no effect; for example, nodes choose their own IPv6 gateways. */
function networkEcho({ IPAM: ipam = {} }: DockerNetworkCreate): object {
  const six = ipam.Config?.find(({ Subnet }) => Subnet?.includes(':') === true);
  const IPv6Config = omitEmptyObject(
    compact<object>({ IPRange: omitZero(six?.IPRange), Gateway: omitZero(six?.Gateway) }),
  );
  return { IPAMOptions: omitEmptyObject(ipam.Options), IPv6Config };
}

/** Removes a network of the cluster. */
export async function removeNetwork(
  swarm: SwarmCalls,
  network: Network,
  signal: AbortSignal,
): Promise<DockerResponse> {
  if (network.spec.ingress) await requireUnused(swarm, signal);
  await swarm.call('network.remove', { ref: network.id }, signal);
  return { status: 204 };
}

async function requireUnused(swarm: SwarmCalls, signal: AbortSignal): Promise<void> {
  const services = await swarm.call('service.list', { stack: null }, signal);
  const user = services.find(
    ({ spec }) =>
      spec.endpoint.ports.some((port) => port.publishMode === 'ingress') || spec.routes !== undefined,
  );
  if (user === undefined) return;
  throw managerError(
    'FailedPrecondition',
    `ingress network cannot be removed because service ${user.id} depends on it`,
  );
}
