/**
 * Announces a manager's new address to the other managers after it restarts.
 *
 * They cannot send to it until they know the address, so it calls each of them until its own copies of the state and of
 * the Raft membership have it. The leader commits the address to the state, and the membership follows. A follower uses
 * it for its own messages and forwards it to the leader. So a leader can be elected even if several managers moved at
 * once, as long as one that did not move is up.
 *
 * Invariant: a manager can announce only its own address; its certificate identifies it.
 */
import { timeLimit } from '../../../base/abort.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import { errorMessage, failedPrecondition, invalidArgument, SwarmdError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { announcementSchema } from '../../../model/validation/rpc-schema.ts';
import type { RaftMember, RaftStatus } from '../../../raft/types.ts';
import { parseAddress } from '../../../rpc/address.ts';
import type { RpcConnection } from '../../../rpc/types.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext } from '../../calls/context.ts';
import type { StateView } from '../../state/view.ts';

/** The RPC method with which a manager announces its address. */
export const ANNOUNCE_METHOD = 'manager.announce';
/** The RPC method with which a follower forwards an announcement to the leader. */
export const ANNOUNCE_FORWARDED_METHOD = 'manager.announce.forwarded';
/** The interval between checks of the recorded address: while it is outdated, and once it is current. */
const CHECK_OUTDATED_MS = 500;
const CHECK_CURRENT_MS = 10_000;
/** The timeout of one announcement. */
const ANNOUNCE_TIMEOUT_MS = 3_000;

export interface AnnouncerDependencies {
  readonly clock: Clock;
  readonly log: Logger;
  readonly self: RaftMember;
  readonly view: StateView;
  /** The members with the addresses that this manager currently uses. */
  members(): readonly RaftMember[];
  /** The members with the addresses in the Raft membership. */
  listed(): readonly RaftMember[];
  /** Whether this member knows a leader. */
  hasLeader(): boolean;
  /** Records another possible address of a member. */
  note(raftId: number, address: string): void;
  /** Handles the announcement locally, as another manager would. */
  here(signal: AbortSignal): Promise<unknown>;
  connect(member: RaftMember, signal: AbortSignal): Promise<RpcConnection>;
}

/** The response to an announcement: the addresses at which the responder reaches the members. */
interface AnnounceResponse {
  readonly members: readonly { readonly id: number; readonly address: string }[];
}

/** Announces this manager's address until the state has it. */
export class Announcer {
  readonly #dependencies: AnnouncerDependencies;
  readonly #abort = new AbortController();
  #timer: Timer | null = null;
  #round: Promise<void> | null = null;
  #logged = false;

  constructor(dependencies: AnnouncerDependencies) {
    this.#dependencies = dependencies;
    this.#arm(CHECK_OUTDATED_MS);
  }

  async stop(): Promise<void> {
    this.#abort.abort(new SwarmdError('CANCELLED', 'the manager is stopping'));
    this.#timer?.cancel();
    await this.#round;
  }

