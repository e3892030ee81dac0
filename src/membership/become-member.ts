/**
 * How a node becomes a member: by creating a cluster, by joining one, or by resuming from its data directory.
 * Invariant: the identity is written only after the cluster has accepted the node; the next attempt removes whatever a
 * failed one left.
 */
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { join as joinPath } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { timesOf } from '../base/steady-time.ts';
import { type Clock, systemClock } from '../base/clock.ts';
import { errorMessage, failedPrecondition, invalidArgument, SwarmdError } from '../base/errors.ts';
import { SUPPORTED_FEATURE_LEVEL } from '../base/feature-level.ts';
import type { Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import { initialActions } from '../manager/cluster/initial-state.ts';
import { newRaftId } from '../manager/cluster/membership/raft-id.ts';
import type { Manager } from '../manager/manager.ts';
import type { ManagerOptions } from '../manager/options.ts';
import { nodeReference } from '../manager/state/node-reference.ts';
import { defaultClusterSpec } from '../model/defaults.ts';
import { type ClusterId, newId, type NodeId } from '../model/ids.ts';
import type { JoinResponse, JoinRequest } from '../model/session/messages.ts';
import { createCertificateAuthority, issueNodeCertificate } from '../pki/certificate-authority.ts';
import { describeJoinTokenRefusal, parseJoinToken } from '../pki/join-token.ts';
import { generatePrivateKey } from '../pki/key-pair.ts';
import { createSigningRequest } from '../pki/signing-request.ts';
import { formatAddress } from '../rpc/address.ts';
import { connect } from '../rpc/client.ts';
import { hasExpired, readState, renewExpired } from './identity/expired-certificate.ts';
import { restoreFromBackup } from './recovery/from-backup.ts';
import {
  defaultAddressPool,
  hostNetworks,
  reservePort,
  resolveAdvertiseHost,
} from './addresses/addresses.ts';
import { rejectCopy } from './identity/duplicates.ts';
import { hostAddresses } from './addresses/host-addresses.ts';
import {
  firstAddresses,
  hasMoved,
  movedIdentity,
  offeredAddresses,
  withDataPath,
} from './identity/address-change.ts';
import { upToDate } from './identity/address-watcher.ts';
import {
  type Credentials,
  removeIdentity,
  type Identity,
  type StoredIdentity,
  readIdentity,
} from './identity/identity.ts';
import type { KeyLock } from './identity/key-file.ts';
import { rejectNewerData } from './data-dir/newer-data.ts';
import type { NodeOptions, StartMode } from './options.ts';

/** A node's identity, ready to start. `isNew`, `isChanged`: the identity, or a part of it, is not saved yet. */
export interface Membership {
  readonly identity: Identity;
  readonly credentials: Credentials;
  /** Absent if the keys are not locked. */
  readonly lock?: KeyLock;
  readonly start: ManagerOptions['start'];
  readonly isNew: boolean;
  readonly isChanged?: boolean;
  /** Its addresses differ from those of its last run. */
  readonly isMoved?: boolean;
}

/** A clock that is earlier has never been set. */
const CLOCK_MIN_MS = Date.UTC(2025, 0, 1);
const JOIN_TIMEOUT_MS = 20_000;
const JOIN_ATTEMPTS_MAX = 3;
const LEAVE_TIMEOUT_MS = 30_000;

/** Loads or creates the node's membership. Every error names the command to use instead. */
export async function becomeMember(
  options: NodeOptions,
  mode: StartMode,
  dependencies: {
    readonly random: Random;
    readonly log: Logger;
    readonly clock?: Clock;
    /** Needed if the stored keys are locked. */
    readonly unlockKey?: string | null;
    /** Removes the tasks and the identity of an earlier membership. */
    abandon(): Promise<void>;
  },
): Promise<Membership> {
  await rejectNewerData(options.dataDir);
  const found = await readIdentity(options.dataDir, dependencies.unlockKey ?? null);
  const now = { ...timesOf(dependencies.clock ?? systemClock()), log: dependencies.log };
  const known = found === null ? null : await renewExpired(options.dataDir, found, now);
  if (known !== null && (mode.kind === 'resume' || mode.kind === 'force-new-cluster')) {
    const { isMoved = false } = await resumed(options, known, { kind: 'resume' });
    await rejectCopy(options.dataDir, known, isMoved, dependencies.log);
  }
  if (mode.kind === 'force-new-cluster') return await survivor(options, known, dependencies.log);
  if (mode.kind === 'resume') {
    if (known !== null) return await resumed(options, known, { kind: known.identity.raftStart ?? 'resume' });
    throw failedPrecondition(
      `the data directory ${options.dataDir} no longer belongs to a cluster: create one with "swarmd init", or join one with "swarmd join"`,
    );
  }
  if (known !== null && mode.kind === 'join' && hasExpired(known, now.nowMs)) {
    now.log.warn('the certificate of this node has expired; joining as a new node', {
      before: known.identity.nodeId,
    });
    await dependencies.abandon();
  } else if (known !== null) {
    throw failedPrecondition(
      `This node is already part of a swarm: ${options.dataDir} belongs to node ${known.identity.nodeId} of cluster ${known.identity.clusterId}. Run it with "swarmd daemon", leave with "swarmd leave --force", or choose another --data-dir`,
    );
  }
  await removeIdentity(options.dataDir);
  if (mode.kind === 'from-backup') {
    const stored = await restoreFromBackup(options, mode.source, dependencies.random, mode.signal);
    return { ...stored, start: { kind: 'resume' }, isNew: true };
  }
  return mode.kind === 'init'
    ? await createCluster(options, dependencies.random)
    : await joinCluster(options, mode, dependencies.log);
}

async function resumed(
  options: NodeOptions,
  known: StoredIdentity,
  start: Membership['start'],
): Promise<Membership> {
  return { ...membershipAt(known, await upToDate(movedIdentity(known.identity, options.move ?? {}))), start };
}

/** The membership with which `known` resumes as `next`, its identity with other addresses. */
export function membershipAt(known: StoredIdentity, next: Identity): Membership {
  const isElsewhere = !isDeepStrictEqual(known.identity.advertise, next.advertise);
  return {
    ...known,
    identity: isElsewhere ? { ...next, hasMoved: true } : next,
    start: { kind: next.raftStart ?? 'resume' },
    isNew: false,
    isChanged: next !== known.identity,
    isMoved: hasMoved(known.identity, next),
  };
}

/** The membership for a forced new cluster. The data directory must belong to a manager. */
async function survivor(
  options: NodeOptions,
  known: StoredIdentity | null,
  log: Logger,
): Promise<Membership> {
  if (known === null) {
    // A new cluster would delete a Raft log that has lost its identity.
    const details = { isFresh: !existsSync(joinPath(options.dataDir, 'raft')) };
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      `the data directory ${options.dataDir} belongs to no cluster, so there is none to force: run "swarmd init" without --force-new-cluster to create one, or give the directory of a manager with --data-dir`,
      { details },
    );
  }
  if (known.identity.role === 'manager') {
    // Forcing writes to the log before any entry is applied, so a state that is too new must be found first.
    await readState(options.dataDir, known, log);
    return await resumed(options, known, { kind: 'force-new-cluster' });
  }
  throw failedPrecondition(
    `node ${known.identity.nodeId} in ${options.dataDir} is a worker and has no copy of the cluster's state; run "swarmd init --force-new-cluster" on a manager`,
  );
}

