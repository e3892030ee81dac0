/** Admits new nodes by exchanging a join token for a certificate, and renews certificates. */
import { createHmac } from 'node:crypto';
import { timesOf } from '../../../base/steady-time.ts';
import { failedPrecondition, invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { BASE_FEATURE_LEVEL } from '../../../base/feature-level.ts';
import { clusterCaller } from '../../../model/access/caller.ts';
import { newId, type NodeId } from '../../../model/ids.ts';
import { NEW_META } from '../../../model/meta.ts';
import { familyOf } from '../../../model/network/node-families.ts';
import type { ClusterNode, NodeDescription } from '../../../model/objects.ts';
import type { JoinResponse, JoinRequest } from '../../../model/session/messages.ts';
import { joinRequestSchema } from '../../../model/validation/rpc-schema.ts';
import { issueNodeCertificate } from '../../../pki/certificate-authority.ts';
import {
  describeJoinTokenRefusal,
  parseJoinToken,
  roleOfSecret,
  rootDigest,
} from '../../../pki/join-token.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext, StackContext } from '../../calls/context.ts';
import { atMostOnce } from '../../calls/idempotency.ts';
import { withAudit } from '../../records/audit/changes.ts';
import { managerPeers } from '../dispatcher/core/assignments.ts';
import type { Action, Outcome } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { findJoinToken, hashOfJoinToken, JOIN_TOKENS_LOCK, spendJoinToken } from './join-tokens.ts';
import { newRaftId } from './raft-id.ts';
import { signingAuthority, trustedRoots } from './root-trust.ts';
import { theCluster } from '../../calls/lookup.ts';
import { joinAddressRefusal } from '../../planning/allocator/pool-checks.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { hostAndPort } from '../../../model/network/port-addresses.ts';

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
  throw invalidArgument(`the join request has no valid ${field}`);
}

/**
 * Admits a node; runs on the leader. A retry returns the node that the first attempt created.
 *
 * Throws UNAUTHENTICATED for a token that is unknown, spent or of another root, INVALID_ARGUMENT for a malformed request, and
 * FAILED_PRECONDITION for a manager below the cluster's feature level or an address in one of its networks.
 *
 * @param observedAddress the joining node's address, as seen by the manager that it called.
 */
export async function admitNode(
  context: StackContext,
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
  const tokenHash = hashOfJoinToken(token.value);
  const permanentRole = roleOfSecret(token.value.secret, cluster.joinSecrets);
  const {
    id: tokenName,
    role,
    labels,
  } = permanentRole === null
    ? findJoinToken(context.view, tokenHash)
    : { id: `(permanent, ${permanentRole})`, role: permanentRole, labels: {} };
  const nodeId = newId<NodeId>(context.random);
  const raftId = role === 'manager' ? newRaftId(context.random) : 0;
  const address = request.address === '' ? observedAddress : request.address;
  const dataPathAddress = dataPathOf(context.view, address, request);
  const hidden = joinAddressRefusal(context.view, dataPathAddress);
  if (hidden !== null) throw failedPrecondition(hidden);
  const certify = async ({ id, spec }: ClusterNode): Promise<string> => {
    const certificate = await issueNodeCertificate(signingAuthority(cluster), {
      csrPem: request.csrPem,
      nodeId: id,
      role: spec.role,
      clusterId: cluster.id,
      ...timesOf(context),
      lifetimeMs: cluster.spec.certificateLifeMs,
    });
    if (certificate.ok) return certificate.value;
    throw invalidArgument(`the join request is refused: ${certificate.reason}`);
  };
  const rpcAddress = hostAndPort(address, request.port);
  const fresh: ClusterNode = {
    id: nodeId,
    meta: NEW_META,
    spec: { labels, role, availability: request.availability ?? 'active' },
    description: unknownDescription(request.hostname, request.featureLevel),
    status: { state: 'unknown', message: 'joined, not connected yet', address: dataPathAddress },
    rpcAddress,
    ...(role === 'manager' ? { manager: { raftId, address: rpcAddress } } : {}),
    attachments: [],
  };
  const certificatePem = await certify(fresh);
  // API clients choose their own keys. One that could predict this key could make the join "find" a manager's node.
  const key = createHmac('sha256', cluster.rootKeyPem).update(tokenHash).update(request.csrPem).digest('hex');
  const spend = (): Action[] => [spendJoinToken(findJoinToken(context.view, tokenHash), context.nowMs())];
  const caller = { ...clusterCaller(`join token ${tokenName}`), from: observedAddress };
  const audited = withAudit(context, 'node.join', caller);
  const node = await (permanentRole === null
    ? context.withLocks(JOIN_TOKENS_LOCK, () => addNode(audited, fresh, key, spend, signal))
    : addNode(audited, fresh, key, () => [], signal));
  return {
    nodeId: node.id,
    role,
    clusterId: cluster.id,
    certificatePem: node === fresh ? certificatePem : await certify(node),
    rootPem: trustedRoots(cluster),
    observedAddress,
    ...(dataPathAddress === address ? {} : { dataPathAddress }),
    managers: managerPeers(context.view),
    raftId: node.manager?.raftId ?? 0,
    labels: node.spec.labels,
  };
}

