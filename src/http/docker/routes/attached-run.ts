/**
 * Creates containers on attachable cluster networks: `docker run --network NETWORK`.
 *
 * The engine does not know these networks, and the managers allocate addresses only to existing containers. So the
 * container is created without its network and connected before the client gets the response. If connecting fails, the
 * container is removed.
 */
import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { hasCode } from '../../../base/errors.ts';
import {
  containerNames,
  type InspectedContainer,
  NDOTS_LABEL,
  networksOf,
} from '../../../model/attached-container.ts';
import {
  engineDnsOptions,
  ndotsOf,
  parseEngineDns,
  parseResolvConf,
} from '../../../model/network/resolv-conf.ts';
import { connectWithNames } from '../../client-attach.ts';
import type { EngineProxy } from '../engine-proxy.ts';
import { DockerError } from '../errors.ts';
import type { DockerResponse, DockerRequest, SwarmCalls } from '../request.ts';

/** How long a new container may take to join its network. */
export const JOIN_WAIT_MS = 20_000;
const JOIN_POLL_MS = 50;
const CLEAN_UP_MS = 10_000;
/** The engine's default network. */
const DEFAULT_NETWORK = 'bridge';

interface Endpoint {
  readonly IPAMConfig?: { readonly IPv4Address?: string } | null;
  readonly Aliases?: readonly string[] | null;
}

/** The fields of a create request that are rewritten; the rest is passed to the engine unchanged. */
export interface CreateBody {
  readonly Labels?: Readonly<Record<string, string>> | null;
  readonly HostConfig?: {
    readonly NetworkMode?: string;
    readonly Dns?: readonly string[] | null;
    readonly DnsOptions?: readonly string[] | null;
  } | null;
  readonly NetworkingConfig?: { readonly EndpointsConfig?: Readonly<Record<string, Endpoint>> | null } | null;
}

interface EngineNetwork {
  readonly IPAM?: { readonly Config?: readonly { readonly Gateway?: string }[] | null };
}

/** The inputs for creating an attached container. */
interface CreateContext {
  readonly swarm: SwarmCalls;
  readonly engine: EngineProxy;
  readonly request: DockerRequest;
  /** The request's path and query, without the version. */
  readonly url: string;
  /** The cluster network's ID or name. */
  readonly ref: string;
}

/** Creates the container that `request` describes, on the cluster network `ref`. */
export async function createAttached(context: CreateContext): Promise<DockerResponse> {
  const { swarm, engine, request } = context;
  const body = JSON.parse(request.body.toString()) as CreateBody;
  const { nodeId } = await swarm.info(request.signal);
  // The gateway is the container's DNS server. A node gets one only with its first container, which is therefore
  // created twice.
  const known = await gatewaysOf(engine, context.ref, request);
  const first = await attach(context, nodeId, body, known);
  if (first.status !== 201 || known.length > 0) return first.response;
  await removeContainer(engine, first.id, request.version);
  const second = await attach(context, nodeId, body, first.gateways);
  await disconnect(context, nodeId, first.id);
  return second.response;
}

interface Attempt {
  readonly status: number;
  readonly response: DockerResponse;
  readonly id: string;
  readonly gateways: readonly string[];
}

