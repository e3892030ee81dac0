/**
 * Keeps a leader in a cluster whose disks take longer for a write than an election timeout (ADR 136).
 *
 * 1. An election gets time for its votes to be written.
 * 2. A leader with a slow disk steps down only if the others would do much better without it.
 *
 * Invariant: a lost leader and a lost quorum are noticed as soon as with fast disks. Fences rely on that.
 */
import type { Member } from './member.ts';
import { quorumValue } from './quorum.ts';
import { type Message, NOBODY } from './types.ts';

/** The most that the election timer is slowed by. */
const SLOWDOWN_MAX = 8;
/** A leader's write may take an election timeout, and this many times as long as its followers need. */
const LAG_FACTOR = 4;
/** A write of this many election timeouts ends a leadership in any case. */
const HUNG_TIMEOUTS = 10;
/** A delay counts half after this many election timeouts. */
const HALF_LIFE_TIMEOUTS = 30;

/** All times are in ticks. */
export class DiskPatience {
  readonly #member: Readonly<Member>;
  /** The last term in which it knew a leader. */
  #ledTerm: number;
  #skipped = 0;
  #busy = 0;
  /** The longest recent write of this member, and the longest wait for a quorum of followers. */
  #ownDelay = 0;
  #peerDelay = 0;
  /** The entry by which the followers are being timed. */
  #timed = { index: 0, age: 0 };

  constructor(member: Readonly<Member>) {
    this.#member = member;
    this.#ledTerm = member.term;
  }

  /** Records that time has `passed`. The current write has taken `busy`, which is 0 if there is none. */
  observe(passed: number, busy: number): void {
    const { config, leader, term } = this.#member;
    const decay = 2 ** (-passed / (HALF_LIFE_TIMEOUTS * config.electionTicks));
    const limit = HUNG_TIMEOUTS * config.electionTicks;
    if (leader !== NOBODY) this.#ledTerm = term;
    this.#busy = busy;
    this.#timeFollowers(passed);
    this.#ownDelay = Math.max(this.#ownDelay * decay, Math.min(busy, limit));
    this.#peerDelay = Math.max(this.#peerDelay * decay, Math.min(this.#timed.age, limit / LAG_FACTOR));
  }

  #timeFollowers(passed: number): void {
    const { id: ownId, role, membership, replicas, log } = this.#member;
    const stored = quorumValue(membership, (id) => (id === ownId ? 0 : (replicas.get(id)?.matchIndex ?? 0)));
    // With fewer than three voters, no quorum can do without the leader.
    if (role !== 'leader' || membership.voters.length < 3) this.#timed = { index: 0, age: 0 };
    else if (stored >= this.#timed.index) this.#timed = { index: log.lastIndex(), age: 0 };
    else this.#timed.age += passed;
  }

  /** Whether the core gets this tick. Terms without a winner are the only sign of others' slow disks. */
  admitsTick(): boolean {
    const { term, role, config } = this.#member;
    // A repeated pre-vote cancels nothing.
    if (term === this.#ledTerm || role === 'pre-candidate') return true;
    if (this.#busy > 0) return false;
    const backoff = 2 ** (term - this.#ledTerm - 1);
    const slowdown = backoff + Math.floor((2 * this.#ownDelay) / config.electionTicks);
    if (++this.#skipped < Math.min(slowdown, SLOWDOWN_MAX)) return false;
    this.#skipped = 0;
    return true;
  }

  /** A pre-vote that is granted behind the slow write of a vote would depose the winner of that vote. */
  admits({ type }: Message): boolean {
    return type !== 'pre-vote' || this.#member.term === this.#ledTerm || this.#busy < 1;
  }

  get shouldStepDown(): boolean {
    const { replicas, membership, config } = this.#member;
    const allowed =
      membership.voters.length < 3 ? Infinity : config.electionTicks + LAG_FACTOR * this.#peerDelay;
    return replicas.size > 1 && this.#busy > Math.min(allowed, HUNG_TIMEOUTS * config.electionTicks);
  }
}