/** `address`, or an offered one of the cluster's family. Throws FAILED_PRECONDITION if the node has none. */
function dataPathOf(view: StateView, address: string, { offeredAddresses, hostname }: JoinRequest): string {
  const family = familyOf(address);
  if (offeredAddresses === undefined || family === null) return address;
  const names: string[] = [];
  for (const { status, description } of view.all('node')) {
    const theirs = familyOf(status.address);
    if (theirs === family) return address;
    if (theirs !== null) names.push(description.hostname);
  }
  const [first, ...rest] = names;
  if (first === undefined) return address;
  const other = family === 4 ? 6 : 4;
  const offered = offeredAddresses.find((one) => familyOf(one) === other);
  if (offered !== undefined) return offered;
  const nodes = rest.length === 0 ? `node ${first} uses` : `${first} and the other nodes use`;
  throw failedPrecondition(
    `${nodes} IPv${other} for traffic between tasks, and ${hostname} has the IPv${family} address ${address}: overlay networks would not reach it. Join with an IPv${other} address as --data-path-addr, or first restart each node with an IPv${family} address as --advertise-addr`,
  );
}

/**
 * Adds the node, or finds the one that an earlier attempt with this idempotency key added.
 * @param spend the actions that count a use of the token. A retry needs none, so it works with a token that it used up.
 */
async function addNode(
  context: ApiContext,
  node: ClusterNode,
  key: string,
  spend: () => Action[],
  signal: AbortSignal,
): Promise<ClusterNode> {
  const call = { key, used: false };
  const add = async (): Promise<ClusterNode> => {
    const { view } = context;
    const build = (): Action[] => {
      const object = !clusterSupports(view, 'joinOrder') ? node : { ...node, joinIndex: view.index + 1 };
      return [{ kind: 'create', table: 'node', object }, ...spend()];
    };
    await commitLatest({ ...context, call }, build, signal);
    return node;
  };
  const added = ({ objectId }: Outcome): ClusterNode => {
    const before = context.view.get('node', objectId);
    if (before !== undefined) return before;
    throw failedPrecondition('the node was removed while it was joining; join again');
  };
  return (await atMostOnce(context.view, call, 'node', add, added)) as ClusterNode;
}

/** Signs a new certificate for a node; runs on any manager. Throws PERMISSION_DENIED if the node was removed. */
export async function renewCertificate(
  context: Pick<ApiContext, 'view' | 'nowMs' | 'steadyMs'>,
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
    ...timesOf(context),
    lifetimeMs: cluster.spec.certificateLifeMs,
  });
  if (!certificate.ok) throw invalidArgument(`the renewal is refused: ${certificate.reason}`);
  return certificate.value;
}
