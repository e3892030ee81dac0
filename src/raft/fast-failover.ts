/**
 * The successor of a leader whose process ended: it need not wait until the silence shows that.
 *
 * Invariants: only who followed that leader campaigns, and only while it hears no other; who votes for it is a matter of
 * the usual rules, so a wrong hint costs an election that fails and no more.
 */
import type { Clock, Timer } from '../base/clock.ts';
import type { Logger } from '../base/log.ts';
import { type Random, randomBelow } from '../base/random.ts';
import type { RaftCore } from './core/node.ts';
import { NOBODY } from './core/types.ts';

/** Until then every member hears of the end, milliseconds: those that did not would not vote. */
const HEARD_MS = 20;
/** Members that campaign at the same moment take each other's votes: each waits up to so much longer. */
const SPREAD_MS = 100;
/** Then the usual timeout decides. */
const ATTEMPTS_MAX = 5;

export class FastFailover {
  readonly #core: Pick<RaftCore, 'state' | 'forgetLeader'>;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #log: Logger;
  readonly #campaign: () => void;
  #timer: Timer | null = null;

  /** `campaign` is called when it is this member's turn. */
  constructor(
    core: Pick<RaftCore, 'state' | 'forgetLeader'>,
    { clock, random, log }: { readonly clock: Clock; readonly random: Random; readonly log: Logger },
    campaign: () => void,
  ) {
    this.#core = core;
    this.#clock = clock;
    this.#random = random;
    this.#log = log;
    this.#campaign = campaign;
  }

  /** The process of that member ended. */
  ended(memberId: number): void {
    const { role, leader } = this.#core.state;
    if (role !== 'follower' || leader !== memberId) return;
    this.#log.info('the process of the leader ended', { leader });
    this.#core.forgetLeader();
    this.#plan(ATTEMPTS_MAX);
  }

  #plan(attempts: number): void {
    if (attempts === 0) return;
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(HEARD_MS + randomBelow(this.#random, SPREAD_MS), () => {
      const { role, leader } = this.#core.state;
      // One that asked whether it may be a candidate asks again: another may have heard later.
      if (leader !== NOBODY || (role !== 'follower' && role !== 'pre-candidate')) return;
      this.#campaign();
      this.#plan(attempts - 1);
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }
}
