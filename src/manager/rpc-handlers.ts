/**
 * The RPC methods that a manager serves to other nodes, and their authorization.
 * Invariant: a node that was removed from the cluster is denied everything, even with a valid certificate.
 */
import { SwarmdError } from '../base/errors.ts';
import type { JoinRequest } from '../model/session/messages.ts';
import { backlogMsOf, LIVENESS_METHOD, STANDBY_METHOD } from '../model/session/reconnect.ts';
import { standBy } from '../rpc/standby.ts';
import { WAKE_METHOD } from '../model/routes/traffic.ts';
import { parseServiceIds } from '../model/validation/routes/traffic.ts';
import type { RpcContext, RpcHandlers } from '../rpc/types.ts';
import {
  ANNOUNCE_FORWARDED_METHOD,
  ANNOUNCE_METHOD,
  type AnnouncementContext,
  parseAnnouncement,
  handleAnnouncement,
} from './cluster/membership/address-announcer.ts';
import type { NodeApiContext } from './calls/context.ts';
import type { Autoscaler } from './controllers/autoscaling/autoscaler.ts';
import { NEEDS_METHOD } from '../model/session/needs.ts';
import { hostOf } from './cluster/dispatcher/responses.ts';
import type { DispatcherServer } from './cluster/dispatcher/server.ts';
import { admitNode, parseJoinRequest, renewCertificate } from './cluster/membership/join.ts';
import { returnNode } from './cluster/membership/readmission.ts';
import { RETURN_METHOD } from '../model/session/readmission.ts';
import { type ForwardedCall, LARGE_CALL_METHOD, serveLarge } from './calls/forwarding/large-calls.ts';
import { historyHandlers } from './records/history/assembly.ts';
import type { History } from './records/history/history.ts';
import { type ImageCallDependencies, nodeCallHandlers, nodeCalls } from './controllers/images/calls.ts';
import { volumeNodeCalls } from './controllers/volumes/admit-reader.ts';
import type { LeaderForwarder } from './calls/forwarding/leader-forwarder.ts';
import { FATES_METHOD, findHolder, HOLDER_METHOD, nodeFates } from './cluster/membership/node-claims.ts';
import { OWN_CONTAINERS_METHOD, ownContainersCall } from './api/container-attachments.ts';
import {
  RELAY_TO_LEADER,
  RELAY_TO_NODE,
  type SessionRelay,
  unwrapRelayed,
} from './cluster/dispatcher/session-relay.ts';
import { sampleCalls, type StepHolder } from './records/samples/copying.ts';
import { FORWARDED_SUBSCRIBE, type FrameworkStreams } from './controllers/frameworks/streams.ts';
import type { TaskAccess } from './api/streams/task-access.ts';
import { auditCalls } from './records/audit/delivery.ts';
import { type Caller, clusterCaller } from '../model/access/caller.ts';
import { type BlockedNodes, requirePeer } from './access/peers.ts';
import { routerCheck } from './state/ingress-nodes.ts';

/** The notification method that carries Raft messages. */
export const RAFT_METHOD = 'raft';
/** A manager that has received a push hook calls this on the leader, with the stack's name. */
export const PUSHED_METHOD = 'source.pushed';

/** The parts of the manager that the handlers use. */
export interface RpcDependencies {
  readonly blocked: BlockedNodes;
  readonly calls: LeaderForwarder;
  readonly relay: SessionRelay;
  readonly tasks: TaskAccess;
  readonly frameworks: FrameworkStreams;
  readonly history?: History | undefined;
  readonly samples?: StepHolder | undefined;
  readonly raft: { receive(frame: Uint8Array): void; refuseFrame(): void } & ImageCallDependencies['raft'];
  nodeCount(): number;
  pollSource(stack: string): null;
  api(): NodeApiContext;
  announcement(): AnnouncementContext;
  /** Serves an API call, forwarding it to the leader if necessary. */
  call(caller: Caller, method: string, params: unknown, signal: AbortSignal): Promise<unknown>;
  /** Serves an API call that another manager forwarded. */
  callLocal(call: ForwardedCall, params: unknown, signal: AbortSignal): Promise<unknown>;
  /** The dispatcher of this term. On a follower, throws an error with the leader's address. */
  dispatcher(): DispatcherServer;
  autoscaler(): Pick<Autoscaler, 'wake'> | undefined;
}

