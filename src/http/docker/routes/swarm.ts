/** The `/swarm` routes: the cluster, its settings and its tokens. */
import { deepEqual } from '../../../base/deep-equal.ts';
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import { isPermitted } from '../../../model/access/permissions.ts';
import type { ClusterView } from '../../../model/api.ts';
import { CERTIFICATE_LIFETIME_MS_MAX, DATA_PATH_PORT } from '../../../model/defaults.ts';
import type { ClusterSpec } from '../../../model/spec.ts';
import { decodedEcho, echoOf, withEcho } from '../convert/echo.ts';
import { commonFields } from '../convert/objects.ts';
import { DockerError, managerError } from '../errors.ts';
import {
  type DockerResponse,
  type DockerRequest,
  flag,
  objectVersion,
  readBody,
  type SwarmCalls,
} from '../request.ts';
import { type DockerSwarmSpec, initRequest, swarmSpec, unlockRequest } from '../schema.ts';
import { trustOf } from '../convert/trust.ts';
import { compact, omitEmptyObject, omitZero, milliseconds, nanoseconds } from '../convert/values.ts';
import { largeEcho, type LargeIntegers, largeIntegersOf, widened } from '../convert/large-integers.ts';
import { raftSettings, swarmRules, type SwarmSettings } from '../convert/substitute-rules.ts';
import { asSent, substituted } from '../convert/substitutes.ts';
import { counter, list, struct, text } from '../go-json.ts';
import { omitEmptyList } from '../../../base/compact.ts';

const CONFLICT_ATTEMPTS = 5;
const SWARM_NAME = 'default';

export function clusterSpecToDocker(spec: ClusterSpec): DockerSwarmSpec {
  const log = spec.logDriver;
  return {
    Name: SWARM_NAME,
    Labels: spec.labels,
    Orchestration: { TaskHistoryRetentionLimit: spec.taskHistoryLimit },
    Raft: raftSettings,
    Dispatcher: { HeartbeatPeriod: nanoseconds(spec.heartbeatMs) ?? 0 },
    CAConfig: {
      NodeCertExpiry: nanoseconds(spec.certificateLifeMs ?? CERTIFICATE_LIFETIME_MS_MAX) ?? 0,
      ...(rotationCounter(spec) === 0 ? {} : { ForceRotate: rotationCounter(spec) }),
    },
    TaskDefaults:
      log === undefined
        ? {}
        : {
            LogDriver: compact<{ Name?: string; Options?: Readonly<Record<string, string>> }>({
              Name: log.name,
              Options: omitEmptyObject(log.options),
            }),
          },
    EncryptionConfig: { AutoLockManagers: spec.autolock === true },
  };
}

/** Converts the requested settings; omitted ones keep their value from `stored`. */
export function clusterSpecFromDocker(spec: DockerSwarmSpec, stored: ClusterSpec): ClusterSpec {
  requireSupported(spec);
  const log = spec.TaskDefaults?.LogDriver;
  const expiryMs = milliseconds(omitZero(spec.CAConfig?.NodeCertExpiry));
  const heartbeatMs = milliseconds(omitZero(spec.Dispatcher?.HeartbeatPeriod));
  if (heartbeatMs !== undefined && heartbeatMs < 0) {
    throw managerError('InvalidArgument', 'heartbeat time period cannot be a negative duration');
  }
  if (expiryMs !== undefined && expiryMs < 3_600_000) {
    throw managerError('InvalidArgument', 'minimum certificate expiry time is: 1h0m0s');
  }
  const lifetimeMs = stored.certificateLifeMs ?? CERTIFICATE_LIFETIME_MS_MAX;
  return compact<ClusterSpec>({
    ...stored,
    labels: spec.Labels ?? stored.labels,
    taskHistoryLimit: spec.Orchestration?.TaskHistoryRetentionLimit ?? stored.taskHistoryLimit,
    heartbeatMs: heartbeatMs ?? stored.heartbeatMs,
    placementStrategy: stored.placementStrategy,
    dockerEcho: stored.dockerEcho,
    historyMaxAgeMs: stored.historyMaxAgeMs,
    historyMaxBytes: stored.historyMaxBytes,
    logDriver:
      spec.TaskDefaults === undefined
        ? stored.logDriver
        : omitZero(log?.Name) === undefined
          ? undefined
          : { name: log?.Name ?? '', options: log?.Options ?? {} },
    autolock:
      omitZero(spec.EncryptionConfig?.AutoLockManagers) ??
      (spec.EncryptionConfig === undefined ? stored.autolock : undefined),
    certificateLifeMs:
      expiryMs === undefined || expiryMs === lifetimeMs ? stored.certificateLifeMs : expiryMs,
  });
}

