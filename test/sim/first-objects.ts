/** The objects a simulated cluster begins with, and those of nodes that join later. */
import { SUPPORTED_FEATURE_LEVEL } from '../../src/base/feature-level.ts';
import type { Random } from '../../src/base/random.ts';
import { type ClusterId, type ConfigId, newId, type NodeId } from '../../src/model/ids.ts';
import { initialActions } from '../../src/manager/cluster/initial-state.ts';
import { unknownDescription } from '../../src/manager/cluster/membership/join.ts';
import type { Action } from '../../src/manager/state/actions.ts';
import type { RaftMember } from '../../src/raft/types.ts';
import type { Draws } from './draws.ts';
import { CLUSTER_ID, type ManagerHost } from './world/manager-host.ts';
import type { ClusterNode } from '../../src/model/objects.ts';

const NEW_META = { version: 0, createdAt: 0, updatedAt: 0 };
/** The ballast is split into this many configs, because each object must fit into one entry. */
const BALLAST_CONFIGS = 3;

/** Cluster, first manager and ingress network. */
export function clusterActions(first: ManagerHost, draws: Draws, random: Random): Action[] {
  const { member, name } = first;
  return initialActions(
    {
      clusterId: CLUSTER_ID as ClusterId,
      nodeId: member.nodeId as NodeId,
      raftId: member.id,
      hostname: name,
      address: name,
      managerAddress: member.address,
      rootCertificatePem: '',
      rootKeyPem: '',
      labels: {},
      availability: 'active',
      spec: { heartbeatMs: draws.heartbeatMs, taskHistoryLimit: 2 },
    },
    random,
  );
}

/** Creates a node as a join would. It is a manager if `member` is given. */
export function createNode(id: string, hostname: string, member: RaftMember | null): Action {
  return { kind: 'create', table: 'node', object: newNode(id, hostname, member) };
}

export function newNode(id: string, hostname: string, member: RaftMember | null): ClusterNode {
  return {
    id: id as NodeId,
    meta: NEW_META,
    spec: { labels: {}, role: member === null ? 'worker' : 'manager', availability: 'active' },
    description: unknownDescription(hostname, SUPPORTED_FEATURE_LEVEL),
    status: { state: 'unknown', message: 'starting', address: hostname },
    attachments: [],
    rpcAddress: `${hostname}:2377`,
    ...(member === null ? {} : { manager: { raftId: member.id, address: member.address } }),
  };
}

/** Configs that make the state large. */
export function ballast(bytes: number, random: Random): Action[] {
  if (bytes === 0) return [];
  return Array.from({ length: BALLAST_CONFIGS }, (_, i) => ({
    kind: 'create',
    table: 'config',
    object: {
      id: newId<ConfigId>(random),
      meta: NEW_META,
      spec: { name: `ballast-${i}`, labels: {}, data: 'A'.repeat(Math.floor(bytes / BALLAST_CONFIGS)) },
    },
  }));
}
