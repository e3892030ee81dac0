/** API methods of nodes and of the cluster. They run on the leader. */
import { isDeepStrictEqual } from 'node:util';
import { failedPrecondition, invalidArgument } from '../../base/errors.ts';
import { authorize } from '../../model/access/permissions.ts';
import type { ApiParams, ApiResult, ClusterView, NodeView, RemovedNode } from '../../model/api.ts';
import { type ClusterNode, isNodeUp } from '../../model/objects.ts';
import { parseClusterSpec, parseNodeSpec } from '../../model/validation/objects.ts';
import { parseAcmeSecrets } from '../../model/validation/routes/acme.ts';
import { withAcmeSecrets } from '../controllers/certificates/core/secrets.ts';
import { createJoinSecret, formatJoinToken, rootDigest } from '../../pki/join-token.ts';
import { allowReturn } from '../cluster/membership/readmission.ts';
import { nodeRemoval } from '../cluster/membership/removal.ts';
import { copiesGivenUp } from '../controllers/volumes/core/copies.ts';
import { createUnlockKey } from '../../pki/unlock-key.ts';
import { shownNode } from '../access/shown.ts';
import { listOf } from '../access/visibility.ts';
import { nodeStopWarnings } from '../planning/forecast/stop-warnings.ts';
import { removeNodeVolumes } from '../planning/volumes/records.ts';
import { summarizeCluster } from '../records/summary/summarize.ts';
import type { Action } from '../state/actions.ts';
import { clusterSupports, levelOf } from '../state/feature-levels.ts';
import { nodesToRenew } from '../cluster/membership/root-trust.ts';
import { nodeReference } from '../state/node-reference.ts';
import type { StateView } from '../state/view.ts';
import { commit, commitLatest, outOfSequence } from '../calls/commit.ts';
import type { ApiContext, NodeApiContext } from '../calls/context.ts';
import { findNode, theCluster } from '../calls/lookup.ts';
import { nodeView } from '../calls/views/nodes.ts';
import { demoteNode, promoteNode, requireQuorumWithout } from '../cluster/membership/roles.ts';
import { dataLeftOn, unusedDataWarnings } from '../calls/views/volumes.ts';
import { renewIngress } from '../planning/allocator/ingress-renewal.ts';
import {
  moveAdvice,
  networkOverlaps,
  outsidePools,
  poolOverlaps,
  poolRefusal,
} from '../planning/allocator/pool-checks.ts';
import type { ClusterSpec, NodeSpec } from '../../model/spec.ts';
import { afterHeartbeatChange, heartbeatMsOf } from '../../model/session/lease.ts';
import { removalWarnings } from '../planning/replacement/claims.ts';
import { required } from '../calls/required.ts';
import type { Handlers } from './handler.ts';
import { drainedGroups, retryMoves } from '../planning/volumes/drain.ts';
import { taintText } from '../../model/placement/taints.ts';
import { Serving } from '../calls/views/routes.ts';

export function listNodes(context: NodeApiContext): NodeView[] {
  if (context.isPast) return [...context.view.all('node')];
  const status = context.raftStatus();
  return [...context.view.all('node')].map((node) => nodeView(node, status));
}

export function inspectNode(context: NodeApiContext, ref: string): NodeView {
  const node = findNode(context.view, ref);
  if (context.isPast) return node;
  const shown = nodeView(node, context.raftStatus());
  if (node.spec.moveVolumes !== true) return shown;
  return { ...shown, volumesLeft: [...drainedGroups(context.view, node)] };
}

