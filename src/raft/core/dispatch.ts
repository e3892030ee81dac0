/** Applies the term rules to each incoming message (Raft §5.1), then routes it to the member's role. */
import { isLeaseHeld, onVoteRequest, onVoteResponse } from './election.ts';
import { onLeaderMessage, receiveAsFollower } from './follower.ts';
import { leaveJointIfDue, receiveAsLeader } from './leader.ts';
import type { Member } from './member.ts';
import { traceMessage } from './trace.ts';
import { entriesBytes, type Message, NOBODY, type Outcome, payloadBytes } from './types.ts';

export function dispatch(member: Member, received: Message): Outcome {
  const { type, term } = received;
  traceMessage(member, 'Receive', received);
  if (type === 'storage-append-response') onWritten(member, received);
  else if (type === 'storage-apply-response') onApplied(member, received);
  // Client requests carry no term: they are valid for whichever leader receives them.
  else if (term !== 0 && term < member.term) onStaleMessage(member, received);
  else return route(member, received);
  return 'ok';
}

function route(member: Member, received: Message): Outcome {
  const { type } = received;
  const isVoteRequest = type === 'vote' || type === 'pre-vote';
  const isFromLeader = type === 'append' || type === 'heartbeat' || type === 'snapshot';
  if (received.term > member.term) {
    if (isVoteRequest && isLeaseHeld(member, received)) return 'ok';
    // Thesis §9.6: a pre-vote and its grant name a term that has not begun, so nobody adopts it.
    const isProposedTerm = type === 'pre-vote' || (type === 'pre-vote-response' && !received.reject);
    if (!isProposedTerm) member.follow(isFromLeader ? received.from : NOBODY, received.term);
  }
  const role = member.roleState;
  if (isVoteRequest) onVoteRequest(member, received);
  else if (role.kind === 'leader') return receiveAsLeader(member, role, received);
  else if (isFromLeader) onLeaderMessage(member, received);
  else if (role.kind === 'follower') return receiveAsFollower(member, role, received);
  else if (type === 'propose') return 'dropped';
  else onVoteResponse(member, role, received);
  return 'ok';
}

/** A message of an earlier term changes nothing. It gets a response only if its sender has no other way to catch up. */
function onStaleMessage(member: Member, { type, from }: Message): void {
  const { checkQuorum, preVote } = member.config;
  if (type === 'pre-vote') {
    member.sendWhenDurable('pre-vote-response', from, { reject: true });
  } else if ((type === 'append' || type === 'heartbeat') && (checkQuorum || preVote)) {
    // Leases and pre-votes keep this member's term from spreading through an election. Without this response it could
    // neither follow the stale leader nor depose it.
    member.sendWhenDurable('append-response', from);
  }
}

function onWritten(member: Member, { term, index, logTerm, snapshot }: Message): void {
  // Since an earlier term, an entry may have been replaced and then restored, with both writes still queued (the ABA
  // problem). A snapshot is committed, so it is never replaced.
  if (term === member.term) member.log.markWritten(index, logTerm);
  if (snapshot === null) return;
  member.log.markInstalled(snapshot.index);
  advanceApplied(member, snapshot.index, 0);
}

function onApplied(member: Member, { entries }: Message): void {
  const last = entries.at(-1);
  if (last === undefined) return;
  advanceApplied(member, last.index, entriesBytes(entries));
  const role = member.roleState;
  // Inherited entries were never added to the backlog.
  if (role.kind === 'leader') role.backlogBytes = Math.max(0, role.backlogBytes - payloadBytes(entries));
}

function advanceApplied(member: Member, index: number, bytes: number): void {
  // A snapshot may have overtaken entries that were at the applier.
  member.log.markApplied(Math.max(index, member.log.applied), bytes);
  if (member.roleState.kind === 'leader') leaveJointIfDue(member, member.roleState);
}
