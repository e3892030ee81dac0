/**
 * Lets nodes find a manager whose address has changed, when no manager that they know is left to tell them (ADR 103).
 *
 * The manager calls the nodes at their cluster port. Each answers with the managers that called it lately, so managers that
 * moved at the same time meet at any node that stayed. A worker behind NAT cannot be called, so it asks its peers.
 * Invariant: Raft uses an address only once the manager's certificate was seen there, or the manager itself has named it.
 */
import { timeLimit } from '../base/abort.ts';
import { backoffMs } from '../base/backoff.ts';
import { type Clock, sleep } from '../base/clock.ts';
import { invalidArgument, SwarmdError } from '../base/errors.ts';
import { hostOf } from '../manager/cluster/dispatcher/responses.ts';
import type { Manager } from '../manager/manager.ts';
import { announcementSchema, managersHeardSchema } from '../model/validation/rpc-schema.ts';
import { parseAddress } from '../rpc/address.ts';
import { connect } from '../rpc/client.ts';
import type { RpcConnection, RpcHandlers } from '../rpc/types.ts';
import { type MemberLinks, NO_HANDLERS } from './manager-client.ts';

/** Served by every node: a manager names its address. */
export const MANAGER_MOVED_METHOD = 'manager.moved';
/** Served by every node: the address from which the caller connects. */
export const OBSERVED_METHOD = 'node.observed';
/** Served by every node: the addresses of the managers, as its leader has named them. */
export const MANAGERS_METHOD = 'node.managers';

const ROUND_BASE_MS = 1_000;
const ROUND_MAX_MS = 30_000;
const CALL_MS = 3_000;
const CALLS_AT_ONCE = 32;
/** A worker without a leader asks one peer in this time. */
const ASK_MS = 2_000;
/** How long a node passes on a manager's address. Longer than a round, so that the calls of two managers overlap. */
const HEARD_MS = 4 * ROUND_MAX_MS;
/** After a move, nodes that count as ready are called in this many rounds: the state may predate the move. */
const EAGER_ROUNDS = 3;

/** `own` is the address of a node that is a manager itself. */
interface Answer {
  readonly own: string | null;
  readonly heard: readonly string[];
}

export interface ManagerFinderDependencies {
  readonly clock: Clock;
  /** This node's advertised host:port. */
  readonly address: string;
  /** Null unless this node is a manager. `nodes` are the others; `given`, addresses of managers from the operator. */
  cluster(): {
    readonly hasLeader: boolean;
    readonly nodes: readonly { readonly address: string; readonly isReady: boolean }[];
    readonly given: readonly string[];
  } | null;
  /** The addresses of the managers; none without a session. */
  managers(): readonly string[];
  /** The addresses of the nodes to ask; none unless this node is behind NAT and has no session. */
  peers(): readonly string[];
  connect(address: string, signal: AbortSignal): Promise<RpcConnection>;
  /** `nodeId` is null if only a peer has named the address. */
  onFound(nodeId: string | null, address: string): void;
}

export class ManagerFinder {
  readonly #dependencies: ManagerFinderDependencies;
  readonly #stop = new AbortController();
  /** The managers that have called, by node id. */
  readonly #heard = new Map<string, { readonly address: string; readonly atMs: number }>();
  #running: Promise<void> | null = null;
  #asking: Promise<void> | null = null;

  constructor(dependencies: ManagerFinderDependencies) {
    this.#dependencies = dependencies;
  }

