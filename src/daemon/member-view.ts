/** A member's status for `swarmd info`, and its metrics. */
import { SUPPORTED_FEATURE_LEVEL } from '../base/feature-level.ts';
import type { Manager } from '../manager/manager.ts';
import { clusterLevel } from '../manager/state/feature-levels.ts';
import type { InfoView } from '../model/api.ts';
import type { MetricValues, Sample } from '../model/metrics.ts';
import type { ManagerPeer } from '../model/session/messages.ts';
import { isDataDirectoryFull } from '../model/status/node-conditions.ts';
import { certificateExpiryMs, signingRootOf } from '../pki/node-certificate.ts';
import type { RpcCounters } from '../rpc/counters.ts';
import type { Credentials, Identity } from '../membership/identity/identity.ts';
import type { WorkerAssembly } from './worker-assembly.ts';

/** A member's components; null for those that are not running. */
export interface MemberParts {
  readonly identity: Identity;
  readonly credentials: Credentials;
  /** The advertised host:port. */
  readonly advertised: string;
  readonly managers: readonly ManagerPeer[];
  readonly counters: RpcCounters;
  readonly manager: Manager | null;
  readonly worker: WorkerAssembly | null;
}

export function memberInfo(parts: MemberParts): Omit<InfoView, 'version' | 'dataDir'> {
  const { identity, manager, managers, counters } = parts;
  const raft = manager?.status();
  const leader = raft?.members.find((member) => member.id === raft.leaderId)?.nodeId ?? null;
  const unstartedTasks = parts.worker?.agent.unstartedTasks() ?? [];
  const fullManagers = (leader === null ? (raft?.members ?? []) : []).flatMap(({ nodeId }) => {
    const description = manager?.stateMachine.store.get('node', nodeId)?.description;
    const isFull = description !== undefined && isDataDirectoryFull(description);
    return isFull && nodeId !== identity.nodeId ? description.hostname : [];
  });
  return {
    nodeId: identity.nodeId,
    role: identity.role,
    clusterId: identity.clusterId,
    advertiseAddress: parts.advertised,
    managers: managers.map(({ nodeId, address }) => ({ nodeId, address })),
    dnsAddress: parts.worker?.dnsAddress ?? '',
    ...(unstartedTasks.length > 0 && { unstartedTasks }),
    ...(fullManagers.length > 0 && { fullManagers }),
    featureLevel: {
      supported: SUPPORTED_FEATURE_LEVEL,
      ...(manager === null ? {} : { cluster: clusterLevel(manager.stateMachine.store) }),
    },
    refused: {
      connections: counters.clientsRefused,
      violations: counters.protocolViolations,
      frames: manager?.refusedFrames() ?? 0,
    },
    ...(raft === undefined
      ? {}
      : {
          raft: {
            role: raft.role,
            term: raft.term,
            leaderNodeId: leader,
            commitIndex: raft.commitIndex,
            appliedIndex: raft.appliedIndex,
            members: raft.members.length,
          },
        }),
  };
}

/** The member's metrics. Components that do not respond before `signal` aborts are omitted. */
export async function memberMetrics(parts: MemberParts, signal: AbortSignal): Promise<MetricValues> {
  const { identity, counters, manager, worker } = parts;
  const { certificatePem, rootPem } = parts.credentials;
  const [ofWorker, ofManager] = await Promise.all([
    worker?.metrics(signal),
    manager?.metrics.collect(signal),
  ]);
  return {
    swarm_node_info: [[1, identity.clusterId, identity.nodeId]],
    swarm_node_manager: manager === null ? 0 : 1,
    swarmd_certificate_expiry_timestamp_seconds: [
      ...expiry(certificatePem, 'node'),
      // During a root rotation `rootPem` holds two roots.
      ...expiry(signingRootOf(certificatePem, rootPem) ?? rootPem, 'root'),
    ],
    swarmd_rpc_refused_total: [
      [counters.clientsRefused, 'client'],
      [counters.protocolViolations, 'violation'],
      [counters.deadPeers, 'dead-peer'],
    ],
    ...ofWorker,
    ...ofManager,
  };
}

function expiry(pem: string, what: string): Sample[] {
  const endMs = certificateExpiryMs(pem);
  return endMs === null ? [] : [[endMs / 1_000, what]];
}