export async function updateNode(
  context: NodeApiContext,
  params: ApiParams<'node.update'>,
  signal: AbortSignal,
): Promise<ApiResult<'node.update'>> {
  const node = findNode(context.view, params.ref);
  // Docker's API and older clients must not remove what they do not know, such as taints.
  const {
    taints = node.spec.taints ?? [],
    annotations = node.spec.annotations ?? {},
    ...rest
  } = withoutEndedDrain({
    moveVolumes: node.spec.moveVolumes === true,
    forceDrain: node.spec.forceDrain === true,
    ...required(parseNodeSpec(params.spec)),
  });
  const spec = {
    ...rest,
    ...(taints.length > 0 && { taints }),
    ...(Object.keys(annotations).length > 0 && { annotations }),
  };
  if (spec.role !== node.spec.role) authorize(context.caller, 'node.set-role');
  if (params.version !== node.meta.version) {
    throw outOfSequence('node', node.description.hostname, params.version, node.meta.version);
  }
  const warnings = nodeStopWarnings(context.view, node, { ...node, spec }, context.nowMs());
  return {
    ...(await writeSpec(context, withTaintTime(context, node, spec), spec, signal)),
    ...(warnings.length > 0 && { warnings }),
  };
}

function withTaintTime(
  context: ApiContext,
  { taintedAt, ...node }: ClusterNode,
  spec: NodeSpec,
): ClusterNode {
  const evicting = (spec.taints ?? []).filter(({ effect }) => effect === 'no-execute');
  const hasNew = evicting.some((one) => !node.spec.taints?.some((old) => isDeepStrictEqual(old, one)));
  const isTimed = taintedAt !== undefined || (hasNew && clusterSupports(context.view, 'kubernetesWrites'));
  const times = evicting.map(taintText).map((text) => [text, taintedAt?.[text] ?? context.nowMs()] as const);
  return isTimed && times.length > 0 ? { ...node, taintedAt: Object.fromEntries(times) } : node;
}

async function writeSpec(
  context: NodeApiContext,
  node: ClusterNode,
  spec: NodeSpec,
  signal: AbortSignal,
): Promise<NodeView> {
  if (spec.role === 'manager' && node.spec.role === 'worker') return promoteNode(context, node, spec, signal);
  if (spec.role === 'worker' && node.manager !== undefined) return demoteNode(context, node, spec, signal);
  const object = { ...node, spec };
  const isOnlyDrain = isDeepStrictEqual(
    [spec.labels, spec.taints, spec.annotations],
    [node.spec.labels, node.spec.taints, node.spec.annotations],
  );
  const asksForMoves = spec.moveVolumes === true && (node.spec.moveVolumes !== true || isOnlyDrain);
  const retries = asksForMoves ? retryMoves(context.view, node.id) : [];
  await commit(
    context,
    [{ kind: 'update', table: 'node', object, expect: node.meta.version }, ...retries],
    signal,
  );
  return inspectNode(context, node.id);
}

/** Clients send back what they have read, so the next drain would have the same options. */
function withoutEndedDrain({ forceDrain, moveVolumes, ...spec }: NodeSpec): NodeSpec {
  if (spec.availability !== 'drain') return spec;
  return {
    ...spec,
    ...(forceDrain === true && { forceDrain }),
    ...(moveVolumes === true && { moveVolumes }),
  };
}

export async function removeNode(
  context: NodeApiContext,
  params: ApiParams<'node.remove'>,
  signal: AbortSignal,
): Promise<RemovedNode | null> {
  const { view } = context;
  const node = findNode(view, params.ref);
  const name = node.description.hostname;
  if (isNodeUp(node) && !params.force) {
    throw failedPrecondition(
      `node ${name} is not down and can't be removed; move its tasks and data with "swarmd node update --availability drain --move-volumes --wait ${name}", ${node.manager === undefined ? '' : 'demote it, '}then run "swarmd leave" on it. The cluster loses any data that is still there, also if you remove the node now with --force`,
    );
  }
  const raftId = node.manager?.raftId ?? 0;
  if (node.manager !== undefined) requireRemovable(context, node, params.force);
  const left = dataLeftOn(view, node, removeNodeVolumes(view, node).left);
  const copies = copiesGivenUp(view, node.id, params.force);
  if (!copies.ok) throw failedPrecondition(copies.reason);
  const warnings = [...removalWarnings(view, node), ...copies.value, ...unusedDataWarnings(view, node, left)];
  const removal = (): ReturnType<typeof nodeRemoval> => {
    // It would stay a member of Raft, and could count towards the quorum.
    if ((view.get('node', node.id)?.manager?.raftId ?? raftId) !== raftId)
      throw failedPrecondition(`node ${name} has just been promoted, and was not removed; try again`);
    return nodeRemoval(view, node.id, context.nowMs());
  };
  await context.leaving.during(raftId, async () => {
    if (node.manager !== undefined) await context.removeMember(raftId, signal);
    // Not cancellable: the member would be added back although its node is gone.
    await commitLatest(context, removal, new AbortController().signal);
  });
  return warnings.length === 0 ? left : { volumes: [], ...left, warnings };
}