  #arm(delayMs: number): void {
    this.#timer = this.#dependencies.clock.setTimer(delayMs, () => {
      this.#round = this.#check().then((isKnown) => {
        this.#round = null;
        if (!this.#abort.signal.aborted) this.#arm(isKnown ? CHECK_CURRENT_MS : CHECK_OUTDATED_MS);
      });
    });
  }

  /**
   * Returns whether the state and the membership have the address, and announces it if not. Never rejects; the next
   * check retries.
   */
  async #check(): Promise<boolean> {
    const { view, self, log, members, listed, hasLeader, note, here } = this.#dependencies;
    const recorded = view.get('node', self.nodeId)?.manager;
    if (recorded?.raftId === self.id) {
      // The membership lags behind the state; until it catches up, a member that restarts reverts to the old address.
      const inMembership = listed().find(({ id }) => id === self.id)?.address ?? self.address;
      if (recorded.address === self.address && inMembership === self.address) return true;
      if (!this.#logged)
        log.info('announcing the new address to the managers', { from: recorded.address, to: self.address });
      this.#logged = true;
    } else if (hasLeader()) {
      // A new member, whose state does not include it yet. Only a member without a leader can have moved.
      return false;
    }
    const others = members().filter((member) => member.id !== self.id);
    const [, ...responses] = await Promise.all([
      this.#attempt(self.address, here),
      ...others.map((member) => this.#announceTo(member)),
    ]);
    // An unreachable member may have moved too, so try the addresses that the others report for it.
    for (const [i, member] of others.entries()) {
      if (responses[i] !== null) continue;
      for (const response of responses) {
        const reported = response?.members.find(({ id }) => id === member.id);
        if (reported !== undefined && reported.address !== member.address) note(member.id, reported.address);
      }
    }
    return false;
  }

  #announceTo(member: RaftMember): Promise<AnnounceResponse | null> {
    const { self, connect } = this.#dependencies;
    return this.#attempt(member.address, async (signal) => {
      const connection = await connect(member, signal);
      const response = await connection.call(ANNOUNCE_METHOD, { address: self.address }, { signal });
      return response as AnnounceResponse;
    });
  }

  /** Returns the result of `run`, or null if it fails or times out. */
  async #attempt<T>(to: string, run: (signal: AbortSignal) => Promise<T>): Promise<T | null> {
    const { clock, log } = this.#dependencies;
    const late = (): Error => new SwarmdError('TIMEOUT', 'no response');
    using attempt = timeLimit(clock, ANNOUNCE_TIMEOUT_MS, late, this.#abort.signal);
    try {
      return await run(attempt.signal);
    } catch (error) {
      log.debug('failed to announce the new address to a manager', { to, error: errorMessage(error) });
      return null;
    }
  }
}

/** The dependencies of {@link handleAnnouncement}. */
export interface AnnouncementContext extends ApiContext {
  raftStatus(): RaftStatus;
  reach(): readonly RaftMember[];
  noteAddress(raftId: number, address: string): void;
  /** Forwards the announcement to the leader, unless this manager is the leader or there is none. */
  forwardToLeader(announcement: Announcement, signal: AbortSignal): Promise<void>;
}

/** A manager's address. */
export interface Announcement {
  readonly nodeId: string;
  readonly address: string;
}

/** Parses an announcement. Throws INVALID_ARGUMENT if the node or address is invalid. */
export function parseAnnouncement(nodeId: unknown, params: unknown): Announcement {
  const address = announcementSchema.safeParse(params).data?.address;
  if (typeof nodeId !== 'string' || address === undefined || !parseAddress(address).ok)
    throw invalidArgument('invalid announcement: a node and a host:port are required');
  return { nodeId, address };
}

/**
 * Handles an announcement: uses the address locally and has the leader commit it. Throws FAILED_PRECONDITION if the
 * node is not a Raft member.
 */
export async function handleAnnouncement(
  context: AnnouncementContext,
  announcement: Announcement,
  signal: AbortSignal,
): Promise<AnnounceResponse> {
  const { nodeId, address } = announcement;
  const { members, role } = context.raftStatus();
  const member = members.find((one) => one.nodeId === nodeId);
  if (member === undefined) {
    throw failedPrecondition(
      `node ${nodeId} is not a member of the Raft cluster; have it leave and join again`,
    );
  }
  if (member.address !== address) context.noteAddress(member.id, address);
  if (role === 'leader') await record(context, announcement, member.id, signal);
  else await context.forwardToLeader(announcement, signal);
  return { members: context.reach().map(({ id, address: where }) => ({ id, address: where })) };
}

/** Commits a manager's address to the state; the Raft membership is then reconciled with it. */
async function record(
  context: AnnouncementContext,
  { nodeId, address }: Announcement,
  raftId: number,
  signal: AbortSignal,
): Promise<void> {
  const build = () => {
    const node = context.view.get('node', nodeId);
    if (node?.manager?.raftId !== raftId || node.manager.address === address) return [];
    const object = { ...node, manager: { ...node.manager, address } };
    return [{ kind: 'update', table: 'node', object, expect: node.meta.version } as const];
  };
  await commitLatest(context, build, signal);
}
