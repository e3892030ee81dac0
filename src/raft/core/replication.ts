/** What the leader sends to bring other logs up to its own, and the commit rule (Raft §5.3, §5.4.2, §7). */
import type { Leader, Member } from './member.ts';
import { quorumValue } from './quorum.ts';
import type { Replica } from './replica.ts';
import { trace } from './trace.ts';
import { NO_ENTRIES } from './types.ts';

/**
 * Sends the next append, or a snapshot if the entries are compacted. Returns whether anything was sent.
 *
 * `always` sends an append even without entries: it carries the commit index, and its rejection reveals lost appends.
 */
export function replicate(member: Member, replica: Replica, when: 'always' | 'if-entries'): boolean {
  if (replica.id === member.id || !replica.canSend) return false;
  const { log, config } = member;
  const index = replica.nextIndex - 1;
  const logTerm = log.term(index);
  if (logTerm === null) return offerSnapshot(member, replica);
  const entries = replica.isWindowFull(config)
    ? NO_ENTRIES
    : log.read(replica.nextIndex, log.lastIndex(), config.maxMessageBytes);
  if (entries.length === 0 && when === 'if-entries') return false;
  member.send('append', replica.id, { index, logTerm, entries, commit: log.committed });
  replica.onAppendSent(entries, log.committed, config);
  return true;
}

export function replicateToAll(member: Member, leader: Leader, when: 'always' | 'if-entries'): void {
  for (const replica of leader.replicas.values()) replicate(member, replica, when);
}

/** A snapshot is expensive, so it goes only to a member that has responded recently. */
function offerSnapshot(member: Member, replica: Replica): boolean {
  const snapshot = replica.active ? member.log.newestSnapshot() : null;
  if (snapshot === null) return false;
  member.send('snapshot', replica.id, { snapshot });
  replica.onSnapshotSent(snapshot.index);
  return true;
}

/** Raft §5.2: heartbeats prevent elections. They repeat the latest unconfirmed read round, in case it was lost. */
export function sendHeartbeats(member: Member, leader: Leader): void {
  const { log, config } = member;
  const context = leader.reads.unconfirmed.at(-1)?.round ?? 0;
  for (const replica of leader.replicas.values()) {
    const { id, matchIndex } = replica;
    if (id === member.id) continue;
    // A heartbeat has no consistency check, so it may commit only what is known to match.
    const commit = Math.min(log.committed, matchIndex);
    const isCurrent = replica.active && replica.mode.kind === 'streaming' && matchIndex === log.lastIndex();
    const needsNoResponse = config.quietHeartbeats && isCurrent && context === 0 && id !== leader.transferee;
    const rejectHint = log.term(commit) ?? 0;
    member.send('heartbeat', id, { commit, rejectHint, context, reject: needsNoResponse });
    replica.commitSent = commit;
  }
}

/**
 * Commits the highest index that a quorum has stored, and returns whether the commit index rose. Raft §5.4.2: that
 * entry must be of the current term, since one of an earlier term can be overwritten even if a majority has it.
 */
export function advanceCommit(member: Member, { replicas }: Leader): boolean {
  const stored = quorumValue(member.membership, (id) => replicas.get(id)?.matchIndex ?? 0);
  const advanced = member.log.commitIfTerm(stored, member.term);
  trace(member, 'Commit');
  return advanced;
}