async function createCluster(options: NodeOptions, random: Random): Promise<Membership> {
  const nowMs = systemClock().nowMs();
  if (nowMs < CLOCK_MIN_MS) {
    throw failedPrecondition(
      `the clock says ${new Date(nowMs).toISOString()}, so the cluster's root certificate would expire early; set the clock first`,
    );
  }
  const listenPort = await reservePort(options.listen.host, options.listen.port);
  const addresses = await upToDate(firstAddresses(options, listenPort, hostAddresses()));
  const clusterId = newId<ClusterId>(random);
  const nodeId = newId<NodeId>(random);
  const raftId = newRaftId(random);
  const authority = await createCertificateAuthority({ clusterId, nowMs });
  const keyPem = await generatePrivateKey();
  const csrPem = await createSigningRequest(keyPem);
  const certificate = await issueNodeCertificate(authority, {
    csrPem,
    nodeId,
    role: 'manager',
    clusterId,
    nowMs,
  });
  if (!certificate.ok)
    throw new SwarmdError('INTERNAL', `failed to issue the first certificate: ${certificate.reason}`);
  const { advertise, dataPathAddress } = addresses;
  const spec = { ...defaultClusterSpec, ...options.clusterSpec };
  const actions = initialActions(
    {
      clusterId,
      nodeId,
      raftId,
      hostname: hostname(),
      address: dataPathAddress,
      hostNetworks: hostNetworks(),
      managerAddress: formatAddress(advertise.host, advertise.port),
      rootCertificatePem: authority.certificatePem,
      rootKeyPem: authority.privateKeyPem,
      labels: options.labels,
      availability: options.availability,
      spec: { ...spec, defaultAddressPool: defaultAddressPool(spec.defaultAddressPool, dataPathAddress) },
    },
    random,
  );
  return {
    identity: {
      format: 1,
      nodeId,
      clusterId,
      role: 'manager',
      raftId,
      ...addresses,
      managers: [],
    },
    credentials: { rootPem: authority.certificatePem, certificatePem: certificate.value, keyPem },
    start: { kind: 'init', actions },
    isNew: true,
  };
}

