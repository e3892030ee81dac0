/**
 * Relays the sessions of nodes that can reach a follower but not the leader. Over its own connection to the leader, the
 * follower passes on the session and its calls, and passes the leader's calls (logs, stats) back to the node.
 * Invariants: a session is relayed only at the node's request, over one hop, and only while the leader that the node
 * named is in office. Only a manager may act for another node.
 */
import { invalidArgument, SwarmdError, toSwarmdError } from '../../../base/errors.ts';
import { LIVENESS_METHOD, type RelayRequest, unpingedMs } from '../../../model/session/reconnect.ts';
import type { HeartbeatResponse, SessionMessage } from '../../../model/session/messages.ts';
import type { RaftMember } from '../../../raft/types.ts';
import type { RpcConnection, RpcContext, RpcStream } from '../../../rpc/types.ts';
import type { LeaderForwarder } from '../../calls/forwarding/leader-forwarder.ts';
import { requirePeer } from '../../access/peers.ts';

/** Call and stream from the relaying manager to the leader. */
export const RELAY_TO_LEADER = 'relay.leader';
/** Call and stream from the leader to the relaying manager. */
export const RELAY_TO_NODE = 'relay.node';

/** A call or stream between the leader and a node. */
interface Envelope {
  readonly nodeId: string;
  /** The node's address as the relaying manager sees it. */
  readonly remoteAddress: string;
  readonly method: string;
  readonly params: unknown;
}

export interface SessionRelayDependencies {
  readonly calls: Pick<LeaderForwarder, 'whileLeads'>;
  leader(): RaftMember | 'self' | null;
  connect(member: RaftMember, signal: AbortSignal): Promise<RpcConnection>;
}

interface Route {
  readonly node: RpcConnection;
  readonly leader: RpcConnection;
}

export class SessionRelay {
  readonly #dependencies: SessionRelayDependencies;
  /** By node id. */
  readonly #routes = new Map<string, Route>();

  constructor(dependencies: SessionRelayDependencies) {
    this.#dependencies = dependencies;
  }