export function nodeRpcHandlers(manager: RpcDependencies): RpcHandlers {
  /** Requires the caller to be a manager, and returns its node id. */
  const requireManager = ({ connection: { peer } }: RpcContext): string => {
    if (peer?.role !== 'manager') throw new SwarmdError('PERMISSION_DENIED', 'only managers may do this');
    manager.blocked.rejectIfBlocked(peer);
    return peer.nodeId;
  };
  const dispatcherFor = (context: RpcContext): DispatcherServer => {
    manager.blocked.rejectIfBlocked(context.connection.peer);
    return manager.dispatcher();
  };
  /** Serves a call of a node's session here, or passes it to the leader if this manager relays that session. */
  const sessionCall = async (method: string, params: unknown, context: RpcContext): Promise<unknown> => {
    if (manager.relay.relays(context.connection))
      return await manager.relay.callLeader(method, params, context);
    const dispatcher = dispatcherFor(context);
    if (method === 'dispatcher.heartbeat') return await dispatcher.renew(params, context);
    if (method === 'dispatcher.status') return await dispatcher.status(params, context);
    if (method === 'dispatcher.restart') return await dispatcher.restart(params, context);
    if (method === 'dispatcher.leave') return await dispatcher.leave(params, context);
    if (method === NEEDS_METHOD) return dispatcher.needs(params, context);
    if (method === WAKE_METHOD) return await wake(manager, params, context);
    if (method === LIVENESS_METHOD) return dispatcher.alive(params, context);
    throw new SwarmdError('NOT_FOUND', `there is no session method ${method}`);
  };
  const history = historyHandlers(manager.history, requireManager);
  return {
    calls: {
      ...history.calls,
      ...sampleCalls(manager.samples, requireManager),
      ...nodeCallHandlers(manager, { ...nodeCalls, ...volumeNodeCalls }),
      ...auditCalls(manager),
      'api.call': (params, context) => {
        requireManager(context);
        const { params: inner, ...call } = params as ForwardedCall & { params: unknown };
        return manager.callLocal(call, inner, context.signal);
      },
      [PUSHED_METHOD]: async (stack, context) => {
        requireManager(context);
        return manager.pollSource(String(stack));
      },
      'api.link': (params, context) => {
        requireManager(context);
        return manager.tasks.linkTask(params, context);
      },
      'manager.link': (_params, context) => {
        manager.blocked.rejectIfBlocked(context.connection.peer);
        return manager.tasks.links.accept(context);
      },
      'node.join': (params, context) => join(manager, params, context),
      'node.join.forwarded': (params, context) => {
        requireManager(context);
        const { request, observed } = params as { request: JoinRequest; observed: string };
        return admitNode(manager.api(), request, observed, context.signal);
      },
      [ANNOUNCE_METHOD]: (params, context) => {
        const nodeId = requireManager(context);
        return handleAnnouncement(manager.announcement(), parseAnnouncement(nodeId, params), context.signal);
      },
      [ANNOUNCE_FORWARDED_METHOD]: (params, context) => {
        requireManager(context);
        const { nodeId } = (params ?? {}) as { readonly nodeId?: unknown };
        // Forwarded only once: a former leader just records the address.
        const local = { ...manager.announcement(), tellLeader: async () => {} };
        return handleAnnouncement(local, parseAnnouncement(nodeId, params), context.signal);
      },
      'node.renew': async (params, context) => {
        const { peer } = context.connection;
        if (peer === null)
          throw new SwarmdError('UNAUTHENTICATED', 'a node certificate is needed to renew it');
        manager.blocked.rejectIfBlocked(peer);
        return await renewCertificate(manager.api(), peer.nodeId, (params as { csrPem: unknown }).csrPem);
      },
      [RETURN_METHOD]: (params, { signal }) =>
        manager.calls.atLeader<unknown>(signal, {
          local: () => returnNode(manager.api(), params, signal),
          remote: (connection) => connection.call(RETURN_METHOD, params, { signal }),
        }),
      [HOLDER_METHOD]: async (_params, context) =>
        await findHolder(dispatcherFor(context), manager.api().view, context),
      [FATES_METHOD]: async (params, context) => {
        requirePeer(context);
        manager.blocked.rejectIfBlocked(context.connection.peer);
        // Only the leader's state is certain to have every node.
        const { signal } = context;
        return await manager.calls.atLeader<unknown>(signal, {
          local: () => Promise.resolve(nodeFates(manager.api().view, params)),
          remote: (connection) => connection.call(FATES_METHOD, params, { signal }),
        });
      },
      [OWN_CONTAINERS_METHOD]: (params, context) => {
        manager.blocked.rejectIfBlocked(context.connection.peer);
        const { method, params: inner } = ownContainersCall(context.connection.peer, params);
        // The node's own name keeps a flood of its calls from evicting the audit records of others.
        const caller = clusterCaller(`node ${context.connection.peer?.nodeId}`);
        return manager.call(caller, method, inner, context.signal);
      },
      [LIVENESS_METHOD]: async (params, context) => {
        manager.blocked.rejectIfBlocked(context.connection.peer);
        if (await manager.relay.passNotice(params, context)) return null;
        return manager.dispatcher().alive(params, context);
      },
      [STANDBY_METHOD]: (_params, context) => {
        requirePeer(context);
        manager.blocked.rejectIfBlocked(context.connection.peer);
        standBy(context.connection);
        return Promise.resolve(null);
      },
      'dispatcher.heartbeat': (params, context) => sessionCall('dispatcher.heartbeat', params, context),
      'dispatcher.leave': (params, context) => sessionCall('dispatcher.leave', params, context),
      'dispatcher.restart': (params, context) => sessionCall('dispatcher.restart', params, context),
      'dispatcher.status': (params, context) => sessionCall('dispatcher.status', params, context),
      [NEEDS_METHOD]: (params, context) => sessionCall(NEEDS_METHOD, params, context),
      [WAKE_METHOD]: (params, context) => sessionCall(WAKE_METHOD, params, context),
      [RELAY_TO_LEADER]: async (envelope, context) => {
        requireManager(context);
        const relayed = unwrapRelayed(envelope, context);
        return await sessionCall(relayed.method, relayed.params, relayed.context);
      },
      [RELAY_TO_NODE]: (envelope, context) => {
        requireManager(context);
        return manager.relay.callNode(envelope, context);
      },
    },
    streams: {
      ...history.streams,
      'dispatcher.session': async (params, stream, context) => {
        manager.blocked.rejectIfBlocked(context.connection.peer);
        // In a large cluster, thousands of nodes may wait here for a leader. Pinging them all would delay it.
        const backlogMs = backlogMsOf(manager.nodeCount());
        if (backlogMs > 0) context.connection.allowSilence(backlogMs);
        if (!(await manager.relay.relay(params, stream, context)))
          await manager.dispatcher().session(params, stream, context);
      },
      [RELAY_TO_LEADER]: async (envelope, stream, context) => {
        requireManager(context);
        const relayed = unwrapRelayed(envelope, context);
        await dispatcherFor(relayed.context).session(relayed.params, stream, relayed.context);
      },
      [RELAY_TO_NODE]: (envelope, stream, context) => {
        requireManager(context);
        return manager.relay.streamNode(envelope, stream, context);
      },
      [LARGE_CALL_METHOD]: (params, stream, context) => {
        requireManager(context);
        return serveLarge(stream, (inner) =>
          manager.callLocal(params as ForwardedCall, inner, context.signal),
        );
      },
      [FORWARDED_SUBSCRIBE]: (params, stream, context) => {
        requireManager(context);
        return manager.frameworks.serve(params, stream, context);
      },
      'api.logs': (params, stream, context) => {
        requireManager(context);
        return manager.tasks.streamLogs(params, stream, context);
      },
    },
    notifications: {
      [RAFT_METHOD]: (data, context) => {
        const { peer } = context.connection;
        if (peer?.role === 'manager' && !manager.blocked.has(peer.nodeId)) manager.raft.receive(data);
        else manager.raft.refuseFrame();
      },
    },
  };
}

async function wake(manager: RpcDependencies, params: unknown, context: RpcContext): Promise<null> {
  const { view } = manager.api();
  const node = view.get('node', requirePeer(context));
  if (node === undefined || !routerCheck(view)(node))
    throw new SwarmdError('PERMISSION_DENIED', 'only nodes that serve routes may start a service');
  await manager.autoscaler()?.wake(parseServiceIds(params));
  return null;
}

async function join(manager: RpcDependencies, params: unknown, context: RpcContext): Promise<unknown> {
  const request = parseJoinRequest(params);
  const observed = hostOf(context.connection.remoteAddress);
  const { signal } = context;
  return await manager.calls.atLeader<unknown>(signal, {
    local: () => admitNode(manager.api(), request, observed, signal),
    remote: (connection) => connection.call('node.join.forwarded', { request, observed }, { signal }),
  });
}
