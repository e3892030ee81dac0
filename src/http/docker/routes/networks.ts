/** `/networks`: cluster networks merged with those of the node's engine. */
import { SwarmdError } from '../../../base/errors.ts';
import { NETWORK_LABEL } from '../../../model/network/engine-names.ts';
import { builtinNetwork, isBuiltinNetwork } from '../../../model/network/predefined-networks.ts';
import type { Network } from '../../../model/objects.ts';
import { withEcho } from '../convert/echo.ts';
import { DockerError, managerError, NOT_A_MANAGER } from '../errors.ts';
import type { EngineProxy } from '../engine-proxy.ts';
import { booleanFilter, type Filters, matchesLabels, matchesOne, parseFilters } from '../filters.ts';
import { isIgnoredOption, networkFromDocker } from '../convert/network.ts';
import { networkToDocker } from '../convert/objects.ts';
import { decodeBody } from '../go-json.ts';
import { describeNetwork } from '../networks/inspect.ts';
import {
  clusterNetwork,
  clusterNetworks,
  type EngineNetwork,
  findNetwork,
  isCarrier,
  localNetwork,
  type NetworkContext,
  networkNotFound,
  networkPath,
} from '../networks/lookup.ts';
import { unusedNetworks } from '../networks/prune.ts';
import { type DockerResponse, type DockerRequest, param, readBody, type SwarmCalls } from '../request.ts';
import { type DockerNetworkCreate, networkCreate } from '../schema.ts';
import { nameProblem } from '../convert/service-checks.ts';
import { compact, omitEmptyObject, omitZero } from '../convert/values.ts';
import type { NetworkSpec } from '../../../model/spec.ts';
import { attachRefusal } from '../../../model/attached-container.ts';

const filterKeys = ['dangling', 'driver', 'id', 'label', 'name', 'scope', 'type'] as const;

export async function listNetworks(context: NetworkContext): Promise<Iterable<object>> {
  const { engine, request } = context;
  const text = param(request.query, 'filters');
  const filters = parseFilters(text, filterKeys);
  const matchesUse = await danglingFilter(context, filters);
  const own = (await clusterNetworks(context)).filter(
    // The engine lists the built-in networks.
    (one) =>
      (engine === null || !isBuiltinNetwork(one.spec)) && matchesFilters(one, filters) && matchesUse(one),
  );
  const query = text === undefined ? '' : `?filters=${encodeURIComponent(text)}`;
  const local = matchesOne(filters, 'scope', 'local')
    ? await engine?.json(`/networks${query}`, request.version, request.signal)
    : [];
  return [
    ...own.map(networkToDocker),
    ...((local ?? []) as EngineNetwork[]).filter((one) => !isCarrier(one)),
  ];
}

async function danglingFilter(context: NetworkContext, filters: Filters): Promise<(one: Network) => boolean> {
  const wanted = booleanFilter(filters, 'dangling');
  if (wanted === undefined) return () => true;
  const unused = new Set((await unusedNetworks(context)).map(({ id }) => id));
  return ({ id }) => unused.has(id) === wanted;
}

/**
 * Resolves a service's network targets to cluster network IDs. Clients refer to a built-in network by name or by
 * the engine's ID; its cluster object is created on first use.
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
    const local =
      builtinNetwork(target) === null
        ? ((await engine?.json(networkPath(target), version, signal)) as EngineNetwork | null)
        : { Id: target, Name: target };
    if (!local || isCarrier(local)) throw networkNotFound(target);
    const spec = builtinForServices(local.Name);
    if (spec === null) throw notForServices(local.Name);
    const existing = networks.find((one) => one.spec.name === spec.name);
    resolved.set(target, (existing ?? (await swarm.call('network.create', { spec }, signal))).id);
  }
  return resolved;
}

function builtinForServices(name: string): NetworkSpec | null {
  const spec = builtinNetwork(name);
  return spec?.driver === 'null' ? null : spec;
}

function notForServices(name: string): DockerError {
  if (builtinNetwork(name) !== null) {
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

/**
 * Docker takes a regular expression. One that backtracks would let a viewer stall the daemon, so only `^`, `$`,
 * `.*` and `|` have a meaning.
 */
function matchesPattern(pattern: string, text: string): boolean {
  return pattern.split('|').some((choice) => {
    let at = 0;
    return choice.split('.*').every((escaped) => {
      const part = escaped.replaceAll('\\', '');
      const found = `^${text}$`.indexOf(part, at);
      at = found + part.length;
      return found !== -1;
    });
  });
}

function matchesFilters({ id, spec }: Network, filters: Filters): boolean {
  const matches = (key: string, text: string): boolean =>
    filters.get(key)?.some((pattern) => matchesPattern(pattern, text)) ?? true;
  return (
    matches('name', spec.name) &&
    matches('id', id) &&
    matchesOne(filters, 'driver', spec.driver) &&
    matchesOne(filters, 'scope', 'swarm') &&
    matchesOne(filters, 'type', isBuiltinNetwork(spec) ? 'builtin' : 'custom') &&
    matchesLabels(filters, 'label', spec.labels)
  );
}

