/** The `/swarm/init` and `/swarm/join` routes. */
import { sleep, systemClock } from '../../../base/clock.ts';
import { SwarmdError } from '../../../base/errors.ts';
import type { InfoView } from '../../../model/api.ts';
import { defaultClusterSpec } from '../../../model/defaults.ts';
import type { ClusterSpec } from '../../../model/spec.ts';
import { withEcho } from '../convert/echo.ts';
import { DockerError, SWARM_LOCKED } from '../errors.ts';
import { type DockerResponse, type DockerRequest, readBody, type SwarmCalls } from '../request.ts';
import { initRequest, joinRequest } from '../schema.ts';
import { changeCluster, clusterWarnings, withIgnored, withSettings } from './swarm.ts';
import { compact, omitEmptyObject, omitZero } from '../convert/values.ts';
import { largeIntegersOf } from '../convert/large-integers.ts';
import type { SwarmSettings } from '../convert/substitute-rules.ts';
import type { Decoded } from '../go-json.ts';
import { omitEmptyList } from '../../../base/compact.ts';

const ALREADY_MEMBER =
  'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.';

/** The docker CLI's default, which is treated as unset so that the daemon's own option applies. */
const CLI_DEFAULT_LISTEN = '0.0.0.0:2377';

/** The same join timeout as Docker's. */
const REGISTRATION_MS = 20_000;
const REGISTRATION_POLL_MS = 25;

interface NodeSettings {
  readonly ListenAddr?: string;
  readonly AdvertiseAddr?: string;
  readonly DataPathAddr?: string;
  readonly Availability?: string;
}

function nodeSettingsOf({ ListenAddr, AdvertiseAddr, DataPathAddr, Availability }: NodeSettings) {
  return {
    listen: ListenAddr === CLI_DEFAULT_LISTEN ? null : (omitZero(ListenAddr) ?? null),
    advertise: omitZero(AdvertiseAddr) ?? null,
    dataPath: omitZero(DataPathAddr) ?? null,
    availability: omitZero(Availability) ?? null,
  };
}

async function requireNoCluster(swarm: SwarmCalls, signal: AbortSignal): Promise<void> {
  const { role, isLocked } = await swarm.info(signal);
  if (isLocked === true) throw new DockerError(503, SWARM_LOCKED);
  if (role !== 'none') throw new DockerError(503, ALREADY_MEMBER);
}

export async function initSwarm(swarm: SwarmCalls, request: DockerRequest): Promise<DockerResponse> {
  const { signal } = request;
  const body = readBody(request, initRequest);
  const force = body.ForceNewCluster === true;
  if (!force) await requireNoCluster(swarm, signal);
  const settings = swarmSettingsOf(body);
  const large = largeIntegersOf(initRequest, request.body);
  const hasRoot = omitZero(body.Spec?.CAConfig?.SigningCACert) !== undefined;
  const requested = async (stored: ClusterSpec, isEmpty = false): Promise<ClusterSpec> => {
    const ignored = { SigningCACert: hasRoot, ForceNewCluster: isEmpty };
    return await withIgnored(
      await withSettings(stored, settings, large, swarm, signal),
      ignored,
      swarm,
      signal,
    );
  };
  const fresh: ClusterSpec = {
    ...defaultClusterSpec,
    defaultAddressPool: omitEmptyList(body.DefaultAddrPool) ?? defaultClusterSpec.defaultAddressPool,
    subnetSize: omitZero(body.SubnetSize) ?? defaultClusterSpec.subnetSize,
  };
  const echo = { ForceRotate: omitZero(body.Spec?.CAConfig?.ForceRotate) };
  const spec = await requested(await withEcho(fresh, echo, swarm, signal), force);
  const recovered = force ? await recover(swarm, body, signal) : null;
  const { nodeId } =
    recovered ?? (await swarm.call('node.init', { ...nodeSettingsOf(body), force: false, spec }, signal));
  await untilRegistered(swarm, signal);
  const stored = recovered === null ? spec : await changeCluster(swarm, signal, requested);
  return { status: 200, body: nodeId, warnings: clusterWarnings({ spec: stored }) };
}

/** Continues the node's cluster with this node as its only manager. Null if the node has no data of a cluster. */
async function recover(swarm: SwarmCalls, node: NodeSettings, signal: AbortSignal): Promise<InfoView | null> {
  try {
    return await swarm.call('node.init', { ...nodeSettingsOf(node), force: true, spec: null }, signal);
  } catch (error) {
    if (error instanceof SwarmdError && error.details['isFresh'] === true) return null;
    throw error;
  }
}

/** Go's clients send empty values for what the user did not set. Those must not reset a recovered cluster. */
function swarmSettingsOf({
  Spec = {},
  AutoLockManagers,
  DataPathPort,
}: Decoded<typeof initRequest>): SwarmSettings {
  const { EncryptionConfig, TaskDefaults, Labels } = Spec;
  const locks = AutoLockManagers === true || EncryptionConfig?.AutoLockManagers === true;
  return compact<SwarmSettings>({
    Spec: compact<SwarmSettings['Spec']>({
      ...Spec,
      Labels: omitEmptyObject(Labels),
      TaskDefaults: TaskDefaults?.LogDriver?.Name ? TaskDefaults : undefined,
      EncryptionConfig: locks ? { AutoLockManagers: true } : undefined,
    }),
    DataPathPort: omitZero(DataPathPort),
  });
}

export async function joinSwarm(swarm: SwarmCalls, request: DockerRequest): Promise<DockerResponse> {
  const { signal } = request;
  const body = readBody(request, joinRequest);
  await requireNoCluster(swarm, signal);
  const { RemoteAddrs: remotes = [], JoinToken: token = '' } = body;
  if (remotes.length === 0) throw new DockerError(400, 'at least 1 RemoteAddr is required to join');
  await swarm.call('node.join', { ...nodeSettingsOf(body), token, remotes }, signal);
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
