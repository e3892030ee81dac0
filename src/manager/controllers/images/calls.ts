/** The calls about cluster images that a manager serves: to API clients, and to nodes. */
import { SwarmdError } from '../../../base/errors.ts';
import type { NodeId } from '../../../model/ids.ts';
import {
  KEPT_METHOD,
  LOCATE_METHOD,
  REGISTER_METHOD,
  REPORT_METHOD,
} from '../../../model/images/messages.ts';
import type { ClusterImage } from '../../../model/images/objects.ts';
import { clusterReference } from '../../../model/images/reference.ts';
import {
  parseLocateRequest,
  parsePushedBuild,
  parseRegistration,
  parseReport,
} from '../../../model/validation/images.ts';
import type { PeerIdentity, RpcContext, RpcHandlers } from '../../../rpc/types.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext } from '../../calls/context.ts';
import type { LeaderForwarder } from '../../calls/forwarding/leader-forwarder.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import { keptImage, naming, updating, withReplaced } from './names.ts';
import { holderChanges, inspectImage, locateImage, registration, released } from './records.ts';

export interface ImageCallDependencies {
  readonly blocked: { rejectIfBlocked(peer: PeerIdentity): void };
  readonly calls: LeaderForwarder;
  readonly raft: { readIndex(signal: AbortSignal): Promise<unknown> };
  api(): ApiContext;
}

export type NodeCall = (context: ApiContext, nodeId: NodeId, params: unknown, signal: AbortSignal) => unknown;

function requireManager({ view }: ApiContext, nodeId: NodeId): void {
  if (view.get('node', nodeId)?.manager === undefined)
    throw new SwarmdError('PERMISSION_DENIED', 'only managers may push images');
}

/** What the leader does for a node's call. */
export const nodeCalls: Readonly<Record<string, NodeCall>> = {
  async [REGISTER_METHOD](context, nodeId, params, signal) {
    const { view } = context;
    requireManager(context, nodeId);
    const pushed = parseRegistration(params);
    const { build } = parsePushedBuild(params);
    const { name, digest } = pushed;
    await commitLatest(context, () => registration(view, nodeId, pushed, context.nowMs(), !build), signal);
    if (build === undefined) {
      // A push is meant for all stacks, also for those that have built the name.
      const replace = (image: ClusterImage): ClusterImage => withReplaced(image, (one) => one.name === name);
      await commitLatest(context, () => updating(view, replace), signal);
    } else if (build.isOneOff !== true) {
      const { stack, deploys, inputs } = build;
      const takes = deploys || objectsOf(view, stack).services.length > 0 ? 'unused' : 'always';
      const images = new Map([[name, digest]]);
      await commitLatest(
        context,
        () => naming(view, { stack, images, takes, inputs }, context.nowMs()),
        signal,
      );
    }
    // Another push may have taken the name meanwhile.
    return { ...inspectImage(view, digest), reference: clusterReference(name, digest) };
  },
  [KEPT_METHOD](context, nodeId, params) {
    requireManager(context, nodeId);
    const { build } = parsePushedBuild(params);
    return build === undefined ? null : keptImage(context.view, build);
  },
  async [REPORT_METHOD](context, nodeId, params, signal) {
    const report = parseReport(params);
    await commitLatest(context, () => holderChanges(context.view, nodeId, report), signal);
    return released(context.view, report);
  },
  [LOCATE_METHOD]({ view }, _nodeId, params) {
    const { digest, reader } = parseLocateRequest(params);
    if (reader !== undefined && view.get('node', reader) === undefined)
      throw new SwarmdError('PERMISSION_DENIED', `node ${reader} is not a member of the cluster`);
    return locateImage(view, digest);
  },
};

/** The RPC handlers. A node speaks only for itself; a manager may pass on another node's call. */
export function nodeCallHandlers(
  manager: ImageCallDependencies,
  calls: typeof nodeCalls,
): RpcHandlers['calls'] {
  const serve = async (method: string, call: NodeCall, request: unknown, context: RpcContext) => {
    const { signal, connection } = context;
    const { peer } = connection;
    if (peer === null) throw new SwarmdError('UNAUTHENTICATED', 'a node certificate is needed');
    manager.blocked.rejectIfBlocked(peer);
    const { params, from } = (request ?? {}) as { readonly params?: unknown; readonly from?: unknown };
    const nodeId = (peer.role === 'manager' && typeof from === 'string' ? from : peer.nodeId) as NodeId;
    return await manager.calls.atLeader<unknown>(signal, {
      local: async () => {
        // A deposed leader would have nodes remove the images that were pushed since.
        await manager.raft.readIndex(signal);
        return await call(manager.api(), nodeId, params, signal);
      },
      remote: (leader) => leader.call(method, { params, from: nodeId }, { signal }),
    });
  };
  return Object.fromEntries(
    Object.entries(calls).map(([method, call]) => [
      method,
      (request: unknown, context: RpcContext) => serve(method, call, request, context),
    ]),
  );
}
