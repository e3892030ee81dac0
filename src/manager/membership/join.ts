/** Admits new nodes by exchanging a join token for a certificate, and renews certificates. */
import { createHash } from 'node:crypto';
import { SwarmdError } from '../../base/errors.ts';
import { BASE_FEATURE_LEVEL } from '../../base/feature-level.ts';
import { newId, type NodeId } from '../../model/ids.ts';
import type { ClusterNode, NodeDescription } from '../../model/objects.ts';
import type { JoinResponse, JoinRequest } from '../../model/session/messages.ts';
import { joinRequestSchema } from '../../model/validation/rpc-schema.ts';
import { issueNodeCertificate } from '../../pki/certificate-authority.ts';
import { describeJoinTokenRefusal, parseJoinToken, roleOfSecret, rootDigest } from '../../pki/join-token.ts';
import { commit } from '../api/commit.ts';
import type { ApiContext } from '../api/context.ts';
import { AppliedBefore } from '../api/idempotency.ts';
import { theCluster } from '../api/nodes.ts';
import { managerPeers } from '../dispatcher/core/assignments.ts';
import { newRaftId } from './raft-id.ts';
import { signingAuthority, trustedRoots } from '../api/root-trust.ts';

/** A description of a node that has not connected yet. */
export function unknownDescription(hostname: string, featureLevel = BASE_FEATURE_LEVEL): NodeDescription {
  return {
    hostname,
    platform: { os: '', architecture: '' },
    resources: { nanoCpus: 0, memoryBytes: 0, generic: {} },
    runtimes: [],
    engineVersion: '',
    engineLabels: {},
    plugins: [],
    swarmdVersion: '',
    featureLevel,
    networkRung: 'host-ports',
  };
}

/** Validates a join request. Throws INVALID_ARGUMENT, naming the first invalid field. */
export function parseJoinRequest(params: unknown): JoinRequest {
  const request = joinRequestSchema.safeParse(params);
  if (request.success) return request.data;
  const field = String(request.error.issues[0]?.path[0] ?? 'token');
  throw new SwarmdError('INVALID_ARGUMENT', `the join request has no valid ${field}`);
}

/**
 * Admits a node; runs on the leader. A retry returns the node that the first attempt created.
 *
 * Throws UNAUTHENTICATED for a token with the wrong secret or root, INVALID_ARGUMENT for a malformed request, and
 * FAILED_PRECONDITION for a manager below the cluster's feature level.
 *
 * @param observedAddress the joining node's address, as seen by the manager that it called.
 */
export async function admitNode(
  context: ApiContext,
  request: JoinRequest,
  observedAddress: string,
  signal: AbortSignal,
): Promise<JoinResponse> {
  const cluster = theCluster(context.view);
  const token = parseJoinToken(request.token);
  if (!token.ok) throw new SwarmdError('UNAUTHENTICATED', describeJoinTokenRefusal(token.reason));
  if (token.value.digest !== rootDigest(cluster.rootCertificatePem)) {
    throw new SwarmdError(
      'UNAUTHENTICATED',
      'A valid join token is necessary to join this cluster: this one belongs to another cluster; check the address',
    );
  }
  const role = roleOfSecret(token.value.secret, cluster.joinSecrets);
  if (role === null) {
    throw new SwarmdError(
      'UNAUTHENTICATED',
      'A valid join token is necessary to join this cluster: this one is not valid (it may have been rotated); print the current one with "swarmd join-token worker" (or manager) on a manager',
    );
  }
  const nodeId = newId<NodeId>(context.random);
  const raftId = role === 'manager' ? newRaftId(context.random) : 0;
  const address = request.address === '' ? observedAddress : request.address;
  const certify = async ({ id, spec }: ClusterNode): Promise<string> => {
    const certificate = await issueNodeCertificate(signingAuthority(cluster), {
      csrPem: request.csrPem,
      nodeId: id,
      role: spec.role,
      clusterId: cluster.id,
      nowMs: context.nowMs(),
      lifetimeMs: cluster.spec.certificateLifeMs,
    });
    if (certificate.ok) return certificate.value;
    throw new SwarmdError('INVALID_ARGUMENT', `the join request is refused: ${certificate.reason}`);
  };
  const host = address.includes(':') ? `[${address}]` : address;
  const fresh: ClusterNode = {
    id: nodeId,
    meta: { version: 0, createdAt: 0, updatedAt: 0 },
    spec: { labels: {}, role, availability: request.availability ?? 'active' },
    description: unknownDescription(request.hostname, request.featureLevel),
    status: { state: 'unknown', message: 'joined, not connected yet', address },
    rpcAddress: `${host}:${request.port}`,
    ...(role === 'manager' ? { manager: { raftId, address: `${host}:${request.port}` } } : {}),
    attachments: [],
  };
  const certificatePem = await certify(fresh);
  const node = await addNode(context, fresh, request.csrPem, signal);
  return {
    nodeId: node.id,
    role,
    clusterId: cluster.id,
    certificatePem: node === fresh ? certificatePem : await certify(node),
    rootPem: trustedRoots(cluster),
    observedAddress,
    managers: managerPeers(context.view),
    raftId: node.manager?.raftId ?? 0,
    labels: {},
  };
}

/** Adds the node, or finds the one that an earlier attempt added. The idempotency key is the hash of the CSR. */
async function addNode(
  context: ApiContext,
  node: ClusterNode,
  csrPem: string,
  signal: AbortSignal,
): Promise<ClusterNode> {
  const call = { key: createHash('sha256').update(csrPem).digest('hex'), used: false };
  try {
    await commit({ ...context, call }, [{ kind: 'create', table: 'node', object: node }], signal);
    return node;
  } catch (error) {
    if (!(error instanceof AppliedBefore)) throw error;
    const before = context.view.get('node', error.outcome.objectId);
    if (before !== undefined) return before;
    throw new SwarmdError('FAILED_PRECONDITION', 'the node was removed while it was joining; join again');
  }
}

/** Signs a new certificate for a node; runs on any manager. Throws PERMISSION_DENIED if the node was removed. */
export async function renewCertificate(
  context: Pick<ApiContext, 'view' | 'nowMs'>,
  nodeId: string,
  csrPem: unknown,
): Promise<string> {
  const cluster = theCluster(context.view);
  const node = context.view.get('node', nodeId);
  if (node === undefined) {
    throw new SwarmdError(
      'PERMISSION_DENIED',
      `node ${nodeId} is not part of the cluster any more; join again`,
    );
  }
  const certificate = await issueNodeCertificate(signingAuthority(cluster), {
    csrPem: String(csrPem),
    nodeId,
    role: node.spec.role,
    clusterId: cluster.id,
    nowMs: context.nowMs(),
    lifetimeMs: cluster.spec.certificateLifeMs,
  });
  if (!certificate.ok)
    throw new SwarmdError('INVALID_ARGUMENT', `the renewal is refused: ${certificate.reason}`);
  return certificate.value;
}
