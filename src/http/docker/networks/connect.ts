/**
 * Connects this node's standalone containers to cluster networks, and disconnects them. The managers record the
 * change and the node's worker applies it. The client gets its response when the engine shows the result.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { hasCode } from '../../../base/errors.ts';
import {
  attachRefusal,
  containerNames,
  type InspectedContainer,
  networksOf,
} from '../../../model/attached-container.ts';
import { parseEngineName } from '../../../model/network/engine-names.ts';
import { builtinNetwork } from '../../../model/network/predefined-networks.ts';
import type { AssignedNetwork, ContainerRecord } from '../../../model/session/messages.ts';
import { connectWithNames } from '../../client-attach.ts';
import type { ResponseHook } from '../engine-proxy.ts';
import { DockerError } from '../errors.ts';
import { type Container, type Endpoint, recordOf, requestedOf } from './descriptions.ts';
import { type EngineContext, findNetwork, isNamedBy, listCarriers } from './lookup.ts';
import { type DockerResponse, readBody } from '../request.ts';
import { networkConnect } from '../schema.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { endpointWarnings, optionsOf } from './endpoint-options.ts';

/** A node that reports a failure gets the time for two more attempts. One that is only busy gets far more. */
const FAILING_WAIT_MS = 20_000;
const BUSY_WAIT_MS = 600_000;
/** Longest wait for the managers after a container's removal. The node reports it later in any case. */
const DISCONNECT_WAIT_MS = 3_000;

type Inspected = Container & InspectedContainer;

/**
 * The cluster's reference for a container's network; null for a network of the engine. A worker does not know
 * all networks, so it leaves the verdict to the managers.
 */
export async function clusterRef(
  context: EngineContext,
  ref: string,
  isJoining: boolean,
): Promise<string | null> {
  if (['', 'default'].includes(ref) || builtinNetwork(ref) !== null || ref.startsWith('container:'))
    return null;
  const found = await findNetwork(context, ref);
  if (found.kind === 'engine') return null;
  const isWorker = (await context.swarm.info(context.request.signal)).role === 'worker';
  if (found.kind !== 'cluster') return isWorker ? ref : null;
  const { id, spec } = found.network;
  const refusal = isJoining && !isWorker ? attachRefusal(spec) : null;
  if (refusal === null) return id;
  throw new DockerError(
    403,
    `Could not attach to network ${spec.name}: rpc error: code = PermissionDenied desc = ${refusal}`,
  );
}

/** `POST /networks/ID/connect` and `disconnect`. Returns null for a network of the engine. */
export async function changeConnection(
  context: EngineContext,
  verb: 'connect' | 'disconnect',
): Promise<DockerResponse | null> {
  const ref = await clusterRef(context, context.request.params['id'] ?? '', verb === 'connect');
  if (ref === null) return null;
  const { Container: container = '', EndpointConfig } = readBody(context.request, networkConnect);
  if (verb === 'connect')
    return { status: 200, warnings: await connectContainer(context, ref, container, EndpointConfig) };
  await disconnectContainer(context, ref, container);
  return { status: 200 };
}

/** Undefined while the node is not on the network. */
export function joinedNetwork({ node }: EngineContext, ref: string): AssignedNetwork | undefined {
  const all = [...node().networks.values()];
  return all.find(({ name }) => name === ref) ?? all.find((one) => isNamedBy(one, ref));
}

function findContainer({ engine, request }: EngineContext, ref: string): Promise<Inspected | null> {
  return engine.find(`/containers/${encodeURIComponent(ref)}/json`, request.version, request.signal);
}

async function requireContainer(context: EngineContext, ref: string): Promise<Inspected> {
  const found = await findContainer(context, ref);
  if (found === null) throw new DockerError(404, `No such container: ${ref}`);
  return found;
}

