/**
 * The follower: it accepts the leader's entries, heartbeats and snapshots, and forwards requests to the leader.
 *
 * Invariant: an acknowledgement names only an index up to which the log is known to equal the leader's.
 */
import { startElection } from './election.ts';
import type { Follower, Member } from './member.ts';
import { loadConfig } from './membership.ts';
import { type Message, NOBODY, type Outcome, type Snapshot } from './types.ts';

/** Handles a message of the current term, or one without a term. */
export function receiveAsFollower(member: Member, follower: Follower, received: Message): Outcome {
  const { leader } = follower;
  switch (received.type) {
    case 'propose':
      if (leader === NOBODY || member.config.disableProposalForwarding) return 'dropped';
      member.send('propose', leader, received);
      break;
    case 'read-index':
      // Thesis §6.4: only the leader knows whether a commit index is current.
      if (leader !== NOBODY) member.send('read-index', leader, received);
      break;
    case 'read-index-response':
      member.readStates.push({ index: received.index, context: received.context });
      break;
    case 'transfer-leader':
      if (leader !== NOBODY) member.send('transfer-leader', leader, { from: received.from });
      break;
    case 'timeout-now':
      startElection(member, 'transfer');
      break;
    case 'forget-leader':
      // Lease reads rely on followers not voting before the lease ends (thesis §6.4.1).
      if (member.config.readOnly !== 'lease') follower.leader = NOBODY;
      break;
    default:
  }
  return 'ok';
}

/** Handles an append, heartbeat or snapshot of the current term. Its sender won that term's election (Raft §5.2). */
export function onLeaderMessage(member: Member, received: Message): void {
  const { from, snapshot } = received;
  if (member.roleState.kind === 'follower') member.roleState.leader = from;
  else member.follow(from);
  member.idleTicks = 0;
  member.lastLeader = from;
  member.hasTimedOut = false;
  if (received.type === 'append') {
    onAppend(member, received);
  } else if (received.type === 'heartbeat') {
    onHeartbeat(member, received);
  } else {
    if (snapshot !== null) onSnapshot(member, snapshot);
    member.sendWhenDurable('append-response', from, { index: member.log.committed });
  }
}

/**
 * A heartbeat commits only what this member has acknowledged. If the log lacks that entry, the disk was put
 * back to an older copy, and the leader has to find the end of the common prefix again (ADR 138).
 */
function onHeartbeat(member: Member, { from, commit, rejectHint, reject, context }: Message): void {
  const { log } = member;
  const isHeld = rejectHint === 0 ? commit <= log.lastIndex() : log.term(commit) === rejectHint;
  if (commit > log.committed && !isHeld) {
    if (!member.hasLostEntries) member.notes.push({ kind: 'entries-lost', index: commit });
    member.hasLostEntries = true;
    member.send('heartbeat-response', from, { reject: true, index: commit });
    return;
  }
  member.hasLostEntries = false;
  log.commit(commit);
  // On a heartbeat, `reject` means that the leader needs no response.
  if (!reject) member.send('heartbeat-response', from, { context });
}

/** The AppendEntries receiver of Raft figure 2. */
function onAppend(member: Member, request: Message): void {
  const { log } = member;
  const { from, index, logTerm, entries } = request;
  if (index < log.committed) {
    // The preceding entry may be compacted, but committed entries match every later leader's (§5.4.3).
    member.sendWhenDurable('append-response', from, { index: log.committed });
    return;
  }
  if (log.term(index) !== logTerm) {
    // §5.3: without the preceding entry, nothing is known about the prefix. The hint says where to try next.
    const rejectHint = log.lastPossibleMatch(Math.min(index, log.lastIndex()), logTerm);
    const hintTerm = log.term(rejectHint) ?? 0;
    member.sendWhenDurable('append-response', from, { index, reject: true, rejectHint, logTerm: hintTerm });
    return;
  }
  // §5.3: only a conflict truncates the log. A delayed append must not delete entries acknowledged since.
  const firstNew = entries.findIndex((entry) => log.term(entry.index) !== entry.term);
  if (firstNew >= 0) log.append(firstNew === 0 ? entries : entries.slice(firstNew));
  // Entries past this append may be left from an earlier term, so they are neither committed nor acknowledged.
  const matched = index + entries.length;
  log.commit(Math.min(request.commit, matched));
  member.sendWhenDurable('append-response', from, { index: matched });
}

/** The InstallSnapshot receiver of Raft figure 13. Afterwards the commit index is at least the snapshot's. */
function onSnapshot(member: Member, snapshot: Snapshot): void {
  const { log, notes } = member;
  const { index, term, config } = snapshot;
  if (index <= log.committed) {
    notes.push({ kind: 'snapshot-ignored', index, reason: 'it brings nothing new' });
  } else if (log.term(index) === term) {
    // The log already has this prefix, and the entries after it may have been acknowledged: keep them.
    log.commit(index);
    notes.push({ kind: 'snapshot-ignored', index, reason: 'the log holds its last entry' });
  } else {
    log.replaceWith(snapshot);
    // The snapshot may predate this member's addition; a later entry then adds it.
    member.membership = loadConfig(config);
    notes.push({ kind: 'config-switched', config }, { kind: 'snapshot-restored', index, term });
  }
}