async function attach(
  context: CreateContext,
  nodeId: string,
  body: CreateBody,
  gateways: readonly string[],
): Promise<Attempt> {
  const { swarm, engine, request, url, ref } = context;
  const { version, signal } = request;
  const { NetworkMode: mode = '' } = body.HostConfig ?? {};
  const { [mode]: endpoint, ...others } = body.NetworkingConfig?.EndpointsConfig ?? {};
  const nameservers = body.HostConfig?.Dns ?? [];
  const options = await dnsOptions(body.HostConfig?.DnsOptions ?? []);
  const ndots = ndotsOf(options) ?? 0;
  const dns = { Dns: [...gateways, ...nameservers], DnsOptions: engineDnsOptions(options) };
  const response = await engine.post(
    url,
    {
      ...body,
      ...(ndots === 0 ? {} : { Labels: { ...body.Labels, [NDOTS_LABEL]: String(ndots) } }),
      HostConfig: { ...body.HostConfig, NetworkMode: 'default', ...dns },
      NetworkingConfig: { ...body.NetworkingConfig, EndpointsConfig: others },
    },
    version,
    signal,
  );
  const { Id: id = '' } = (response.body ?? {}) as { readonly Id?: string };
  if (response.status !== 201) return { status: response.status, response, id, gateways: [] };
  try {
    const address = endpoint?.IPAMConfig?.IPv4Address ?? '';
    const attachment = { ref, node: nodeId, container: id, address: address === '' ? null : address };
    const created = (await engine.json(
      `/containers/${id}/json`,
      version,
      signal,
    )) as InspectedContainer | null;
    const names = containerNames(created ?? { Id: id }, endpoint?.Aliases ?? []);
    await connectWithNames((one) => swarm.call('network.connect', one, signal), {
      ...attachment,
      names,
      nameservers,
    });
    const name = await waitForNetwork(engine, id, mode, request);
    const off = { Container: id, Force: true };
    await engine.post(`/networks/${DEFAULT_NETWORK}/disconnect`, off, version, signal);
    const network = (await engine.json(`/networks/${name}`, version, signal)) as EngineNetwork | null;
    return { status: 201, response, id, gateways: gatewaysIn(network) };
  } catch (error) {
    await removeContainer(engine, id, version);
    await disconnect(context, nodeId, id);
    // After a 404, Docker's client would pull the image.
    const isUnknown = hasCode(error, 'NOT_FOUND');
    throw isUnknown ? new DockerError(400, `network ${mode} not found`) : error;
  }
}

/** The container's own resolver options, else the engine's, else the host's. */
async function dnsOptions(own: readonly string[]): Promise<readonly string[]> {
  if (own.length > 0) return own;
  const read = (path: string): Promise<string> => readFile(path, 'utf8').catch(() => '');
  const { options } = parseEngineDns(await read('/etc/docker/daemon.json'));
  return options.length > 0 ? options : parseResolvConf(await read('/etc/resolv.conf')).options;
}

/** Waits until the container is on a network other than the default, and returns the engine's name for it. */
async function waitForNetwork(
  engine: EngineProxy,
  id: string,
  network: string,
  { version, signal }: DockerRequest,
): Promise<string> {
  const untilMs = performance.now() + JOIN_WAIT_MS;
  while (performance.now() < untilMs) {
    const found = (await engine.json(`/containers/${id}/json`, version, signal)) as InspectedContainer | null;
    const name = networksOf(found).find((one) => one !== DEFAULT_NETWORK);
    if (name !== undefined) return name;
    await delay(JOIN_POLL_MS, undefined, { signal });
  }
  throw new DockerError(
    503,
    `the container could not join network ${network} within ${JOIN_WAIT_MS / 1_000} s; see the log of this node's swarmd`,
  );
}

/** This node's gateway addresses on a cluster network; empty if the node is not on it. */
async function gatewaysOf(
  engine: EngineProxy,
  networkId: string,
  { version, signal }: DockerRequest,
): Promise<readonly string[]> {
  const filters = encodeURIComponent(JSON.stringify({ label: [`swarmd.network=${networkId}`] }));
  const found = await engine.json(`/networks?filters=${filters}`, version, signal);
  const [network = null] = (found ?? []) as readonly EngineNetwork[];
  return gatewaysIn(network);
}

function gatewaysIn(network: EngineNetwork | null): readonly string[] {
  const gateways = (network?.IPAM?.Config ?? []).flatMap(({ Gateway: gateway = '' }) => gateway);
  return gateways.filter((gateway) => /^[\d.]+$/.test(gateway));
}

/** Removes a container, even if the client has disconnected. */
export async function removeContainer(engine: EngineProxy, id: string, version: number): Promise<void> {
  await engine.remove(`/containers/${id}?force=1&v=1`, version, AbortSignal.timeout(CLEAN_UP_MS));
}

/** Disconnects a removed container. If this fails, the node notices the removal by itself. */
async function disconnect({ swarm, ref }: CreateContext, node: string, container: string): Promise<void> {
  await swarm
    .call('network.disconnect', { ref, node, container }, AbortSignal.timeout(CLEAN_UP_MS))
    .catch(() => {});
}
