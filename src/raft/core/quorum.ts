/**
 * Quorum arithmetic. Commits, elections, read confirmation and the leader's liveness check all use it.
 *
 * During a joint configuration every decision needs a majority of the old voters and one of the new voters, so that
 * neither set can decide alone (thesis §4.3).
 */
import type { ConfigState } from './types.ts';

type Voters = Pick<ConfigState, 'voters' | 'votersOutgoing'>;

/** The highest non-negative value that a quorum has reached. An empty voter set imposes no limit. */
export function quorumValue(config: Voters, valueOf: (id: number) => number): number {
  return Math.min(majorityValue(config.voters, valueOf), majorityValue(config.votersOutgoing, valueOf));
}

/** Whether the voters that satisfy `agrees` form a quorum. */
export function hasQuorum(config: Voters, agrees: (id: number) => boolean): boolean {
  return quorumValue(config, (id) => (agrees(id) ? 1 : 0)) > 0;
}

/** The result of an election so far. It is lost once the voters that have not rejected cannot form a quorum. */
export function tally(config: Voters, votes: ReadonlyMap<number, boolean>): 'won' | 'lost' | 'pending' {
  if (hasQuorum(config, (id) => votes.get(id) === true)) return 'won';
  return hasQuorum(config, (id) => votes.get(id) !== false) ? 'pending' : 'lost';
}

/** Counts instead of sorting: there are few voters, and this runs for every acknowledgement. */
function majorityValue(voters: readonly number[], valueOf: (id: number) => number): number {
  if (voters.length === 0) return Number.POSITIVE_INFINITY;
  let best = 0;
  for (const id of voters) {
    const value = valueOf(id);
    if (value <= best) continue;
    let reached = 0;
    for (const other of voters) if (valueOf(other) >= value) reached++;
    if (2 * reached > voters.length) best = value;
  }
  return best;
}
