/**
 * Creates containers on attachable cluster networks: `docker run --network NETWORK`.
 *
 * The engine does not know these networks, and the managers allocate addresses only to existing containers. So
 * the container is created without them and connected before the client gets the response. If connecting fails,
 * the container is removed.
 */
import { readFile } from 'node:fs/promises';
import { hasCode } from '../../../base/errors.ts';
import { NDOTS_LABEL } from '../../../model/attached-container.ts';
import type { Labels } from '../../../model/meta.ts';
import { DEFAULT_BRIDGE } from '../../../model/network/predefined-networks.ts';
import {
  engineDnsOptions,
  ndotsOf,
  parseEngineDns,
  parseResolvConf,
} from '../../../model/network/resolv-conf.ts';
import { DockerError } from '../errors.ts';
import { parseExactly } from '../exact-json.ts';
import { type DockerResponse, readBody } from '../request.ts';
import { containerCreate } from '../schema.ts';
import { clusterRef, connectContainer, joinedNetwork, release } from './connect.ts';
import {
  type Endpoint,
  type HostConfig,
  isDefaultMode,
  type Requested,
  REQUESTED_LABEL,
} from './descriptions.ts';
import { type EngineContext, networkPath } from './lookup.ts';

const CLEAN_UP_MS = 60_000;

/** The fields of a create request that are rewritten; the rest is passed to the engine unchanged. */
interface CreateBody {
  readonly Labels?: Labels | null;
  readonly HostConfig?: HostConfig | null;
  readonly NetworkingConfig?: {
    readonly EndpointsConfig?: Readonly<Record<string, Endpoint | null>> | null;
  } | null;
}

/** A network that the container is to be on. */
interface Join {
  /** As the client wrote it. */
  readonly name: string;
  /** Null for a network of the engine. */
  readonly ref: string | null;
  readonly endpoint: Endpoint | null | undefined;
}

/** Returns null if all networks belong to the engine. `url` is the request's path and query, without the version. */
export async function createOnClusterNetworks(
  context: EngineContext,
  url: string,
): Promise<DockerResponse | null> {
  const { HostConfig: host, NetworkingConfig: networking } = readBody(context.request, containerCreate);
  if (host === undefined && networking === undefined) return null;
  const body = parseExactly(context.request.body.toString()) as CreateBody;
  const joins = await joinsOf(context, host?.NetworkMode ?? '', body);
  const [first, ...others] = joins;
  if (first === undefined || joins.every(({ ref }) => ref === null)) return null;
  const { name, ref, endpoint } = first;
  if (ref === null) {
    const NetworkingConfig = { EndpointsConfig: endpoint ? { [name]: endpoint } : {} };
    return await create(context, url, { ...body, NetworkingConfig }, others, false);
  }
  const gateway = (): string | undefined => joinedNetwork(context, ref)?.gateway.split('/')[0];
  const attempt = async (known: string | undefined, all: readonly Join[]): Promise<DockerResponse> =>
    await create(context, url, await onDefaultBridge(body, name, known), all, true);
  if (gateway() !== undefined) return await attempt(gateway(), joins);
  // The gateway is the container's DNS server. A node gets one only with its first container, which is therefore
  // created twice.
  const trial = await attempt(undefined, [first]);
  if (trial.status !== 201) return trial;
  const known = gateway();
  await removeContainer(context, idOf(trial));
  return await attempt(known, joins).finally(() => release(context, ref, idOf(trial)));
}

/** The networks, with that of the network mode first. A client may name that one by its id and by its name. */
async function joinsOf(
  context: EngineContext,
  mode: string,
  { NetworkingConfig }: CreateBody,
): Promise<Join[]> {
  const joinOf = async ([name, endpoint]: readonly [string, Join['endpoint']]): Promise<Join> => ({
    name,
    endpoint,
    ref: await clusterRef(context, name, true).catch((error: unknown) => {
      throw asBadRequest(error, name);
    }),
  });
  const listed = await Promise.all(Object.entries(NetworkingConfig?.EndpointsConfig ?? {}).map(joinOf));
  // The default mode adds no network to those that are listed.
  if (isDefaultMode(mode))
    return listed.toSorted((a, b) => Number(isDefaultMode(b.name)) - Number(isDefaultMode(a.name)));
  const main = listed.find(({ name }) => name === mode) ?? (await joinOf([mode, undefined]));
  const same = listed.filter(
    ({ name, ref, endpoint }) =>
      [mode, 'default'].includes(name) || endpoint?.NetworkID === mode || (ref !== null && ref === main.ref),
  );
  return [
    { ...main, endpoint: main.endpoint ?? same[0]?.endpoint },
    ...listed.filter((one) => !same.includes(one)),
  ];
}