async function joinCluster(
  options: NodeOptions,
  mode: Extract<StartMode, { kind: 'join' }>,
  log: Logger,
): Promise<Membership> {
  const token = parseJoinToken(mode.token);
  if (!token.ok) throw invalidArgument(describeJoinTokenRefusal(token.reason));
  const listenPort = await reservePort(options.listen.host, options.listen.port);
  const keyPem = await generatePrivateKey();
  const host = hostAddresses();
  const address =
    options.advertise.host === ''
      ? ''
      : resolveAdvertiseHost(options.advertise.host, options.listen.host, host);
  const request: JoinRequest = {
    token: mode.token.trim(),
    csrPem: await createSigningRequest(keyPem),
    address,
    ...(options.dataPathAddress === '' ? { offeredAddresses: offeredAddresses(address, host) } : {}),
    port: options.advertise.port || listenPort,
    hostname: hostname(),
    availability: options.availability,
    featureLevel: SUPPORTED_FEATURE_LEVEL,
  };
  const response = await requestJoin(mode.remote, token.value.digest, request, log);
  const first = firstAddresses(options, listenPort, host, response.observedAddress);
  const { dataPathAddress } = response;
  const addresses = await upToDate(
    dataPathAddress === undefined ? first : withDataPath(first, dataPathAddress, host),
  );
  const managers = [
    formatAddress(mode.remote.host, mode.remote.port),
    ...response.managers.map((peer) => peer.address),
  ];
  return {
    identity: {
      format: 1,
      nodeId: response.nodeId,
      clusterId: response.clusterId,
      role: response.role,
      raftId: response.raftId,
      ...addresses,
      managers: [...new Set(managers)],
    },
    credentials: { rootPem: response.rootPem, certificatePem: response.certificatePem, keyPem },
    start: { kind: 'join' },
    isNew: true,
  };
}

/** Repeats a request whose response was lost. The managers recognize it, so it costs no second use of the token. */
async function requestJoin(
  remote: { readonly host: string; readonly port: number },
  digest: string,
  request: JoinRequest,
  log: Logger,
): Promise<JoinResponse> {
  const signal = AbortSignal.timeout(JOIN_TIMEOUT_MS);
  for (let attempt = 1; ; attempt++) {
    const connection = await connect({
      ...remote,
      credentials: { kind: 'pinned-root', digest },
      handlers: { calls: {}, streams: {}, notifications: {} },
      clock: systemClock(),
      log,
      signal,
    });
    try {
      const options = { signal, timeoutMs: JOIN_TIMEOUT_MS };
      return (await connection.call('node.join', request, options)) as JoinResponse;
    } catch (error) {
      const isLost = error instanceof SwarmdError && ['UNAVAILABLE', 'OUTCOME_UNKNOWN'].includes(error.code);
      if (!isLost || attempt === JOIN_ATTEMPTS_MAX) throw error;
    } finally {
      connection.close('joined');
    }
  }
}

/**
 * Removes a manager from the Raft cluster before its node leaves. Throws FAILED_PRECONDITION without `force`. A manager
 * that is partitioned from the others still leaves, and must then be removed on their side.
 */
export async function leaveRaftCluster(
  manager: Manager,
  nodeId: string,
  force: boolean,
  log: Logger,
): Promise<void> {
  const { members, leaderId } = manager.status();
  const voters = members.filter((member) => member.voter).length;
  if (!force) {
    const name = nodeReference(manager.stateMachine.store, nodeId);
    const advice =
      voters <= 1
        ? 'It is the last manager: leaving erases all current state of the swarm'
        : leaderId === null
          ? 'It reaches no majority of the managers, and may have the last copy of the state, which leaving erases. If the others are lost, run "swarmd init --force-new-cluster" here'
          : `First run "swarmd node demote ${name}", so that the other ${voters === 2 ? 'manager' : 'managers'} can go on without it`;
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      `You are attempting to leave the swarm on a node that is participating as a manager. ${advice}. Use --force to ignore this message`,
    );
  }
  if (voters <= 1) return;
  try {
    await manager.leaveRaft(AbortSignal.timeout(LEAVE_TIMEOUT_MS));
  } catch (error) {
    log.warn('the node leaves without the other managers; remove it there with "swarmd node rm --force"', {
      node: nodeId,
      error: errorMessage(error),
    });
  }
}