/** Like the other routes here, it returns null for a request that is the engine's. */
export async function inspectNetwork(context: NetworkContext): Promise<DockerResponse | null> {
  const { engine, request } = context;
  const [ref = '', scope] = [request.params['id'], param(request.query, 'scope')];
  const found = await findNetwork(context, ref, scope);
  if (found.kind === 'cluster') return { status: 200, body: await describeNetwork(context, found.network) };
  // `docker service create --network host` looks in the swarm's scope before the cluster has an object for it.
  if (scope === 'swarm' && builtinForServices(ref) !== null) {
    const local = (await localNetwork(context, ref)) ?? { Name: ref, Id: ref, Driver: ref };
    return { status: 200, body: { ...local, Scope: scope } };
  }
  if (engine === null) throw networkNotFound(ref);
  return null;
}

function nameTaken(name: string): DockerError {
  return new DockerError(409, `network with name ${name} already exists`);
}

/** `hasEngine`: whether the node has one, even if the caller may not use it. */
export async function createNetwork(
  context: NetworkContext,
  hasEngine: boolean,
): Promise<DockerResponse | null> {
  const {
    Name = '',
    Driver,
    Scope,
    Ingress,
    ConfigOnly,
    Labels,
  } = decodeBody(networkCreate, context.request.body);
  const isOfCluster = ConfigOnly !== true && (Driver === 'overlay' || Scope === 'swarm' || Ingress === true);
  if (isOfCluster || !hasEngine) return await createClusterNetwork(context);
  if ((await clusterNetwork(context, Name))?.spec.name === Name) throw nameTaken(Name);
  if (Labels?.[NETWORK_LABEL] !== undefined)
    throw new DockerError(400, `the label ${NETWORK_LABEL} is reserved`);
  return null;
}

async function createClusterNetwork(context: NetworkContext): Promise<DockerResponse> {
  const { swarm, engine, request } = context;
  const body = readBody(request, networkCreate);
  const [ignored, used] = splitOptions(networkFromDocker(body));
  const echo = { ...networkEcho(body), Options: omitEmptyObject(ignored) };
  const spec = await withEcho(used, echo, swarm, request.signal);
  let networks: readonly Network[];
  try {
    networks = await swarm.call('network.list', { stack: null }, request.signal);
  } catch (error) {
    const isNotManager = error instanceof SwarmdError && error.code === 'NOT_A_MANAGER';
    if (!isNotManager || error.details['isMember'] === false) throw error;
    throw new DockerError(403, NOT_A_MANAGER);
  }
  const isBuiltin = spec.driver === 'overlay' && builtinNetwork(spec.name) !== null;
  if (isBuiltin || networks.some((network) => network.spec.name === spec.name)) throw nameTaken(spec.name);
  const problem = nameProblem(spec.name);
  if (problem !== null) throw managerError('InvalidArgument', problem);
  if ((await localNetwork(context, spec.name)) !== null) throw nameTaken(spec.name);
  const { configFrom } = spec;
  if (configFrom !== undefined && engine !== null && !(await localNetwork(context, configFrom))?.ConfigOnly)
    throw new DockerError(404, `configuration network "${configFrom}" does not exist`);
  const { id } = await swarm.call('network.create', { spec }, request.signal);
  const names = Object.keys(ignored).join(', ');
  const refusal = spec.attachable ? attachRefusal(spec) : null;
  const Warning = refusal ?? (names && `these options have no effect in swarmd: ${names}`);
  return { status: 201, body: { Id: id, Warning } };
}

function splitOptions(spec: NetworkSpec): [ignored: NetworkSpec['driverOptions'], used: NetworkSpec] {
  const { ignored = [], used = [] } = Object.groupBy(Object.entries(spec.driverOptions), ([name]) =>
    isIgnoredOption(spec, name) ? 'ignored' : 'used',
  );
  return [Object.fromEntries(ignored), { ...spec, driverOptions: Object.fromEntries(used) }];
}

/** The IPAM settings that are only echoed and have no effect; for example, nodes choose their own IPv6 gateways. */
function networkEcho({ IPAM: ipam = {} }: DockerNetworkCreate): object {
  const six = ipam.Config?.find(({ Subnet }) => Subnet?.includes(':') === true);
  const IPv6Config = omitEmptyObject(
    compact<object>({ IPRange: omitZero(six?.IPRange), Gateway: omitZero(six?.Gateway) }),
  );
  return { IPAMOptions: omitEmptyObject(ipam.Options), IPv6Config };
}

export async function removeNetwork(context: NetworkContext): Promise<DockerResponse | null> {
  const { swarm, engine, request } = context;
  const { id: ref = '' } = request.params;
  const found = await findNetwork(context, ref);
  if (found.kind === 'cluster') {
    await swarm.call('network.remove', { ref: found.network.id }, request.signal);
    return { status: 204 };
  }
  if (engine === null) throw networkNotFound(ref);
  const twin = await clusterNetwork(context, ref);
  if (twin?.spec.name === ref && !isBuiltinNetwork(twin.spec))
    throw new DockerError(400, `network ${ref} is ambiguous (2 matches found based on name); use its id`);
  await requireUnusedConfiguration(context, ref);
  return null;
}

/** The engine cannot tell, because a carrier has a copy of the settings. As in Swarm, only this node's use counts. */
async function requireUnusedConfiguration(
  { engine, request, node }: NetworkContext,
  ref: string,
): Promise<void> {
  const users = [...node().networks.values()].filter(({ configFrom }) => configFrom !== undefined);
  if (users.length === 0) return;
  const local = await engine?.find<EngineNetwork>(networkPath(ref), request.version, request.signal);
  const user = users.find(({ configFrom }) => configFrom === local?.Name);
  if (user !== undefined)
    throw new DockerError(
      403,
      `configuration network "${user.configFrom}" is in use by network ${user.name}`,
    );
}