async function onDefaultBridge(
  body: CreateBody,
  NetworkMode: string,
  gateway: string | undefined,
): Promise<CreateBody> {
  const { Dns, DnsOptions = null } = body.HostConfig ?? {};
  const options = await dnsOptions(DnsOptions ?? []);
  const ndots = ndotsOf(options) ?? 0;
  return {
    ...body,
    Labels: {
      ...body.Labels,
      ...(ndots !== 0 && { [NDOTS_LABEL]: String(ndots) }),
      ...(gateway && {
        [REQUESTED_LABEL]: JSON.stringify({ gateway, NetworkMode, DnsOptions } satisfies Requested),
      }),
    },
    HostConfig: {
      ...body.HostConfig,
      NetworkMode: 'default',
      // They are in the endpoint too. Here the engine would look for them on the default bridge.
      ...(body.HostConfig?.Links && { Links: null }),
      Dns: [...(gateway === undefined ? [] : [gateway]), ...(Dns ?? [])],
      DnsOptions: engineDnsOptions(options),
    },
    NetworkingConfig: { EndpointsConfig: {} },
  };
}

/** The container's own resolver options, else the engine's, else the host's. */
async function dnsOptions(own: readonly string[]): Promise<readonly string[]> {
  if (own.length > 0) return own;
  const read = (path: string): Promise<string> => readFile(path, 'utf8').catch(() => '');
  const { options } = parseEngineDns(await read('/etc/docker/daemon.json'));
  return options.length > 0 ? options : parseResolvConf(await read('/etc/resolv.conf')).options;
}

async function create(
  context: EngineContext,
  url: string,
  body: CreateBody,
  joins: readonly Join[],
  leavesBridge: boolean,
): Promise<DockerResponse> {
  const { engine, request } = context;
  const response = await engine.post(url, body, request.version, request.signal);
  if (response.status !== 201) return response;
  const id = idOf(response);
  const created = response.body as { readonly Warnings?: readonly string[] | null };
  const warnings: string[] = [];
  for (const [index, join] of joins.entries()) {
    try {
      warnings.push(...(await connect(context, id, join)));
      if (index > 0 || !leavesBridge) continue;
      const path = `${networkPath(DEFAULT_BRIDGE)}/disconnect`;
      await engine.post(path, { Container: id, Force: true }, request.version, request.signal);
    } catch (error) {
      await removeContainer(context, id);
      for (const { ref } of joins.slice(0, index)) if (ref !== null) await release(context, ref, id);
      throw asBadRequest(error, join.name);
    }
  }
  if (warnings.length === 0) return response;
  return { ...response, body: { ...created, Warnings: [...(created.Warnings ?? []), ...warnings] } };
}

async function connect(context: EngineContext, id: string, { name, ref, endpoint }: Join): Promise<string[]> {
  if (ref !== null) return await connectContainer(context, ref, id, endpoint);
  const { version, signal } = context.request;
  const body = { Container: id, EndpointConfig: endpoint };
  const response = await context.engine.post(`${networkPath(name)}/connect`, body, version, signal);
  if (response.status === 200) return [];
  const { message = `cannot connect to network ${name}` } = (response.body ?? {}) as { message?: string };
  throw new DockerError(response.status, message);
}

/** After a 404, Docker's client would pull the image. */
function asBadRequest(error: unknown, network: string): unknown {
  if (hasCode(error, 'NOT_FOUND')) return new DockerError(400, `network ${network} not found`);
  return error instanceof DockerError && error.status === 404 ? new DockerError(400, error.message) : error;
}

function idOf({ body }: DockerResponse): string {
  return (body as { readonly Id: string }).Id;
}

/** Removes a container, even if the client has disconnected. */
async function removeContainer({ engine, request }: EngineContext, id: string): Promise<void> {
  await engine.remove(`/containers/${id}?force=1&v=1`, request.version, AbortSignal.timeout(CLEAN_UP_MS));
}