  /** Relays a session until it ends. False if it is to be served or redirected as usual. */
  async relay(params: unknown, stream: RpcStream, context: RpcContext): Promise<boolean> {
    const { calls, connect } = this.#dependencies;
    const { relayTo } = (params ?? {}) as RelayRequest;
    const leader = this.#dependencies.leader();
    if (leader === null || leader === 'self' || leader.address !== relayTo) return false;
    const request = envelopeOf('dispatcher.session', params, context);
    let route: Route | null = null;
    let isOpen = false;
    try {
      await calls.whileLeads(leader, context.signal, async (signal) => {
        route = { node: context.connection, leader: await connect(leader, signal) };
        for await (const message of route.leader.openStream(RELAY_TO_LEADER, request, { signal })) {
          if (!isOpen) this.#routes.set(request.nodeId, route);
          isOpen = true;
          const sent = message as SessionMessage;
          if (sent.kind === 'welcome') context.connection.allowSilence(unpingedMs(sent.heartbeatMs, 0));
          await stream.write(message, signal);
        }
      });
      return true;
    } catch (error) {
      // Usually the node could not reach the leader because it is dead, so redirect the node to its successor.
      if (!isOpen && !context.signal.aborted && !this.#follows(leader)) return false;
      throw error;
    } finally {
      if (this.#routes.get(request.nodeId) === route) this.#routes.delete(request.nodeId);
    }
  }

  #follows({ nodeId }: RaftMember): boolean {
    const leader = this.#dependencies.leader();
    return leader !== 'self' && leader?.nodeId === nodeId;
  }

  /** Passes a node's liveness notice to the leader. False if this manager is the leader or knows of none. */
  async passNotice(params: unknown, context: RpcContext): Promise<boolean> {
    const { calls, connect } = this.#dependencies;
    const leader = this.#dependencies.leader();
    if (leader === null || leader === 'self') return false;
    const request = envelopeOf(LIVENESS_METHOD, params, context);
    await calls.whileLeads(leader, context.signal, async (signal) => {
      await (await connect(leader, signal)).call(RELAY_TO_LEADER, request, { signal });
    });
    return true;
  }

  /** Whether the session on this connection is relayed. */
  relays(connection: RpcConnection): boolean {
    return this.#routes.get(connection.peer?.nodeId ?? '')?.node === connection;
  }

  /** Passes a call of a relayed session to the leader. */
  async callLeader(method: string, params: unknown, context: RpcContext): Promise<unknown> {
    const request = envelopeOf(method, params, context);
    const { leader } = this.#route(request.nodeId);
    const response = await leader.call(RELAY_TO_LEADER, request, { signal: context.signal });
    if (method !== 'dispatcher.heartbeat') return response;
    // The node cannot open a keepalive connection to a leader that it does not reach.
    const { watch: _token, ...rest } = response as HeartbeatResponse;
    context.connection.allowSilence(unpingedMs(rest.heartbeatMs, 0));
    return rest;
  }

  /** Passes a call of the leader to a node. */
  async callNode(envelope: unknown, { signal }: RpcContext): Promise<unknown> {
    const { nodeId, method, params } = parseEnvelope(envelope);
    return await this.#route(nodeId).node.call(method, params, { signal });
  }

  /** Connects a stream of the leader to a node, until the node ends it. */
  async streamNode(envelope: unknown, stream: RpcStream, { signal }: RpcContext): Promise<void> {
    const { nodeId, method, params } = parseEnvelope(envelope);
    const toNode = this.#route(nodeId).node.openStream(method, params, { signal });
    copy(stream, toNode, signal).catch((error: unknown) => toNode.destroy(toSwarmdError(error)));
    await copy(toNode, stream, signal);
  }

  #route(nodeId: string): Route {
    const route = this.#routes.get(nodeId);
    if (route !== undefined) return route;
    throw new SwarmdError('UNAVAILABLE', `this manager no longer relays the session of node ${nodeId}`);
  }
}

/** On the leader: unwraps a relayed request, with the context that a direct one from the node would have. */
export function unwrapRelayed(
  envelope: unknown,
  { connection: relay, signal }: RpcContext,
): { readonly method: string; readonly params: unknown; readonly context: RpcContext } {
  const { nodeId, remoteAddress, method, params } = parseEnvelope(envelope);
  const wrap = (inner: string, value: unknown): Envelope => ({
    nodeId,
    remoteAddress,
    method: inner,
    params: value,
  });
  const connection: RpcConnection = {
    id: relay.id,
    peer: { nodeId, role: 'worker', clusterId: relay.peer?.clusterId ?? '' },
    remoteAddress,
    closed: relay.closed,
    call: (inner, value, options) => relay.call(RELAY_TO_NODE, wrap(inner, value), options),
    openStream: (inner, value, options) => relay.openStream(RELAY_TO_NODE, wrap(inner, value), options),
    // Sessions carry no notifications, and the connection is the relaying manager's to keep or close.
    notify: () => false,
    notifyNow: () => {},
    allowSilence: () => {},
    close: () => {},
  };
  return { method, params, context: { connection, signal } };
}

function envelopeOf(method: string, params: unknown, context: RpcContext): Envelope {
  return { nodeId: requirePeer(context), remoteAddress: context.connection.remoteAddress, method, params };
}

function parseEnvelope(value: unknown): Envelope {
  const { nodeId, remoteAddress, method, params } = (value ?? {}) as Partial<Record<keyof Envelope, unknown>>;
  if (typeof nodeId !== 'string' || typeof remoteAddress !== 'string' || typeof method !== 'string')
    throw invalidArgument('invalid relayed request: it must name a node, its address and a method');
  return { nodeId, remoteAddress, method, params };
}

async function copy(from: RpcStream, to: RpcStream, signal: AbortSignal): Promise<void> {
  for await (const message of from) await to.write(message, signal);
  to.end();
}