function requireRemovable(context: NodeApiContext, node: ClusterNode, force: boolean): void {
  const status = context.raftStatus();
  const raftId = node.manager?.raftId ?? 0;
  const member = status.members.find((one) => one.id === raftId);
  if (member === undefined) return;
  const voters = status.members.filter((one) => one.voter);
  if (voters.length === 1 && member.voter) {
    const worker = [...context.view.all('node')].find((one) => one.id !== node.id && isNodeUp(one));
    const advice =
      worker === undefined
        ? 'first add another manager'
        : `first promote another node, as with "swarmd node promote ${nodeReference(context.view, worker.id)}"`;
    throw failedPrecondition(`node ${node.description.hostname} is the last manager; ${advice}`);
  }
  if (!force) {
    throw failedPrecondition(
      `node ${node.description.hostname} is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal, which changes the quorum (${voters.length} voters now): run "swarmd node demote ${node.description.hostname}"`,
    );
  }
  if (raftId === status.memberId) {
    throw failedPrecondition(
      'the leader does not remove itself; demote it first, or run "swarmd leave --force" on it',
    );
  }
  requireQuorumWithout(context, node, 'removing');
}

export function inspectCluster(view: StateView): ClusterView {
  const cluster = theCluster(view);
  const managers = [...view.all('node')].filter((node) => node.manager !== undefined).length;
  const { id, meta, spec, rootCertificatePem, rootRotation: next } = cluster;
  const waitingFor = nodesToRenew(view, cluster).map((node) => node.description.hostname || node.id);
  return {
    id,
    meta,
    spec,
    nodes: view.count('node'),
    managers,
    ...(heartbeatMsOf(cluster) !== spec.heartbeatMs && { sizedHeartbeatMs: heartbeatMsOf(cluster) }),
    featureLevel: levelOf(cluster),
    ...(cluster.firstLevel !== undefined && { firstLevel: cluster.firstLevel }),
    rootCertificatePem,
    ...(next === undefined ? {} : { rootRotation: { waitingFor } }),
  };
}

async function updateCluster(
  context: ApiContext,
  params: ApiParams<'cluster.update'>,
  signal: AbortSignal,
): Promise<ApiResult<'cluster.update'>> {
  const cluster = theCluster(context.view);
  const spec = required(parseClusterSpec(params.spec));
  if (params.version !== cluster.meta.version) {
    throw outOfSequence('cluster', cluster.id, params.version, cluster.meta.version);
  }
  const { defaultAddressPool, subnetSize } = cluster.spec;
  const isPoolKept = isDeepStrictEqual(
    [spec.defaultAddressPool, spec.subnetSize],
    [defaultAddressPool, subnetSize],
  );
  const refusal = isPoolKept ? null : poolRefusal(spec, context.view.all('node'));
  if (refusal !== null) throw invalidArgument(refusal);
  const { unlockKey, acmeSecrets: _replaced, ...rest } = cluster;
  const lock = spec.autolock === true ? { unlockKey: unlockKey ?? createUnlockKey(context.random) } : {};
  const object = {
    ...rest,
    ...required(withAcmeSecrets(cluster, spec, required(parseAcmeSecrets(params.acmeSecrets ?? {})))),
    ...lock,
    ...afterHeartbeatChange(cluster, spec.heartbeatMs, context.nowMs()),
  };
  const update: Action = { kind: 'update', table: 'cluster', object, expect: params.version };
  await commit(context, [update, ...renewIngress(context.view, spec, context.random)], signal);
  const warnings = addressWarnings(context.view, spec);
  return { ...inspectCluster(context.view), ...(warnings.length > 0 && { addressWarnings: warnings }) };
}

