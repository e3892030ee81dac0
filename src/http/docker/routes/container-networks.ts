/**
 * Presents cluster networks in the engine's container API. The engine knows only the bridges that carry them on this
 * node.
 *
 * Invariant: no request fails because the managers do not respond.
 */
import { type InspectedContainer, networksOf } from '../../../model/attached-container.ts';
import type { EngineProxy, ResponseHook } from '../engine-proxy.ts';
import type { DockerRequest, SwarmCalls } from '../request.ts';

const NETWORK_LABEL = 'swarmd.network';
/** Longest wait for the managers after a container's removal, milliseconds. The node reports it later in any case. */
const DISCONNECT_WAIT_MS = 3_000;
/** The engine's name for a network of the cluster (`engineNetworkName`). */
const BRIDGE_NAME = /^0?sw-(.+)-[0-9a-z]{8}$/;

interface EngineNetwork {
  readonly Id?: string;
  readonly Name?: string;
  readonly Labels?: Readonly<Record<string, string>> | null;
}

interface Bridge {
  readonly engineId: string;
  readonly engineName: string;
  readonly id: string;
  readonly name: string;
}

async function listBridges(engine: EngineProxy, { version, signal }: DockerRequest): Promise<Bridge[]> {
  const filters = encodeURIComponent(JSON.stringify({ label: [NETWORK_LABEL] }));
  const found = (await engine.json(`/networks?filters=${filters}`, version, signal)) ?? [];
  return (found as readonly EngineNetwork[]).flatMap(({ Id: engineId, Name: engineName = '', Labels }) => {
    const id = Labels?.[NETWORK_LABEL];
    const name = BRIDGE_NAME.exec(engineName)?.[1];
    if (engineId === undefined || id === undefined || name === undefined) return [];
    return [{ engineId, engineName, id, name }];
  });
}

/**
 * Gives the networks in a container's description, or in a list of them, the names and ids that `/networks` shows.
 * Compose recreates a container whose network ids differ from these. The text is edited, because parsing would round
 * 64-bit integers; the patterns cannot match inside a JSON string, where quotes are escaped.
 */
export async function withClusterNetworks(
  engine: EngineProxy,
  request: DockerRequest,
  json: string,
): Promise<string> {
  if (!/"0?sw-/.test(json)) return json;
  const bridges = await listBridges(engine, request);
  const replacements = new Map(
    bridges.flatMap(({ engineId, engineName, id, name }): [string, string][] => [
      [`"${engineName}":{`, `"${name}":{`],
      [`"NetworkID":"${engineId}"`, `"NetworkID":"${id}"`],
    ]),
  );
  return json.replace(/"0?sw-[\w.-]+":\{|"NetworkID":"\w+"/g, (found) => replacements.get(found) ?? found);
}

/**
 * For a request that removes a container: frees its names and addresses before the client gets the response, because
 * the client may remove the network next. Undefined if the container is on no network of the cluster.
 */
export async function disconnectAfterRemoval(
  swarm: SwarmCalls,
  engine: EngineProxy,
  request: DockerRequest,
): Promise<ResponseHook | undefined> {
  const path = `/containers/${encodeURIComponent(request.params['container'] ?? '')}/json`;
  const found = (await engine.json(path, request.version, request.signal)) as InspectedContainer | null;
  const names = networksOf(found).filter((name) => BRIDGE_NAME.test(name));
  if (found === null || names.length === 0) return undefined;
  const bridges = (await listBridges(engine, request)).filter(({ engineName }) => names.includes(engineName));
  const disconnect = async (ref: string): Promise<void> => {
    const signal = AbortSignal.timeout(DISCONNECT_WAIT_MS);
    const { nodeId: node } = await swarm.info(signal);
    await swarm.call('network.disconnect', { ref, node, container: found.Id }, signal);
  };
  return async (body) => {
    await Promise.allSettled(bridges.map(({ id }) => disconnect(id)));
    return body;
  };
}
