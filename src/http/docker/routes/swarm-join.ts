/** The `/swarm/init` and `/swarm/join` routes. */
import { sleep, systemClock } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { DATA_PATH_PORT, defaultClusterSpec } from '../../../model/defaults.ts';
import type { ClusterSpec } from '../../../model/spec.ts';
import { withEcho } from '../convert/echo.ts';
import { DockerError, SWARM_LOCKED } from '../errors.ts';
import { type DockerResponse, type DockerRequest, readBody, type SwarmCalls } from '../request.ts';
import { initRequest, joinRequest } from '../schema.ts';
import { clusterSpecFromDocker, DOCKERS_DATA_PATH_PORT } from './swarm.ts';
import { given, some } from '../convert/values.ts';

const ALREADY_MEMBER =
  'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.';

/** The docker CLI's default, which is treated as unset so that the daemon's own option applies. */
const CLIENTS_LISTEN = '0.0.0.0:2377';

/** The same join timeout as Docker's. */
const REGISTRATION_MS = 20_000;
const REGISTRATION_POLL_MS = 25;

interface Place {
  readonly ListenAddr?: string;
  readonly AdvertiseAddr?: string;
  readonly DataPathAddr?: string;
  readonly Availability?: string;
}

function placeOf({ ListenAddr, AdvertiseAddr, DataPathAddr, Availability }: Place) {
  return {
    listen: ListenAddr === CLIENTS_LISTEN ? null : (given(ListenAddr) ?? null),
    advertise: given(AdvertiseAddr) ?? null,
    dataPath: given(DataPathAddr) ?? null,
    availability: given(Availability) ?? null,
  };
}

async function requireNoCluster(swarm: SwarmCalls, signal: AbortSignal): Promise<void> {
  const { role, isLocked } = await swarm.info(signal);
  if (isLocked === true) throw new DockerError(503, SWARM_LOCKED);
  if (role !== 'none') throw new DockerError(503, ALREADY_MEMBER);
}

export async function initSwarm(swarm: SwarmCalls, request: DockerRequest): Promise<DockerResponse> {
  const { signal } = request;
  const asked = readBody(request, initRequest);
  const force = asked.ForceNewCluster === true;
  if (!force) await requireNoCluster(swarm, signal);
  const port = given(asked.DataPathPort) ?? DATA_PATH_PORT;
  if (port !== DATA_PATH_PORT && port !== DOCKERS_DATA_PATH_PORT) {
    const message = `swarmd carries traffic between tasks on port ${DATA_PATH_PORT}, not on ${port}`;
    throw new DockerError(400, message);
  }
  const wanted = clusterSpecFromDocker(
    {
      ...asked.Spec,
      ...(asked.AutoLockManagers === true ? { EncryptionConfig: { AutoLockManagers: true } } : {}),
    },
    defaultClusterSpec,
  );
  const settings: ClusterSpec = {
    ...wanted,
    defaultAddressPool: some(asked.DefaultAddrPool) ?? wanted.defaultAddressPool,
    subnetSize: given(asked.SubnetSize) ?? wanted.subnetSize,
  };
  const echo = {
    DefaultAddrPool: some(asked.DefaultAddrPool),
    ForceRotate: given(asked.Spec?.CAConfig?.ForceRotate),
  };
  const spec = await withEcho(settings, echo, swarm, signal);
  const { nodeId } = await swarm.call(
    'node.init',
    { ...placeOf(asked), force, spec: force ? null : spec },
    signal,
  );
  await untilRegistered(swarm, signal);
  return { status: 200, body: nodeId };
}

export async function joinSwarm(swarm: SwarmCalls, request: DockerRequest): Promise<DockerResponse> {
  const { signal } = request;
  const asked = readBody(request, joinRequest);
  await requireNoCluster(swarm, signal);
  const { RemoteAddrs: remotes = [], JoinToken: token = '' } = asked;
  if (remotes.length === 0) throw new DockerError(400, 'at least 1 RemoteAddr is required to join');
  await swarm.call('node.join', { ...placeOf(asked), token, remotes }, signal);
  await untilRegistered(swarm, signal);
  return { status: 200 };
}

/**
 * Waits until the leader has stored the node's description. Clients typically read and update the node next, which
 * conflicts if that write comes in between. On timeout it returns anyway, because the node is already a member.
 */
async function untilRegistered(swarm: SwarmCalls, signal: AbortSignal): Promise<void> {
  const clock = systemClock();
  const deadlineMs = clock.monotonicMs() + REGISTRATION_MS;
  while (!(await isRegistered(swarm, signal)) && clock.monotonicMs() < deadlineMs)
    await sleep(clock, REGISTRATION_POLL_MS, signal);
}

async function isRegistered(swarm: SwarmCalls, signal: AbortSignal): Promise<boolean> {
  const { role, nodeId, managers } = await swarm.info(signal);
  // The node has left in the meantime.
  if (role === 'none') return true;
  // The list of managers is the first message of a session, which opens after that write.
  if (managers.length === 0) return false;
  if (role === 'worker') return true;
  try {
    return (await swarm.call('node.inspect', { ref: nodeId }, signal)).status.state === 'ready';
  } catch (error) {
    // A manager that joins cannot read the state until the leader has added it.
    if (error instanceof SwarmdError && !signal.aborted) return false;
    throw error;
  }
}