  calls(): RpcHandlers['calls'] {
    return {
      [OBSERVED_METHOD]: async (_params, { connection }) => hostOf(connection.remoteAddress),
      [MANAGERS_METHOD]: async (_params, { connection: { peer } }) => {
        if (peer === null) throw new SwarmdError('PERMISSION_DENIED', 'only nodes may do this');
        return { own: null, heard: this.#dependencies.managers() } satisfies Answer;
      },
      [MANAGER_MOVED_METHOD]: async (params, { connection: { peer } }) => {
        if (peer?.role !== 'manager') throw new SwarmdError('PERMISSION_DENIED', 'only managers may do this');
        const address = announcementSchema.safeParse(params).data?.address ?? '';
        if (!parseAddress(address).ok) throw invalidArgument('invalid announcement: a host:port is required');
        return this.#hear(peer.nodeId, address);
      },
    };
  }

  /** For a manager that has ever moved: nodes that were off at the time still have its old address. */
  start(hasJustMoved: boolean): void {
    this.#running ??= this.#run(hasJustMoved, this.#stop.signal);
  }

  startAsking(): void {
    this.#asking ??= this.#ask(this.#stop.signal);
  }

  /** Calls one node, which may know no manager that is left. Never rejects: it may be off, or behind a NAT. */
  async tell(address: string | undefined, signal: AbortSignal): Promise<void> {
    if (address !== undefined) await this.#callAll(new Set([address]), signal);
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all([this.#running, this.#asking]);
  }

  async #ask(signal: AbortSignal): Promise<void> {
    const { clock, peers, onFound } = this.#dependencies;
    for (let round = 0; ; round++) {
      await sleep(clock, ASK_MS, signal).catch(() => {});
      if (signal.aborted) return;
      const all = peers();
      const peer = all[round % all.length];
      const named = peer === undefined ? [] : await this.#call(peer, signal, MANAGERS_METHOD).catch(() => []);
      for (const address of named) if (parseAddress(address).ok) onFound(null, address);
    }
  }

  #hear(nodeId: string, address: string): Answer {
    const { clock, cluster, onFound, address: own } = this.#dependencies;
    const nowMs = clock.monotonicMs();
    for (const [id, { atMs }] of this.#heard) {
      if (id === nodeId || nowMs - atMs > HEARD_MS) this.#heard.delete(id);
    }
    const heard = Array.from(this.#heard.values(), (one) => one.address);
    this.#heard.set(nodeId, { address, atMs: nowMs });
    onFound(nodeId, address);
    return { own: cluster() === null ? null : own, heard };
  }

  async #run(hasJustMoved: boolean, signal: AbortSignal): Promise<void> {
    const { clock, cluster } = this.#dependencies;
    for (let round = 1; !signal.aborted; round++) {
      const { hasLeader = true, nodes = [], given = [] } = cluster() ?? {};
      // Every start is without a leader at first, which is no reason to call everybody.
      const callsAll = round <= EAGER_ROUNDS ? hasJustMoved : !hasLeader;
      const lost = nodes.filter(({ isReady }) => callsAll || !isReady).map(({ address }) => address);
      const targets = new Set([...(hasLeader ? [] : given), ...lost]);
      const heard = await this.#callAll(targets, signal);
      if (!hasLeader) await this.#callAll(heard.difference(targets), signal);
      await sleep(clock, backoffMs(round, ROUND_BASE_MS, ROUND_MAX_MS), signal).catch(() => {});
    }
  }

  /** Returns the addresses of the managers that the nodes have heard from. */
  async #callAll(addresses: ReadonlySet<string>, signal: AbortSignal): Promise<Set<string>> {
    const heard = new Set<string>();
    const queue = [...addresses];
    const work = async (): Promise<void> => {
      for (let next = queue.pop(); next !== undefined && !signal.aborted; next = queue.pop()) {
        for (const address of await this.#call(next, signal).catch(() => [])) heard.add(address);
      }
    };
    await Promise.all(Array.from({ length: CALLS_AT_ONCE }, work));
    return heard;
  }

  async #call(
    target: string,
    stopped: AbortSignal,
    method = MANAGER_MOVED_METHOD,
  ): Promise<readonly string[]> {
    const { clock, address, onFound } = this.#dependencies;
    using limit = timeLimit(clock, CALL_MS, () => new SwarmdError('TIMEOUT', 'no response'), stopped);
    const { signal } = limit;
    const connection = await this.#dependencies.connect(target, signal);
    try {
      const { own, heard } = managersHeardSchema.parse(
        await connection.call(method, { address }, { signal }),
      );
      const { peer } = connection;
      if (own !== null && own !== address && peer?.role === 'manager' && parseAddress(own).ok)
        onFound(peer.nodeId, own);
      return heard;
    } finally {
      connection.close('announced');
    }
  }
}

export interface MemberFinderDependencies extends MemberLinks, Pick<ManagerFinderDependencies, 'peers'> {
  knownManagers(): readonly string[];
  readonly address: string;
  readonly given: readonly string[];
  manager(): Manager | null;
  /** Has the worker try an address in its search for the leader. */
  dial(address: string): void;
}

export function memberFinder(member: MemberFinderDependencies): ManagerFinder {
  const { nodeId, clock, log, address, given } = member;
  return new ManagerFinder({
    clock,
    address,
    managers: member.knownManagers,
    peers: member.peers,
    cluster: () => {
      const manager = member.manager();
      if (manager === null) return null;
      const nodes = [...manager.stateMachine.store.all('node')].flatMap(({ id, rpcAddress, status }) =>
        id === nodeId || rpcAddress === undefined
          ? []
          : { address: rpcAddress, isReady: status.state === 'ready' },
      );
      return { hasLeader: manager.status().leaderId !== null, nodes, given };
    },
    connect: async (target, signal) => {
      const parsed = parseAddress(target);
      if (!parsed.ok) throw invalidArgument(parsed.reason);
      // A node that was off for months needs an address at which to ask for a new certificate.
      const credentials = { kind: 'node', ...member.credentials(), acceptsExpired: true } as const;
      return await connect({ ...parsed.value, credentials, handlers: NO_HANDLERS, clock, log, signal });
    },
    onFound: (id, found) => {
      if (id !== null) member.manager()?.noteAddress(id, found);
      member.dial(found);
    },
  });
}