/** Rejects settings that swarmd would otherwise silently ignore. */
function requireSupported(spec: DockerSwarmSpec): void {
  if ((spec.CAConfig?.ExternalCAs ?? []).length > 0) {
    throw new DockerError(
      501,
      'swarmd signs the certificates of nodes itself; external CAs are not supported',
    );
  }
}

function settingsOf(spec: ClusterSpec): SwarmSettings {
  const settings = { Spec: clusterSpecToDocker(spec), DataPathPort: DATA_PATH_PORT };
  return asSent(swarmRules, settings, echoOf(spec)['Sent']);
}

const initWarnings = {
  ForceNewCluster:
    'ForceNewCluster has no effect: the node had no cluster, so the new cluster is empty. If you expected your services, check the --data-dir of the daemon',
  SigningCACert:
    'SigningCACert has no effect at init: the cluster made its own root certificate. To replace it, run "docker swarm ca --rotate"',
} as const;
const ignoredEcho = struct('echo', { Ignored: list(text) });

/** Notes which fields of an init request had no effect, without their values. The next settings end the note. */
export function withIgnored(
  spec: ClusterSpec,
  fields: Readonly<Record<keyof typeof initWarnings, boolean>>,
  swarm: SwarmCalls,
  signal: AbortSignal,
): Promise<ClusterSpec> {
  const names = Object.entries(fields).flatMap(([name, isIgnored]) => (isIgnored ? name : []));
  return withEcho(spec, { ...echoOf(spec), Ignored: omitEmptyList(names) }, swarm, signal);
}

/** The settings without effect. The responses of `/swarm` have no place for warnings, so `/info` has them. */
export function clusterWarnings({ spec }: Pick<ClusterView, 'spec'>): readonly string[] {
  const { Ignored = [] } = decodedEcho(ignoredEcho, spec);
  const ofInit = Object.entries(initWarnings).flatMap(([name, warning]) =>
    Ignored.includes(name) ? warning : [],
  );
  return [...substituted(swarmRules, settingsOf(spec)).warnings, ...ofInit];
}

/** The cluster without its tokens, as in `/info`. */
export function clusterToDocker(cluster: ClusterView): object {
  const { meta, spec } = cluster;
  const { Spec, DataPathPort } = settingsOf(spec);
  return {
    ...commonFields(cluster.id, meta),
    ...widened(initRequest, { Spec }, decodedEcho(largeEcho, spec).Large),
    TLSInfo: trustOf(cluster),
    RootRotationInProgress: cluster.rootRotation !== undefined,
    DefaultAddrPool: spec.defaultAddressPool,
    SubnetSize: spec.subnetSize,
    DataPathPort,
  };
}

export async function inspectSwarm(
  swarm: SwarmCalls,
  { signal, caller }: DockerRequest,
): Promise<DockerResponse> {
  const cluster = await swarm.call('cluster.inspect', {}, signal);
  const tokens = isPermitted(caller, 'cluster.tokens')
    ? await swarm.call('cluster.tokens', { rotate: null }, signal)
    : { worker: '', manager: '' };
  const JoinTokens = { Worker: tokens.worker, Manager: tokens.manager };
  return { status: 200, body: { ...clusterToDocker(cluster), JoinTokens } };
}

/** The spec with a client's settings, and with their echo. */
export async function withSettings(
  stored: ClusterSpec,
  settings: SwarmSettings,
  large: LargeIntegers,
  swarm: SwarmCalls,
  signal: AbortSignal,
): Promise<ClusterSpec> {
  const earlier = echoOf(stored);
  const { body, sent } = substituted(swarmRules, settings, earlier['Sent']);
  const Large = omitEmptyObject({ ...decodedEcho(largeEcho, stored).Large, ...large });
  const echo = { ...earlier, Sent: omitEmptyObject(sent), Large, Ignored: undefined };
  return await withEcho(clusterSpecFromDocker(body.Spec, stored), echo, swarm, signal);
}

export async function updateSwarm(swarm: SwarmCalls, request: DockerRequest): Promise<DockerResponse> {
  const { query, signal } = request;
  const version = objectVersion(query, 'swarm');
  const body = readBody(request, swarmSpec);
  if ((body.Name ?? SWARM_NAME) !== SWARM_NAME)
    throw new DockerError(400, 'swarm spec must be named "default"');
  const cluster = await swarm.call('cluster.inspect', {}, signal);
  const large = largeIntegersOf(swarmSpec, request.body, 'Spec.');
  const spec = await withSettings(cluster.spec, { Spec: body }, large, swarm, signal);
  await swarm.call('cluster.update', { version, spec }, signal);
  if (flag(query, 'rotateWorkerToken')) await swarm.call('cluster.tokens', { rotate: 'worker' }, signal);
  if (flag(query, 'rotateManagerToken')) await swarm.call('cluster.tokens', { rotate: 'manager' }, signal);
  if (flag(query, 'rotateManagerUnlockKey')) await swarm.call('cluster.unlock-key', { rotate: true }, signal);
  if (requestsNewRoot(body, spec)) {
    await rotateRoot(swarm, body, signal);
    await keepRotationCounter(swarm, body, signal);
  }
  return { status: 200, warnings: substituted(swarmRules, { Spec: body }).warnings };
}

