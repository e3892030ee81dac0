/** Whose turn it is: weighted dominant resource fairness among roles, then among the frameworks of a role. */
import { type Amount, covers, dominantShare } from './amounts.ts';

/** A role, or a framework within one role. */
export interface Holder {
  readonly name: string;
  /** What its tasks use, and what it is offered or is launching. */
  held: Amount;
  /** How many offers it has been made; breaks ties. */
  offersMade: number;
}

export interface Role extends Holder {
  weight: number;
}

/** A framework within one role. */
export interface Member extends Holder {
  readonly role: Role;
}

/** Resources of one node that a member did not want. */
export interface Refusal {
  readonly resources: Amount;
  /** Until then, it is not offered these resources or a part of them. */
  readonly until: number;
  /** Afterwards it is asked again only after those with a lower turn; 0 keeps its place. */
  readonly turn: number;
}

function compareHolders(a: Holder, b: Holder, total: Amount, weightOfA = 1, weightOfB = 1): number {
  return (
    dominantShare(a.held, total) / weightOfA - dominantShare(b.held, total) / weightOfB ||
    a.offersMade - b.offersMade ||
    (a.name < b.name ? -1 : 1)
  );
}

function compareMembers(a: Member, b: Member, total: Amount): number {
  if (a.role === b.role) return compareHolders(a, b, total);
  return compareHolders(a.role, b.role, total, a.role.weight, b.role.weight);
}

/**
 * Chooses who is offered `available`, or says when a filter ends if nobody can be.
 *
 * Shares alone would let two frameworks that launch nothing pass a node back and forth, as their shares stay lowest.
 * So whoever has already refused these resources waits until all others have been asked.
 */
export function choose<M extends Member>(
  members: Iterable<M>,
  refusals: ReadonlyMap<M, readonly Refusal[]>,
  available: Amount,
  total: Amount,
  now: number,
): { readonly member: M | undefined; readonly retryAt: number } {
  let best: M | undefined;
  let bestTurn = Infinity;
  let retryAt = Infinity;
  for (const member of members) {
    let until = -Infinity;
    let turn = 0;
    for (const refusal of refusals.get(member) ?? []) {
      if (!covers(refusal.resources, available)) continue;
      until = Math.max(until, refusal.until);
      turn = Math.max(turn, refusal.turn);
    }
    if (until > now) retryAt = Math.min(retryAt, until);
    else if (best === undefined || (turn - bestTurn || compareMembers(member, best, total)) < 0) {
      best = member;
      bestTurn = turn;
    }
  }
  return { member: best, retryAt };
}
