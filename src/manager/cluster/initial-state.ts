/** The first objects of a new cluster: what `swarmd init` writes as the first entry of the log. */
import { invalidArgument } from '../../base/errors.ts';
import { SUPPORTED_FEATURE_LEVEL } from '../../base/feature-level.ts';
import type { Random } from '../../base/random.ts';
import { defaultClusterSpec } from '../../model/defaults.ts';
import { type ClusterId, type NetworkId, newId, type NodeId } from '../../model/ids.ts';
import { NEW_META } from '../../model/meta.ts';
import type { Cluster, ClusterNode, Network } from '../../model/objects.ts';
import type { ClusterSpec } from '../../model/spec.ts';
import { createJoinSecret } from '../../pki/join-token.ts';
import { createUnlockKey } from '../../pki/unlock-key.ts';
import { unknownDescription } from './membership/join.ts';
import { poolRefusal } from '../planning/allocator/pool-checks.ts';
import type { Action } from '../state/actions.ts';

/** The settings of a new cluster and its first node. */
export interface InitialNode {
  readonly clusterId: ClusterId;
  readonly nodeId: NodeId;
  readonly raftId: number;
  readonly hostname: string;
  /** Address without port. */
  readonly address: string;
  /** The networks of its machine, which the ingress network must avoid before the node has described itself. */
  readonly hostNetworks?: readonly string[];
  /** host:port. */
  readonly managerAddress: string;
  readonly rootCertificatePem: string;
  readonly rootKeyPem: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly availability: ClusterNode['spec']['availability'];
  /** Overrides of the default cluster spec. */
  readonly spec: Partial<ClusterSpec>;
}

/** Creates the cluster, its first node and the ingress network. Throws INVALID_ARGUMENT for a pool that it cannot use. */
export function initialActions(first: InitialNode, random: Random): Action[] {
  const cluster: Cluster = {
    id: first.clusterId,
    meta: NEW_META,
    spec: { ...defaultClusterSpec, ...first.spec },
    rootCertificatePem: first.rootCertificatePem,
    rootKeyPem: first.rootKeyPem,
    joinSecrets: { manager: createJoinSecret(random), worker: createJoinSecret(random) },
    blockedNodes: [],
    featureLevel: SUPPORTED_FEATURE_LEVEL,
    firstLevel: SUPPORTED_FEATURE_LEVEL,
    ...(first.spec.autolock === true ? { unlockKey: createUnlockKey(random) } : {}),
  };
  const node: ClusterNode = {
    id: first.nodeId,
    meta: NEW_META,
    spec: { labels: first.labels, role: 'manager', availability: first.availability },
    description: {
      ...unknownDescription(first.hostname, SUPPORTED_FEATURE_LEVEL),
      ...(first.hostNetworks && { hostNetworks: first.hostNetworks }),
    },
    status: { state: 'unknown', message: 'starting', address: first.address },
    rpcAddress: first.managerAddress,
    manager: { raftId: first.raftId, address: first.managerAddress },
    attachments: [],
  };
  const refusal = poolRefusal(cluster.spec, [node]);
  if (refusal !== null) throw invalidArgument(refusal);
  const ingress: Network = {
    id: newId<NetworkId>(random),
    meta: NEW_META,
    spec: {
      name: 'ingress',
      labels: {},
      driver: 'overlay',
      internal: false,
      attachable: false,
      ingress: true,
      driverOptions: {},
    },
    subnet: '',
    vni: 0,
  };
  return [
    { kind: 'create', table: 'cluster', object: cluster },
    { kind: 'create', table: 'node', object: node },
    { kind: 'create', table: 'network', object: ingress },
  ];
}
