/**
 * Elections, from the candidate's side and the voter's (Raft §5.2, §5.4.1; thesis §9.6).
 *
 * With `shareCommitInElections`, vote requests and rejections also carry the sender's commit point. A configuration
 * takes effect only once it is known to be committed, and with no leader to say so, members that disagree about the
 * voters could block each other's elections forever.
 */
import { startLeading } from './leader.ts';
import type { Candidate, Member, PreCandidate } from './member.ts';
import { isVoter, memberIds, soleVoter } from './membership.ts';
import { tally } from './quorum.ts';
import { FORCED_CAMPAIGN, type Message, NOBODY } from './types.ts';

/** A `transfer` is an election that the leader asked for: it needs no pre-vote and overrides the leader's lease. */
type Ballot = 'pre-vote' | 'vote' | 'transfer';

/** Raft §5.2: a member that hears from no leader for an election timeout starts an election. */
export function tickElectionTimer(member: Member): void {
  member.idleTicks++;
  if (member.idleTicks < member.electionDueTicks || !member.isElectable) return;
  member.idleTicks = 0;
  member.hasTimedOut = true;
  startElection(member);
}

/** Starts an election, unless a committed configuration change is unapplied: the voter list would be out of date. */
export function startElection(
  member: Member,
  ballot: Ballot = member.config.preVote ? 'pre-vote' : 'vote',
): void {
  if (member.role === 'leader' || !member.isElectable) return;
  const { log } = member;
  const unapplied = log.read(
    Math.max(log.applied + 1, log.firstIndex()),
    log.committed,
    Number.POSITIVE_INFINITY,
  );
  if (unapplied.some((entry) => entry.kind === 'config')) return;
  requestVotes(member, ballot);
}

function requestVotes(member: Member, ballot: Ballot): void {
  const { log, membership } = member;
  const isPreVote = ballot === 'pre-vote';
  const term = member.term + 1;
  if (!isPreVote) {
    member.term = term;
    member.vote = member.id;
    const isAlone = soleVoter(membership) === member.id;
    member.succession = isAlone
      ? null
      : { formerId: member.lastLeader, isHandover: ballot === 'transfer', wasSilent: member.hasTimedOut };
  }
  member.enter({ kind: isPreVote ? 'pre-candidate' : 'candidate', votes: new Map() });
  const { commit, commitTerm } = commitPoint(member);
  const context = ballot === 'transfer' ? FORCED_CAMPAIGN : 0;
  const request = {
    term,
    index: log.lastIndex(),
    logTerm: log.lastTerm(),
    commit,
    rejectHint: commitTerm,
    context,
  };
  for (const id of memberIds(membership).filter((each) => isVoter(membership, each))) {
    // The candidate's own vote counts only once it is durable, like any other.
    if (id === member.id)
      member.sendWhenDurable(isPreVote ? 'pre-vote-response' : 'vote-response', id, { term });
    else member.send(isPreVote ? 'pre-vote' : 'vote', id, request);
  }
}

/**
 * Thesis §4.2.3: a member that has heard from its leader within the minimum election timeout ignores vote requests,
 * so that a removed or partitioned member cannot depose a working leader. Transfers are exempt.
 */
export function isLeaseHeld(member: Member, request: Message): boolean {
  const { checkQuorum, electionTicks } = member.config;
  if (!checkQuorum || request.context === FORCED_CAMPAIGN) return false;
  return member.leader !== NOBODY && member.idleTicks < electionTicks;
}

/**
 * Grants one vote per term (Raft §5.2), and only to a candidate whose log is at least as up-to-date, so that a leader
 * has every committed entry (§5.4.1). The local configuration is not consulted, since the candidate may have a newer
 * one in which either of them was promoted (thesis §4.1).
 */
export function onVoteRequest(member: Member, request: Message): void {
  const { from, term } = request;
  const isPreVote = request.type === 'pre-vote';
  const response = isPreVote ? 'pre-vote-response' : 'vote-response';
  const isUndecided = member.vote === NOBODY && member.leader === NOBODY;
  const isAvailable = isUndecided || member.vote === from || (isPreVote && term > member.term);
  if (!isAvailable || member.log.isAheadOf(request.index, request.logTerm)) {
    member.log.commitIfTerm(request.commit, request.rejectHint);
    const { commit, commitTerm } = commitPoint(member);
    member.sendWhenDurable(response, from, { reject: true, commit, logTerm: commitTerm });
    return;
  }
  // The response echoes the request's term: this member's may be older, and a pre-candidate would discard that.
  member.sendWhenDurable(response, from, { term });
  if (isPreVote) return;
  member.vote = from;
  member.idleTicks = 0;
}

/** Counts a vote. Winning the pre-vote starts the election, and winning that makes this member the leader. */
export function onVoteResponse(member: Member, role: PreCandidate | Candidate, response: Message): void {
  if (response.type !== (role.kind === 'candidate' ? 'vote-response' : 'pre-vote-response')) return;
  if (response.reject) member.log.commitIfTerm(response.commit, response.logTerm);
  if (!role.votes.has(response.from)) role.votes.set(response.from, !response.reject);
  const result = tally(member.membership, role.votes);
  if (result === 'pending') return;
  if (result === 'lost') member.follow(NOBODY);
  else if (role.kind === 'candidate') startLeading(member);
  else requestVotes(member, 'vote');
}

/** The last committed entry, or zeroes if it is not shared. A log that has this entry may commit it (Raft §5.3). */
function commitPoint({ config, log }: Member): { readonly commit: number; readonly commitTerm: number } {
  const commit = config.shareCommitInElections ? log.committed : 0;
  return { commit, commitTerm: commit === 0 ? 0 : (log.term(commit) ?? 0) };
}
