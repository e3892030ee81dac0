/**
 * Membership operations on the leader: add, remove and transfer leadership. Changes are made one step at a time.
 *
 * Invariants:
 * - A new member stays a learner until it has nearly caught up, so that it cannot stall a quorum (thesis §4.2.1).
 * - Every operation ends with the change applied locally, or with an error that says what is known of its outcome.
 */
import { SwarmdError } from '../base/errors.ts';
import type { ConfigChange, ConfigChangeStep } from './core/membership.ts';
import type { Member } from './core/member.ts';
import { NOBODY } from './core/types.ts';
import { encodePeerAddresses, isMemberId, type MemberTable } from './members.ts';
import { noLeader } from './reads.ts';
import type { ProposeOutcome, RaftMember } from './types.ts';

/** An addition in progress. Removing the same member withdraws it. */
export interface PendingAdd {
  readonly id: number;
  isWithdrawn: boolean;
}

/** The operations' interface to the driver. */
export interface MembershipControl {
  readonly adding: Set<PendingAdd>;
  readonly state: Readonly<Member>;
  readonly members: MemberTable;
  assertRunning(): void;
  /** Resolves when `check`, called once per iteration, returns true; rejects if it throws. */
  until(check: () => boolean, signal: AbortSignal): Promise<void>;
  /** Why the change may not be proposed now, or null. */
  refusal(change: ConfigChange): string | null;
  /** Proposes the change; null when the core dropped it. */
  propose(change: ConfigChange): Promise<ProposeOutcome> | null;
  transfer(to: number): void;
}

function assertLeader(control: MembershipControl): void {
  control.assertRunning();
  const { role, leader } = control.state;
  if (role === 'leader') return;
  if (leader === 0) throw noLeader('raft membership change');
  throw new SwarmdError(
    'NO_LEADER',
    'only the leader can change raft membership; send the request to the leader',
    {
      details: { leaderId: leader },
    },
  );
}

/** Adds, updates or promotes `member` until it matches the argument. A voter is never demoted. */
export async function addMember(
  control: MembershipControl,
  member: RaftMember,
  lagEntries: number,
  signal: AbortSignal,
): Promise<void> {
  if (!isMemberId(member.id)) {
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      `invalid member id ${String(member.id)}: must be a positive integer below 2^48`,
    );
  }
  assertLeader(control);
  if (control.members.isExpelled(member.id)) {
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      `member ${member.id} was removed when a new cluster was forced; its node must leave and join again`,
    );
  }
  const add: PendingAdd = { id: member.id, isWithdrawn: false };
  control.adding.add(add);
  try {
    await addInSteps(control, member, lagEntries, add, signal);
  } finally {
    control.adding.delete(add);
  }
}

/** Each step checks the member's state again, so that a late promotion cannot undo a removal. */
async function addInSteps(
  control: MembershipControl,
  member: RaftMember,
  lagEntries: number,
  add: PendingAdd,
  signal: AbortSignal,
): Promise<void> {
  const { id, address, nodeId } = member;
  const present = (): RaftMember | null => {
    if (add.isWithdrawn) throw removedMeanwhile(id);
    return control.members.get(id);
  };
  const required = (): RaftMember => {
    const known = present();
    if (known === null) throw removedMeanwhile(id);
    return known;
  };
  await change(control, { kind: 'add-learner', id }, member, () => present() === null, signal);
  const hasMoved = (): boolean => required().address !== address || required().nodeId !== nodeId;
  if (hasMoved()) await change(control, { kind: 'update', id }, member, hasMoved, signal);
  if (!member.voter || required().voter) return;
  await control.until(() => required() !== null && caughtUp(control, id, lagEntries), signal);
  await change(control, { kind: 'add-voter', id }, member, () => !required().voter, signal);
}

function removedMeanwhile(id: number): SwarmdError {
  return new SwarmdError(
    'CONFLICT',
    `member ${id} was removed before it was promoted; add it again if needed`,
  );
}

