/**
 * Creates containers on several networks, at least one of them a cluster network. From API 1.44 on, clients such as
 * Compose list all networks in the create request; the container is created on the first and connected to the others.
 * If connecting fails, the container is removed.
 */
import { hasCode } from '../../../base/errors.ts';
import { type CreateBody, createAttached, removeContainer } from './attached-run.ts';
import type { EngineProxy } from '../engine-proxy.ts';
import { DockerError } from '../errors.ts';
import { connectContainer, startNetworkRef } from './networks.ts';
import { type DockerResponse, type DockerRequest, readBody, type SwarmCalls } from '../request.ts';
import { containerCreate } from '../schema.ts';

function withBody(request: DockerRequest, body: object): DockerRequest {
  return { ...request, body: Buffer.from(JSON.stringify(body)) };
}

/** Returns null if all networks belong to the engine. `url` is the request's path and query, without the version. */
export async function createOnClusterNetworks(
  swarm: SwarmCalls,
  engine: EngineProxy,
  request: DockerRequest,
  url: string,
): Promise<DockerResponse | null> {
  const { version, signal } = request;
  const decoded = readBody(request, containerCreate);
  const mode = decoded.HostConfig?.NetworkMode ?? '';
  const ref = await startNetworkRef(swarm, engine, request, mode);
  const names = Object.keys(decoded.NetworkingConfig?.EndpointsConfig ?? {});
  // A single entry describes the first network, whatever its key.
  const others = names.length > 1 ? names.filter((name) => name !== mode) : [];
  const refs = await Promise.all(others.map((name) => startNetworkRef(swarm, engine, request, name)));
  if (ref === null && refs.every((one) => one === null)) return null;

  const body = JSON.parse(request.body.toString()) as CreateBody;
  const endpoints = body.NetworkingConfig?.EndpointsConfig ?? {};
  const kept = Object.entries(endpoints).filter(([name]) => !others.includes(name));
  const first = { ...body, NetworkingConfig: { EndpointsConfig: Object.fromEntries(kept) } };
  const response =
    ref === null
      ? await engine.post(url, first, version, signal)
      : await createAttached({ swarm, engine, request: withBody(request, first), url, ref });
  if (response.status !== 201) return response;
  const { Id: id } = response.body as { readonly Id: string };
  for (const [index, name] of others.entries()) {
    try {
      await connect(swarm, engine, request, {
        id,
        name,
        ref: refs[index] ?? null,
        endpoint: endpoints[name],
      });
    } catch (error) {
      await removeContainer(engine, id, version);
      // After a 404, Docker's client would pull the image.
      const isUnknown = hasCode(error, 'NOT_FOUND');
      throw isUnknown ? new DockerError(400, `network ${name} not found`) : error;
    }
  }
  return response;
}

async function connect(
  swarm: SwarmCalls,
  engine: EngineProxy,
  request: DockerRequest,
  { id, name, ref, endpoint }: { id: string; name: string; ref: string | null; endpoint: unknown },
): Promise<void> {
  const body = { Container: id, EndpointConfig: endpoint };
  if (ref !== null) {
    await connectContainer(swarm, engine, withBody(request, body), ref, true);
    return;
  }
  const path = `/networks/${encodeURIComponent(name)}/connect`;
  const response = await engine.post(path, body, request.version, request.signal);
  if (response.status === 200) return;
  const { message = `cannot connect to network ${name}` } = (response.body ?? {}) as { message?: string };
  throw new DockerError(response.status === 404 ? 400 : response.status, message);
}
