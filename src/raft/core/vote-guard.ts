/**
 * Keeps a member whose disk was put back to an older copy from electing a leader on that state (ADR 138).
 *
 * Say A and R committed entry 9 while B was away, and R is then put back to entry 5. By Raft's rules R and B
 * may elect each other, and entry 9 is lost. R's disk looks like any other, so only A can tell. Therefore:
 * 1. After a start, a member abstains until it has heard a leader or every voter, or has waited for them.
 * 2. A member supports no candidate, itself included, that lacks an entry which a peer has called committed.
 *
 * The guard only drops messages, which Raft tolerates. With intact disks, the candidates of rule 2 lose anyway.
 */
import type { Member } from './member.ts';
import type { Message } from './types.ts';

/** The wait of rule 1, in election timeouts. A voter without a leader speaks up within two. */
const LISTEN_TIMEOUTS = 3;

export class VoteGuard {
  readonly #member: Readonly<Member>;
  readonly #heard: Set<number>;
  #ticksToListen: number;
  /** Lower bounds for the last index and the last term of a log that has every committed entry. */
  #index = 0;
  #term = 0;
  /** No less than the term of that index. As in Raft, a log of a later term counts whatever its length. */
  #indexTerm = 0;

  constructor(member: Readonly<Member>) {
    this.#member = member;
    this.#heard = new Set([member.id]);
    this.#ticksToListen = LISTEN_TIMEOUTS * member.config.electionTicks;
  }

  tick(): void {
    if (this.#ticksToListen > 0) this.#ticksToListen--;
  }

  /** Learns from a peer's message, and returns whether the core may have it. */
  admits(received: Message): boolean {
    const { type, from, commit, reject } = received;
    const { log, term, role } = this.#member;
    const isFromLeader = (type === 'append' || type === 'heartbeat') && received.term >= term;
    if (isFromLeader || role === 'leader') this.#ticksToListen = 0;
    // The rejection of a stale term does not tell what is committed.
    if (this.#ticksToListen > 0 && (commit > 0 || !reject)) this.#heard.add(from);
    const isResponse = type === 'vote-response' || type === 'pre-vote-response';
    if (commit > 0) {
      const commitTerm = isResponse ? received.logTerm : received.rejectHint;
      if (commit > this.#index) [this.#index, this.#indexTerm] = [commit, commitTerm || received.term];
      this.#term = Math.max(this.#term, commitTerm);
    }
    if (type === 'vote' || type === 'pre-vote') {
      // The core rejects a candidate that is behind, and thereby tells it what is committed.
      const { index, logTerm } = received;
      return log.isAheadOf(index, logTerm) || this.#maySupport(index, logTerm);
    }
    const isSupport = type === 'timeout-now' || (isResponse && !reject);
    return !isSupport || this.#maySupport(log.lastIndex(), log.lastTerm());
  }

  #maySupport(lastIndex: number, lastTerm: number): boolean {
    const { voters } = this.#member.membership;
    const hasHeardAll = voters.length > 1 && voters.every((id) => this.#heard.has(id));
    const isLongEnough = lastIndex >= this.#index || lastTerm > this.#indexTerm;
    return (this.#ticksToListen === 0 || hasHeardAll) && isLongEnough && lastTerm >= this.#term;
  }
}
