/**
 * Linearizable reads without log writes (thesis §6.4). The leader records its commit index as the read index, then
 * checks with a round of heartbeats that it has not been deposed.
 *
 * Invariant: the leader numbers the rounds itself and never reuses a number within its term, so a response to a
 * heartbeat sent before a request arrived cannot confirm that request.
 */
import type { Leader, Member } from './member.ts';
import { soleVoter } from './membership.ts';
import { quorumValue } from './quorum.ts';
import { sendHeartbeats } from './replication.ts';
import type { Message } from './types.ts';

/** Read requests held until a leader's first commit. Further ones are dropped, and their senders retry. */
const DEFERRED_READS_MAX = 1024;

export function onReadRequest(member: Member, leader: Leader, request: Message): void {
  const { reads } = leader;
  if (!member.hasCommittedInTerm) {
    // The commit index may still be behind writes that the previous leader acknowledged.
    if (reads.deferred.length < DEFERRED_READS_MAX) reads.deferred.push(request);
  } else if (member.config.readOnly === 'lease' || soleVoter(member.membership) === member.id) {
    // No other leader can exist during the lease (§6.4.1), or without this member's vote.
    respond(member, request, member.log.committed);
  } else {
    reads.lastRound++;
    reads.unconfirmed.push({ request, index: member.log.committed, round: reads.lastRound });
    sendHeartbeats(member, leader);
  }
}

/** Call after the commit index rose. */
export function resumeDeferredReads(member: Member, leader: Leader): void {
  if (leader.reads.deferred.length === 0) return;
  for (const request of leader.reads.deferred.splice(0)) onReadRequest(member, leader, request);
}

/** Records a response to heartbeat `round`, which also vouches for every earlier round. */
export function onRoundAcknowledged(member: Member, leader: Leader, from: number, round: number): void {
  const { acknowledged, lastRound } = leader.reads;
  acknowledged.set(from, Math.max(acknowledged.get(from) ?? 0, Math.min(round, lastRound)));
  releaseConfirmedReads(member, leader);
}

/** Answers the requests whose round a quorum has acknowledged. */
export function releaseConfirmedReads(member: Member, { reads }: Leader): void {
  const { unconfirmed, acknowledged, lastRound } = reads;
  const confirmed = quorumValue(member.membership, (id) =>
    id === member.id ? lastRound : (acknowledged.get(id) ?? 0),
  );
  for (let read = unconfirmed[0]; read !== undefined && read.round <= confirmed; read = unconfirmed[0]) {
    unconfirmed.shift();
    respond(member, read.request, read.index);
  }
}

function respond(member: Member, { from, context }: Message, index: number): void {
  if (from === member.id) member.readStates.push({ index, context });
  else member.send('read-index-response', from, { index, context });
}