function addressWarnings(view: StateView, spec: ClusterSpec): string[] {
  const overlaps = networkOverlaps(view);
  const outside = outsidePools(view, spec)
    .filter((one) => !overlaps.some(({ network }) => network === one))
    .map((network) => ({
      network,
      message: `network ${network.spec.name} keeps its subnet ${network.subnet}, outside the address pool`,
    }));
  return [
    ...poolOverlaps(spec, view.all('node')),
    ...[...overlaps, ...outside].map(({ network, message }) => `${message}; ${moveAdvice(network)}`),
  ];
}

async function joinTokens(
  context: ApiContext,
  params: ApiParams<'cluster.tokens'>,
  signal: AbortSignal,
): Promise<ApiResult<'cluster.tokens'>> {
  const { rotate } = params;
  if (rotate !== null && rotate !== 'worker' && rotate !== 'manager') {
    throw invalidArgument(
      `parameter rotate of cluster.tokens is ${JSON.stringify(rotate)}; give "worker", "manager" or null`,
    );
  }
  if (rotate !== null) {
    const secret = createJoinSecret(context.random);
    const build = (): Action[] => {
      const cluster = theCluster(context.view);
      const object = { ...cluster, joinSecrets: { ...cluster.joinSecrets, [rotate]: secret } };
      return [{ kind: 'update', table: 'cluster', object, expect: cluster.meta.version }];
    };
    await commitLatest(context, build, signal);
  }
  const cluster = theCluster(context.view);
  const digest = rootDigest(cluster.rootCertificatePem);
  const token = (secret: string): string => formatJoinToken({ digest, secret });
  return { worker: token(cluster.joinSecrets.worker), manager: token(cluster.joinSecrets.manager) };
}

/** Returns the managers' unlock key, after rotating it if requested. */
export async function unlockKey(
  context: ApiContext,
  { rotate }: ApiParams<'cluster.unlock-key'>,
  signal: AbortSignal,
): Promise<ApiResult<'cluster.unlock-key'>> {
  if (rotate) {
    const next = createUnlockKey(context.random);
    const build = (): Action[] => {
      const cluster = theCluster(context.view);
      if (cluster.unlockKey === undefined) {
        throw failedPrecondition(
          'the managers are not locked; lock them with "swarmd swarm update --autolock"',
        );
      }
      const object = { ...cluster, unlockKey: next };
      return [{ kind: 'update', table: 'cluster', object, expect: cluster.meta.version }];
    };
    await commitLatest(context, build, signal);
  }
  return { unlockKey: theCluster(context.view).unlockKey ?? null };
}

export const nodeHandlers = {
  'cluster.inspect': {
    run(context) {
      const dashboard = new Serving(context).dashboard();
      const ingressSubnet = [...context.view.all('network')].find(({ spec }) => spec.ingress)?.subnet;
      return {
        ...inspectCluster(context.view),
        ...(dashboard && { dashboard }),
        ...(ingressSubnet && { ingressSubnet }),
      };
    },
    visibility: 'public',
  },
  'cluster.summary': { run: summarizeCluster, visibility: 'self-filtered' },
  'cluster.update': { run: updateCluster, visibility: 'closed', repeated: 'cluster.inspect' },
  'cluster.tokens': { run: joinTokens, visibility: 'closed' },
  'cluster.unlock-key': { run: unlockKey, visibility: 'closed' },
  'node.list': {
    run: (context) => listNodes(context),
    visibility: { result: listOf(() => true, shownNode) },
  },
  'node.inspect': { run: (context, { ref }) => inspectNode(context, ref), visibility: { result: shownNode } },
  'node.update': { run: updateNode, visibility: 'closed', repeated: 'node.inspect' },
  'node.readmit': {
    run: async (context, { ref }, signal) =>
      inspectNode(context, (await allowReturn(context, ref, signal)).id),
    visibility: 'closed',
    repeated: 'node.inspect',
  },
  'node.remove': { run: removeNode, visibility: 'closed', repeated: null },
} satisfies Handlers;