function caughtUp(control: MembershipControl, id: number, lagEntries: number): boolean {
  assertLeader(control);
  const replica = control.state.replicas.get(id);
  if (replica === undefined) throw removedMeanwhile(id);
  const lag = control.state.log.lastIndex() - replica.matchIndex;
  // A learner that has never responded has match index 0, which in a short log is within the allowed lag.
  return replica.active && replica.matchIndex > 0 && replica.mode.kind === 'streaming' && lag <= lagEntries;
}

/** Removes a member, even one that is still being added. */
export async function removeMember(
  control: MembershipControl,
  id: number,
  signal: AbortSignal,
): Promise<void> {
  assertLeader(control);
  for (const add of control.adding) if (add.id === id) add.isWithdrawn = true;
  const isDue = (): boolean => {
    const member = control.members.get(id);
    if (member === null) return false;
    const voters = control.members.list.filter((each) => each.voter);
    if (!member.voter || voters.length > 1) return true;
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      'the last voter cannot be removed; add another manager first',
    );
  };
  await change(control, { kind: 'remove', id }, null, isDue, signal);
}

/** Makes one change, unless `isDue` returns false at the moment it could be proposed. */
async function change(
  control: MembershipControl,
  step: ConfigChangeStep,
  member: RaftMember | null,
  isDue: () => boolean,
  signal: AbortSignal,
): Promise<void> {
  const context = encodePeerAddresses(member === null ? [] : [member]);
  const proposal: ConfigChange = { transition: 'auto', steps: [step], context };
  const isFree = (): boolean => {
    assertLeader(control);
    return control.refusal(proposal) === null;
  };
  let pending: Promise<ProposeOutcome> | null = null;
  while (pending === null) {
    await control.until(isFree, signal);
    // Another caller may have proposed a change in the same iteration.
    if (!isFree()) continue;
    // No change is pending, so the member list is current.
    if (!isDue()) return;
    pending = control.propose(proposal) ?? refusedNow(control);
  }
  const outcome = await pending;
  if (outcome.kind === 'committed') return;
  throw new SwarmdError(
    'OUTCOME_UNKNOWN',
    `leadership was lost while raft member ${step.id} was being changed; check the member list and retry on the new leader`,
  );
}

function refusedNow(control: MembershipControl): never {
  assertLeader(control);
  throw new SwarmdError(
    'UNAVAILABLE',
    'the leader is not accepting changes (transferring leadership, or overloaded); try again',
  );
}

/** Transfers leadership, and resolves once a new leader is known. */
export async function transferLeadership(
  control: MembershipControl,
  to: number | null,
  signal: AbortSignal,
): Promise<void> {
  assertLeader(control);
  const { state, members } = control;
  const self = state.config.id;
  const target = to ?? bestTransferTarget(control);
  if (target === self) return;
  if (target === null || members.get(target)?.voter !== true) {
    throw new SwarmdError('FAILED_PRECONDITION', 'leadership can only be transferred to another voter');
  }
  const { term } = state;
  control.transfer(target);
  await control.until(() => {
    control.assertRunning();
    if (state.role !== 'leader' || state.term !== term) return state.leader !== 0;
    if (state.transferee === target) return false;
    throw new SwarmdError(
      'TIMEOUT',
      `member ${target} did not take over leadership in time; this node still leads`,
    );
  }, signal);
}

/**
 * A leader that is no longer a voter transfers leadership. It leads until then, so that the others learn of the change.
 */
export function transferWhenRemoved(control: MembershipControl): void {
  const { state, members } = control;
  if (state.role !== 'leader' || state.transferee !== NOBODY) return;
  if (members.get(state.config.id)?.voter === true) return;
  const target = bestTransferTarget(control);
  if (target !== null) control.transfer(target);
}

/** The best transfer target: another voter, preferring recently active ones and then the longest log. */
function bestTransferTarget(control: MembershipControl): number | null {
  let best: { readonly id: number; readonly rank: number } | null = null;
  for (const member of control.members.list) {
    const replica = control.state.replicas.get(member.id);
    if (!member.voter || member.id === control.state.config.id || replica === undefined) continue;
    const rank = replica.matchIndex + (replica.active ? Number.MAX_SAFE_INTEGER / 2 : 0);
    if (best === null || rank > best.rank) best = { id: member.id, rank };
  }
  return best?.id ?? null;
}