/** As in Docker, connecting a container again replaces its settings, unless it runs. Returns warnings. */
export async function connectContainer(
  context: EngineContext,
  ref: string,
  container: string,
  endpoint: Endpoint | null | undefined,
): Promise<string[]> {
  const found = await requireContainer(context, container);
  const asked = endpoint?.IPAMConfig?.IPv4Address || undefined;
  const network = joinedNetwork(context, ref);
  const former = network && recordOf(context.node(), network.id, found.Id);
  const options = optionsOf(endpoint ?? {});
  const wanted = {
    ...(options && { options }),
    ...(asked && { asked }),
    names: containerNames(found, endpoint?.Aliases ?? []),
    nameservers: (requestedOf(found) === null ? former?.nameservers : found.HostConfig?.Dns?.slice(1)) ?? [],
  };
  // The node notices only at its next check that the engine has removed a container, as after `run --rm`.
  const holder = network?.containers?.find(({ address }) => address.split('/')[0] === asked);
  if (holder !== undefined && (await findContainer(context, holder.container)) === null)
    await release(context, ref, holder.container);
  try {
    await join(context, ref, found.Id, wanted);
  } catch (error) {
    if (!hasCode(error, 'ALREADY_EXISTS') || former === undefined || found.State?.Running !== false)
      throw error;
    if (!deepEqual([former.asked, former.names, former.options], [asked, wanted.names, options])) {
      await disconnectContainer(context, ref, found.Id);
      await join(context, ref, found.Id, wanted).catch(async (refusal: unknown) => {
        await join(context, ref, found.Id, former);
        throw refusal;
      });
    }
  }
  const record = recordOf(context.node(), joinedNetwork(context, ref)?.id ?? ref, found.Id);
  return record === undefined ? [] : endpointWarnings(endpoint ?? {}, record);
}

async function join(
  context: EngineContext,
  ref: string,
  container: string,
  {
    asked,
    names = [],
    nameservers = [],
    options,
  }: Pick<ContainerRecord, 'asked' | 'names' | 'nameservers' | 'options'>,
): Promise<void> {
  const { swarm, request } = context;
  const { nodeId: node } = await swarm.info(request.signal);
  const params = {
    ref,
    node,
    container,
    address: asked ?? null,
    names,
    nameservers,
    ...(options && { options }),
  };
  await connectWithNames((one) => swarm.call('network.connect', one, request.signal), params);
  try {
    await awaitEngine(context, ref, container, 'join');
  } catch (error) {
    await release(context, ref, container);
    throw error;
  }
}

async function disconnectContainer(context: EngineContext, ref: string, container: string): Promise<void> {
  const { swarm, request } = context;
  const { Id } = await requireContainer(context, container);
  const { nodeId: node } = await swarm.info(request.signal);
  await swarm.call('network.disconnect', { ref, node, container: Id }, request.signal);
  await awaitEngine(context, ref, Id, 'leave');
}

async function awaitEngine(
  context: EngineContext,
  ref: string,
  id: string,
  change: 'join' | 'leave',
): Promise<void> {
  const carries = (engineName: string): boolean => {
    const network = context.node().carried.get(engineName);
    return network !== undefined && isNamedBy(network, ref);
  };
  const startMs = performance.now();
  while (networksOf(await requireContainer(context, id)).some(carries) !== (change === 'join')) {
    const waitedMs = performance.now() - startMs;
    const network = joinedNetwork(context, ref);
    const failure = context.node().failure(network?.id ?? ref, id);
    if (waitedMs > (failure === undefined ? BUSY_WAIT_MS : FAILING_WAIT_MS)) {
      const reason =
        failure?.replaceAll(/\bsw-[\w.-]+/g, (name) => context.node().carried.get(name)?.name ?? name) ??
        "it took too long; see the log of this node's swarmd";
      throw new DockerError(
        503,
        `the container could not ${change} network ${network?.name ?? ref}: ${reason}`,
      );
    }
    // Ever less often, so that many waiting clients do not keep the engine busy.
    await delay(Math.min(50 + waitedMs / 10, 1_000), undefined, { signal: context.request.signal });
  }
}

/** Frees a container's names and address, even if the client has gone. Errors are ignored. */
export async function release({ swarm }: EngineContext, ref: string, container: string): Promise<void> {
  const signal = AbortSignal.timeout(DISCONNECT_WAIT_MS);
  await swarm
    .info(signal)
    .then(({ nodeId: node }) => swarm.call('network.disconnect', { ref, node, container }, signal))
    .catch(() => {});
}

/**
 * For a request that removes a container: frees its names and addresses before the client gets the response,
 * because the client may remove the network next. Undefined if the container is on no network of the cluster.
 */
export async function disconnectAfterRemoval(context: EngineContext): Promise<ResponseHook | undefined> {
  const found = await findContainer(context, context.request.params['container'] ?? '');
  const names = networksOf(found).filter((name) => parseEngineName(name) !== null);
  if (found === null || names.length === 0) return undefined;
  const carriers = (await listCarriers(context)).filter(({ engineName }) => names.includes(engineName));
  return async (body) => {
    await Promise.all(
      Array.from(new Set(carriers.map(({ id }) => id)), (id) => release(context, id, found.Id)),
    );
    return body;
  };
}