const rotationEcho = struct('echo', { ForceRotate: counter });

/** The stored `ForceRotate` counter. A client requests a new root by changing it. */
function rotationCounter(spec: ClusterSpec): number {
  return decodedEcho(rotationEcho, spec).ForceRotate ?? 0;
}

function requestsNewRoot({ CAConfig: ca = {} }: DockerSwarmSpec, stored: ClusterSpec): boolean {
  const asked = omitZero(ca.ForceRotate) ?? rotationCounter(stored);
  return asked !== rotationCounter(stored) || omitZero(ca.SigningCACert) !== undefined;
}

/** Stores the counter only after the rotation has started, so that a client can retry a rejected rotation. */
async function keepRotationCounter(
  swarm: SwarmCalls,
  body: DockerSwarmSpec,
  signal: AbortSignal,
): Promise<void> {
  const ForceRotate = omitZero(body.CAConfig?.ForceRotate);
  if (ForceRotate === undefined) return;
  await changeCluster(swarm, signal, (stored) =>
    withEcho(stored, { ...echoOf(stored), ForceRotate }, swarm, signal),
  );
}

/** Changes the newest spec. */
export async function changeCluster(
  swarm: SwarmCalls,
  signal: AbortSignal,
  change: (stored: ClusterSpec) => Promise<ClusterSpec>,
): Promise<ClusterSpec> {
  for (let attempt = 1; ; attempt++) {
    const { meta, spec: stored } = await swarm.call('cluster.inspect', {}, signal);
    const spec = await change(stored);
    if (deepEqual(spec, stored)) return spec;
    try {
      await swarm.call('cluster.update', { version: meta.version, spec }, signal);
      return spec;
    } catch (error) {
      // A rotation or a recovery itself changes the cluster object.
      const isConflict = hasCode(error, 'CONFLICT');
      if (!isConflict || attempt === CONFLICT_ATTEMPTS) throw error;
    }
  }
}

async function rotateRoot(
  swarm: SwarmCalls,
  { CAConfig: ca = {} }: DockerSwarmSpec,
  signal: AbortSignal,
): Promise<void> {
  const [certificatePem, keyPem] = [omitZero(ca.SigningCACert), omitZero(ca.SigningCAKey)];
  const root = {
    ...(certificatePem === undefined ? {} : { certificatePem }),
    ...(keyPem === undefined ? {} : { keyPem }),
  };
  await swarm.call('cluster.rotate-root', root, signal);
}

export async function unlockKey(swarm: SwarmCalls, { signal }: DockerRequest): Promise<DockerResponse> {
  const { unlockKey: key } = await swarm.call('cluster.unlock-key', { rotate: false }, signal);
  return { status: 200, body: { UnlockKey: key ?? '' } };
}

export async function unlockSwarm(swarm: SwarmCalls, request: DockerRequest): Promise<DockerResponse> {
  const { signal } = request;
  if ((await swarm.info(signal)).isLocked !== true) throw new DockerError(409, 'swarm is not locked');
  const { UnlockKey: key = '' } = readBody(request, unlockRequest);
  await swarm.call('node.unlock', { key }, signal);
  return { status: 200 };
}

const LEAVE_LAST =
  'You are attempting to leave the swarm on a node that is participating as a manager. Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message. ';

export async function leaveSwarm(
  swarm: SwarmCalls,
  { query, signal }: DockerRequest,
): Promise<DockerResponse> {
  const force = flag(query, 'force');
  const { raft, role, isLocked } = await swarm.info(signal);
  if (role === 'none' && isLocked !== true) throw new DockerError(503, 'This node is not part of a swarm');
  if (!force && raft?.members === 1) throw new DockerError(503, LEAVE_LAST);
  try {
    await swarm.call('node.leave', { force, stay: true }, signal);
  } catch (error) {
    if (error instanceof SwarmdError && error.code === 'FAILED_PRECONDITION') {
      throw new DockerError(503, error.message, { cause: error });
    }
    throw error;
  }
  return { status: 200 };
}
