/**
 * Starts an election as soon as the leader's process is reported to have exited, instead of after the election timeout.
 *
 * Only that leader's followers campaign, and only while they know no other leader. The usual voting rules apply, so a
 * false report costs no more than a failed election.
 */
import type { Clock, Timer } from '../base/clock.ts';
import type { Logger } from '../base/log.ts';
import { type Random, randomBelow } from '../base/random.ts';
import type { RaftCore } from './core/node.ts';
import { NOBODY } from './core/types.ts';

/** Time for the report to reach the other members, which would otherwise ignore the vote request. Milliseconds. */
const PROPAGATION_MS = 20;
/** Maximum random jitter added to that delay, to avoid split votes. Milliseconds. */
const JITTER_MS = 100;
/** Campaigns before falling back to the election timeout. */
const ATTEMPTS_MAX = 5;

export class FastFailover {
  readonly #core: Pick<RaftCore, 'state' | 'forgetLeader'>;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #log: Logger;
  readonly #campaign: () => void;
  #timer: Timer | null = null;

  /** `campaign` is called when this member should start an election. */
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

  /** Reports that the process of `memberId` has exited. */
  onProcessExit(memberId: number): void {
    const { role, leader } = this.#core.state;
    if (role !== 'follower' || leader !== memberId) return;
    this.#log.info('raft leader process exited', { leader });
    this.#core.forgetLeader();
    this.#schedule(ATTEMPTS_MAX);
  }

  #schedule(attempts: number): void {
    if (attempts === 0) return;
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(PROPAGATION_MS + randomBelow(this.#random, JITTER_MS), () => {
      const { role, leader } = this.#core.state;
      // A pre-candidate retries, since the report may have reached another voter late.
      if (leader !== NOBODY || (role !== 'follower' && role !== 'pre-candidate')) return;
      this.#campaign();
      this.#schedule(attempts - 1);
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }
}
