/** The leader: proposals, followers' responses, timers, leadership transfer and membership changes. */
import { assertDefined } from '../../base/assert.ts';
import { configChangeOf, encodeConfigChange, leaveJointChange } from './config-codec.ts';
import {
  onReadRequest,
  onRoundAcknowledged,
  releaseConfirmedReads,
  resumeDeferredReads,
} from './linearizable-reads.ts';
import type { Leader, Member } from './member.ts';
import { type ConfigChange, isJoint, isVoter, leavesJoint, memberIds } from './membership.ts';
import { hasQuorum } from './quorum.ts';
import { Replica, replicasAfterChange } from './replica.ts';
import { advanceCommit, replicate, replicateToAll, sendHeartbeats } from './replication.ts';
import { trace, traceChange } from './trace.ts';
import { EMPTY_BYTES, type Entry, type Message, NOBODY, type Outcome, payloadBytes } from './types.ts';

type Proposal = Pick<Entry, 'kind' | 'data'>;

const NO_OP: Proposal = { kind: 'normal', data: EMPTY_BYTES };

/** Takes office after winning an election. */
export function startLeading(member: Member): void {
  const lastIndex = member.log.lastIndex();
  // Raft §5.3: assume that every log matches, and let rejections correct that.
  const ids = memberIds(member.membership);
  const replicas = new Map(ids.map((id) => [id, new Replica(id, lastIndex + 1, id === member.id)]));
  // The log was written before this member's own vote was.
  assertDefined(replicas.get(member.id), 'a leader is a member').onAccepted(
    lastIndex,
    member.log.firstIndex(),
  );
  const leader: Leader = {
    kind: 'leader',
    replicas,
    ticksSinceHeartbeat: 0,
    ticksSinceCheck: 0,
    transferee: NOBODY,
    // Any inherited entry may be a configuration change.
    configBarrier: lastIndex,
    backlogBytes: 0,
    reads: { deferred: [], unconfirmed: [], lastRound: 0, acknowledged: new Map() },
  };
  member.enter(leader);
  member.lastLeader = member.id;
  // Raft §8: inherited entries commit only through an entry of this term, so add one at once.
  propose(member, leader, [NO_OP]);
}

export function tickLeader(member: Member, leader: Leader): void {
  const { config } = member;
  if (++leader.ticksSinceCheck >= config.electionTicks) {
    leader.ticksSinceCheck = 0;
    if (config.checkQuorum && !checkQuorum(member, leader)) return;
    // Thesis §3.10: a transfer blocks proposals, so it gets one election timeout.
    cancelTransfer(member, leader);
  }
  if (++leader.ticksSinceHeartbeat >= config.heartbeatTicks) {
    leader.ticksSinceHeartbeat = 0;
    sendHeartbeats(member, leader);
  }
}

/** Thesis §6.2: a leader without a quorum steps down, so that clients look elsewhere. Returns whether it still leads. */
function checkQuorum(member: Member, { replicas }: Leader): boolean {
  if (!hasQuorum(member.membership, (id) => replicas.get(id)?.active === true)) {
    member.notes.push({ kind: 'quorum-lost', term: member.term });
    member.follow(NOBODY);
    return false;
  }
  for (const replica of replicas.values()) replica.active = replica.id === member.id;
  return true;
}

/** Handles a message of the current term, or one without a term. */
export function receiveAsLeader(member: Member, leader: Leader, received: Message): Outcome {
  const { type } = received;
  if (type === 'propose') return propose(member, leader, received.entries);
  if (type === 'read-index') onReadRequest(member, leader, received);
  const replica = leader.replicas.get(received.from);
  if (replica === undefined) return 'ok';
  if (type === 'append-response') onAppendResponse(member, leader, replica, received);
  else if (type === 'heartbeat-response') onHeartbeatResponse(member, leader, replica, received);
  else if (type === 'transfer-leader') startTransfer(member, leader, replica);
  return 'ok';
}

/** Appends and replicates all of `proposals`, or none. */
function propose(member: Member, leader: Leader, proposals: readonly Proposal[]): Outcome {
  const { log, term } = member;
  // Thesis §3.10: the target of a transfer can catch up only if the log stops growing.
  if (leader.transferee !== NOBODY) return 'dropped';
  // Thesis §4.2.2: a removed leader only finishes what it has started.
  if (!leader.replicas.has(member.id)) return 'dropped';
  const { configBarrier, backlogBytes } = leader;
  const entries = proposals.map((proposal, position): Entry => {
    const index = log.lastIndex() + 1 + position;
    const { kind, data } =
      proposal.kind === 'config' ? admitChange(member, leader, proposal, index) : proposal;
    return { term, index, kind, data };
  });
  const bytes = payloadBytes(entries);
  // Backpressure. Empty entries and a single oversized proposal pass, or they could never be committed.
  if (bytes > 0 && backlogBytes > 0 && backlogBytes + bytes > member.config.maxUncommittedBytes) {
    leader.configBarrier = configBarrier;
    return 'dropped';
  }
  leader.backlogBytes += bytes;
  for (const { kind } of entries) if (kind === 'normal') trace(member, 'Replicate');
  log.append(entries);
  // Thesis §10.2.1: the leader writes in parallel with its followers, and acknowledges its copy as they do.
  member.sendWhenDurable('append-response', member.id, { index: log.lastIndex() });
  replicateToAll(member, leader, 'always');
  return 'ok';
}

