/**
 * The consensus thread's outgoing connections: directly to each peer's Raft port if the network allows, otherwise
 * through its RPC port.
 * Invariants:
 * - A frame is sent at most once. One that cannot be sent now is dropped, since Raft retransmits.
 * - Peers are authenticated by certificate on both paths.
 * - Connections are opened eagerly, so that an election does not wait for handshakes.
 */
import type { Clock } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { Random } from '../../base/random.ts';
import type { RaftMember } from '../types.ts';
import { formatAddress, parseAddress } from '../../rpc/address.ts';
import { Backoff } from '../../base/backoff.ts';
import { ConnectionPool } from '../../rpc/connection-pool.ts';
import { isPortClosed } from '../../rpc/port-probe.ts';
import type { ClientCredentials, RpcConnection } from '../../rpc/types.ts';
import { tcpKeepaliveLimits } from '../../rpc/tcp-keepalive.ts';

/** The notification method that carries a Raft frame. */
export const RAFT_METHOD = 'raft';
/** The RPC method that returns a manager's Raft port, as `{ port }`. */
export const ENDPOINT_METHOD = 'raft.endpoint';

/** Timeout of one connection attempt. */
const ATTEMPT_MS = 3_000;

export interface PeerLinksOptions {
  readonly credentials: () => Extract<ClientCredentials, { kind: 'node' }>;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** Called when a member's process has died. */
  readonly onEnded?: (memberId: number) => void;
}

interface Link {
  readonly to: RaftMember;
  readonly stop: AbortController;
  /** The peer's Raft address, while a direct connection is open. */
  direct: string | null;
  readonly backoff: Backoff;
  isWarned: boolean;
}

/** The connections of one consensus thread. */
export class PeerLinks {
  readonly #options: PeerLinksOptions;
  /** Connections to RPC ports. */
  readonly #managers: ConnectionPool;
  /** Connections to Raft ports. */
  readonly #threads: ConnectionPool;
  readonly #links = new Map<number, Link>();

  constructor(options: PeerLinksOptions) {
    this.#options = options;
    const pool = { ...options, handlers: { calls: {}, streams: {}, notifications: {} } };
    this.#managers = new ConnectionPool(pool);
    // TCP keepalive suffices: Raft detects a hung process itself.
    this.#threads = new ConnectionPool({ ...pool, limits: tcpKeepaliveLimits() });
  }

  /** Keeps connections to these members, and to no others. */
  connect(members: readonly RaftMember[]): void {
    const desired = new Map(members.map((member) => [member.id, member]));
    for (const [id, link] of this.#links) {
      const { address, nodeId } = link.to;
      const member = desired.get(id);
      if (member?.address === address && member.nodeId === nodeId) desired.delete(id);
      else this.#forget(link);
    }
    for (const member of desired.values()) this.#link(member);
  }

  /** Cuts the backoff short for a manager that has just connected to this one, and so is likely reachable. */
  peerConnected(nodeId: string): void {
    for (const { to, direct, backoff } of this.#links.values()) {
      if (to.nodeId !== nodeId || direct !== null) continue;
      this.#managers.retryNow(to.address);
      backoff.retryNow();
    }
  }

  /** Sends frames to a member; never throws, never waits. */
  send(to: RaftMember, frames: readonly Uint8Array[]): void {
    const link = this.#links.get(to.id);
    const direct = link?.direct ?? null;
    const connection = direct === null ? null : this.#threads.current(direct);
    if (connection !== null) connection.notifyNow(RAFT_METHOD, frames);
    else for (const frame of frames) this.#managers.notify(to.address, RAFT_METHOD, frame, to.nodeId);
  }

  #link(to: RaftMember): void {
    const link: Link = {
      to,
      stop: new AbortController(),
      direct: null,
      backoff: new Backoff(this.#options),
      isWarned: false,
    };
    this.#links.set(to.id, link);
    void this.#maintain(link);
  }

  /** Keeps the link connected, reconnecting with backoff, until the member is removed. */
  async #maintain(link: Link): Promise<void> {
    const { backoff, stop } = link;
    while (!stop.signal.aborted) {
      const connection = await this.#open(link);
      if (connection === null) await backoff.wait(stop.signal);
      else {
        backoff.succeeded();
        await connection.closed;
        void this.#probePort(link);
      }
      if (link.direct !== null) this.#threads.release(link.direct);
      link.direct = null;
    }
  }

  /** Detects a killed process: its machine refuses connections to the port. */
  async #probePort({ to, direct, stop }: Link): Promise<void> {
    const { clock, onEnded } = this.#options;
    if (direct !== null && (await isPortClosed(direct, clock, stop.signal))) onEnded?.(to.id);
  }

  /** Looks up the peer's Raft port and connects to it; frames then take that path. Null on failure. */
  async #open(link: Link): Promise<RpcConnection | null> {
    const { address, nodeId } = link.to;
    const signal = AbortSignal.any([link.stop.signal, AbortSignal.timeout(ATTEMPT_MS)]);
    let direct: string | null = null;
    try {
      const manager = await this.#managers.get(address, nodeId, signal);
      const response = (await manager.call(ENDPOINT_METHOD, null, { signal })) as { readonly port?: unknown };
      direct = threadAddress(address, response.port);
      const connection = await this.#threads.get(direct, nodeId, signal);
      link.direct = direct;
      link.isWarned = false;
      this.#managers.release(address);
      return connection;
    } catch (error) {
      if (direct !== null) this.#threads.release(direct);
      if (direct !== null && !link.isWarned && !signal.aborted) {
        link.isWarned = true;
        this.#options.log.warn(
          'raft port of a peer is unreachable; falling back to its RPC port. Open this port between managers',
          { to: nodeId, address: direct, error: errorMessage(error) },
        );
      }
      return null;
    }
  }

  #forget(link: Link): void {
    link.stop.abort();
    if (this.#links.get(link.to.id) === link) this.#links.delete(link.to.id);
    if (link.direct !== null) this.#threads.release(link.direct);
    this.#managers.release(link.to.address);
  }

  /** Reopens every connection with the current credentials. */
  renew(): void {
    this.#managers.releaseAll();
    this.#threads.releaseAll();
  }

  /** Closes every connection. */
  async close(): Promise<void> {
    for (const link of this.#links.values()) link.stop.abort();
    this.#links.clear();
    await Promise.all([this.#managers.closeAll(), this.#threads.closeAll()]);
  }
}

function threadAddress(address: string, port: unknown): string {
  const parsed = parseAddress(address);
  if (!parsed.ok) throw new Error(parsed.reason);
  if (!Number.isInteger(port) || (port as number) < 1 || (port as number) > 65_535)
    throw new Error('the manager did not report its Raft port; it may run another version');
  return formatAddress(parsed.value.host, port as number);
}