function onAppendResponse(member: Member, leader: Leader, replica: Replica, response: Message): void {
  const { log } = member;
  replica.active = true;
  if (response.reject) {
    const { rejectHint, logTerm } = response;
    const hint = logTerm > 0 ? log.lastPossibleMatch(rejectHint, logTerm) : rejectHint;
    if (replica.onRejected(response.index, hint)) replicate(member, replica, 'always');
    return;
  }
  if (!replica.onAccepted(response.index, log.firstIndex())) return;
  if (advanceCommit(member, leader)) {
    resumeDeferredReads(member, leader);
    replicateToAll(member, leader, 'always');
  } else if (replica.commitSent < Math.min(log.committed, replica.nextIndex - 1)) {
    // The member can apply more than it knows; do not make it wait for a heartbeat.
    replicate(member, replica, 'always');
  }
  while (replicate(member, replica, 'if-entries'));
  if (replica.id === leader.transferee && replica.matchIndex === log.lastIndex())
    member.send('timeout-now', replica.id);
}

/** Raft §5.5: the leader retries indefinitely. Heartbeat responses are its retry timer. */
function onHeartbeatResponse(member: Member, leader: Leader, replica: Replica, response: Message): void {
  const round = response.context;
  if (response.reject) replica.onEntryLost(response.index);
  replica.active = true;
  replica.stopWaiting();
  const mayLag = replica.matchIndex < member.log.lastIndex() || replica.mode.kind === 'probing';
  if (mayLag) replicate(member, replica, 'always');
  // The target ignores `timeout-now` while it has a configuration change to apply, so repeat it.
  else if (replica.id === leader.transferee) member.send('timeout-now', replica.id);
  if (round !== 0) onRoundAcknowledged(member, leader, replica.id, round);
}

/** Thesis §3.10: brings the target's log up to date, then has it start an election. Naming the leader cancels. */
function startTransfer(member: Member, leader: Leader, target: Replica): void {
  if (target.id === leader.transferee || !isVoter(member.membership, target.id)) return;
  cancelTransfer(member, leader);
  if (target.id === member.id) return;
  leader.transferee = target.id;
  leader.ticksSinceCheck = 0;
  if (target.matchIndex === member.log.lastIndex()) {
    member.send('timeout-now', target.id);
  } else {
    target.stopWaiting();
    replicate(member, target, 'always');
  }
}

export function cancelTransfer(member: Member, leader: Leader): void {
  if (leader.transferee !== NOBODY) member.notes.push({ kind: 'transfer-aborted', to: leader.transferee });
  leader.transferee = NOBODY;
}

/** Why `change` cannot be proposed now, or null. Thesis §4.1: overlapping changes could produce disjoint quorums. */
export function changeConflict({ roleState, log, membership }: Member, change: ConfigChange): string | null {
  if (roleState.kind === 'leader' && roleState.configBarrier > log.applied)
    return 'another change is not applied yet';
  if (isJoint(membership) === leavesJoint(change)) return null;
  return isJoint(membership)
    ? 'the joint configuration must be left first'
    : 'there is no joint configuration to leave';
}

/** Returns what to append at `index`. A conflicting change becomes a no-op, so the rest of its batch keeps its indexes. */
function admitChange(member: Member, leader: Leader, proposal: Proposal, index: number): Proposal {
  const change = configChangeOf(proposal.data);
  const reason = member.config.disableConfigValidation ? null : changeConflict(member, change);
  if (reason !== null) {
    member.notes.push({ kind: 'config-refused', reason });
    return NO_OP;
  }
  leader.configBarrier = index;
  traceChange(member, change.steps);
  return proposal;
}

/** Adapts to the configuration that `change` has just produced. */
export function onMembershipChanged(member: Member, leader: Leader, change: ConfigChange): void {
  const { membership } = member;
  leader.replicas = replicasAfterChange(leader.replicas, membership, change.steps, member.log.lastIndex());
  if (!isVoter(membership, member.id)) {
    // Thesis §4.2.2: the change is committed, so the remaining voters can elect a leader without this one.
    if (member.config.stepDownOnRemoval) member.follow(NOBODY);
    return;
  }
  // Entries and reads may have been waiting for a member that no longer votes.
  replicateToAll(member, leader, advanceCommit(member, leader) ? 'always' : 'if-entries');
  releaseConfirmedReads(member, leader);
  if (!isVoter(membership, leader.transferee)) cancelTransfer(member, leader);
}

/** Thesis §4.3: once a joint configuration is applied, proposes to leave it. A dropped proposal is retried next time. */
export function leaveJointIfDue(member: Member, leader: Leader): void {
  if (!member.membership.autoLeave || member.log.applied < leader.configBarrier) return;
  propose(member, leader, [{ kind: 'config', data: encodeConfigChange(leaveJointChange) }]);
}
