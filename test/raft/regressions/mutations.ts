/**
 * The mutant for each named regression: the defect as a textual change to a copy of the sources, and the test that must
 * then fail.
 *
 * Invariant: every `find` occurs exactly once in its file; update the mutation when the code changes.
 */

/** One defect to put back. */
export interface Mutation {
  /** The regression, as the title of its test begins. */
  readonly regression: string;
  /** The test file, beside this one. */
  readonly test: string;
  /** The file to change, in src/raft. */
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

type Make = (regression: string, file: string, find: string, replace: string) => Mutation;

const provedIn =
  (test: string): Make =>
  (regression, file, find, replace) => ({ regression, test, file, find, replace });

const inCommitment = provedIn('commitment.test.ts');
const inReads = provedIn('reads.test.ts');
const inElections = provedIn('elections.test.ts');
const inTransfer = provedIn('transfer.test.ts');
const inConfiguration = provedIn('configuration.test.ts');
const inSnapshots = provedIn('snapshots.test.ts');
const inDisks = provedIn('disks.test.ts');

/** Every defect. */
export const mutations: readonly Mutation[] = [
  // Any entry on a majority is committed, whatever its term.
  inCommitment('fig8', 'core/log.ts', ' || this.term(index) !== term) return false;', ') return false;'),
  // The leader counts its own copy when it is appended, not when it is durable.
  inCommitment(
    'etcd-14370',
    'core/leader.ts',
    "member.sendWhenDurable('append-response', member.id, { index: log.lastIndex() });",
    'leader.replicas.get(member.id)?.onAccepted(log.lastIndex(), 0); advanceCommit(member, leader);',
  ),
  // Entries not known to be committed are ignored in vote requests, which amounts to rolling them back.
  inCommitment(
    'ccf-5674',
    'core/log.ts',
    'const lastTerm = this.lastTerm();\n    return lastTerm === term ? this.lastIndex() > index',
    'const lastTerm = this.term(this.#committed);\n    return lastTerm === term ? this.#committed > index',
  ),
  inCommitment('ravendb-13612', 'core/follower.ts', '{ index: matched }', '{ index: log.lastIndex() }'),
  // A write acknowledged in an older term counts.
  inCommitment(
    'append-aba',
    'core/dispatch.ts',
    'if (term === member.term) member.log.markWritten',
    'member.log.markWritten',
  ),
  inCommitment('dragonboat-249', 'core/log.ts', 'return this.#options.asyncStorage ?', 'return false ?'),
  inCommitment(
    'dragonboat-393',
    'core/member.ts',
    'this.#queue(this.heldOutbox,',
    "this.#queue(type === 'append-response' && to !== this.id ? this.outbox : this.heldOutbox,",
  ),
  inCommitment(
    'etcd-14143',
    'core/member.ts',
    'this.#queue(this.heldOutbox,',
    "this.#queue(type === 'append-response' && to !== this.id ? this.outbox : this.heldOutbox,",
  ),
  inCommitment(
    'dragonboat-254',
    'core/replication.ts',
    'Math.min(log.committed, matchIndex)',
    'log.committed',
  ),
  inCommitment(
    'redisraft-14',
    'applier.ts',
    'data: isChange ? EMPTY_BYTES : entry.data,',
    "data: isChange || this.#deps.core.state.role !== 'leader' ? EMPTY_BYTES : entry.data,",
  ),
  inCommitment(
    'redisraft-28',
    'core/member.ts',
    'this.#queue(this.heldOutbox,',
    "this.#queue(type === 'vote-response' && to !== this.id ? this.outbox : this.heldOutbox,",
  ),
  inCommitment(
    'etcd-13766',
    'applier.ts',
    'const index = this.#sentIndex;',
    'const index = this.#deps.core.state.log.committed;',
  ),
  inCommitment(
    'raft-300',
    'startup.ts',
    'Math.max(stored.hardState.commit, snapshot.index)',
    'stored.hardState.commit',
  ),

  inReads(
    'etcd-7331',
    'core/linearizable-reads.ts',
    'if (!member.hasCommittedInTerm) {',
    'if (!member.hasCommittedInTerm && soleVoter(member.membership) === member.id) {',
  ),
  inReads(
    'redisraft-18',
    'core/linearizable-reads.ts',
    'if (!member.hasCommittedInTerm) {',
    'if (!member.hasCommittedInTerm && soleVoter(member.membership) !== member.id) {',
  ),
  // The heartbeat round is identified by the reader's own number, which a retried request reuses.
  inReads(
    'etcd-20418',
    'core/linearizable-reads.ts',
    'reads.lastRound++;',
    'reads.lastRound = request.context;',
  ),
  inReads('raft-rs-368', 'core/leader.ts', 'releaseConfirmedReads(member, leader);', ''),
  inReads(
    'd-engine-381',
    'core/linearizable-reads.ts',
    "member.config.readOnly === 'lease'",
    'member.term > 0',
  ),
  inReads(
    'stale reads by default',
    'core/follower.ts',
    "if (leader !== NOBODY) member.send('read-index', leader, received);",
    'member.readStates.push({ index: member.log.committed, context: received.context });',
  ),
  inReads('stale reads by default', 'core/config.ts', "readOnly: 'safe',", "readOnly: 'lease',"),

  inElections(
    'etcd-8243',
    'core/election.ts',
    'member.sendWhenDurable(response, from, { term });',
    'member.sendWhenDurable(response, from);',
  ),
  inElections('etcd-8501', 'core/dispatch.ts', "if (type === 'pre-vote') {", 'if (member.term < 0) {'),
  inElections(
    'etcd-10355',
    'core/election.ts',
    'return member.leader !== NOBODY &&',
    "return (member.leader !== NOBODY || member.role === 'pre-candidate') &&",
  ),

  inTransfer(
    'hashicorp-413',
    'reconfiguration.ts',
    'assertLeader(control);\n  const { state, members } = control;\n  const self',
    'const { state, members } = control;\n  const self',
  ),
  // The successor runs a pre-vote first, in the old term.
  inTransfer(
    'hashicorp-487',
    'core/follower.ts',
    "startElection(member, 'transfer');",
    "startElection(member, 'pre-vote');",
  ),
  inTransfer(
    'hashicorp-570',
    'core/election.ts',
    "ballot === 'transfer' ? FORCED_CAMPAIGN : 0",
    'FORCED_CAMPAIGN',
  ),
  inTransfer('hashicorp-581', 'core/leader.ts', "if (leader.transferee !== NOBODY) return 'dropped';", ''),

  inConfiguration(
    'single-server change of 2015',
    'core/node.ts',
    "if (!this.state.hasCommittedInTerm) return 'nothing of this term is committed yet';",
    '',
  ),
  inConfiguration(
    'rethinkdb-5289',
    'startup.ts',
    'if (bootstrap === undefined && options.join !== true) {',
    'if (memberId < 0) {',
  ),
  // A change takes effect as soon as it is proposed.
  inConfiguration(
    'redisraft-17',
    'core/leader.ts',
    'leader.configBarrier = index;',
    'member.membership = { ...member.membership, voters: member.membership.voters.filter((id) => id !== change.steps[0].id) }; onMembershipChanged(member, leader, change);',
  ),
  inConfiguration(
    'redisraft-44',
    'core/election.ts',
    "if (unapplied.some((entry) => entry.kind === 'config')) return;",
    '',
  ),
  inConfiguration(
    'etcd-12359: a voter without',
    'core/election.ts',
    'member.log.commitIfTerm(request.commit, request.rejectHint);',
    '',
  ),
  inConfiguration(
    'etcd-12359: a removed member',
    'core/election.ts',
    'if (response.reject) member.log.commitIfTerm(response.commit, response.logTerm);',
    '',
  ),
  // Found here, by random schedules.
  inConfiguration(
    'a candidate that learned',
    'core/node.ts',
    "else if (state.role !== 'follower' && !state.isElectable) state.follow(NOBODY);",
    '',
  ),
  inConfiguration(
    'camunda-57386: members refused',
    'core/election.ts',
    'const { from, term } = request;',
    'if (member.isLearner) return;\n  const { from, term } = request;',
  ),
  inConfiguration(
    'camunda-57386: members refused',
    'core/election.ts',
    'const { from, term } = request;',
    'if (!memberIds(member.membership).includes(request.from)) return;\n  const { from, term } = request;',
  ),
  inConfiguration(
    'camunda-57386: a restart',
    'applier.ts',
    'if (change !== undefined && !this.#deps.ensureCommit(change.index)) return;',
    '',
  ),
  inConfiguration(
    'logcabin-205',
    'core/member.ts',
    'return isVoter(this.membership, this.id) &&',
    'return !this.isLearner &&',
  ),
  inConfiguration(
    'matrixone-23281',
    'applier.ts',
    'config: core.config(),',
    'config: stable.snapshotConfig(),',
  ),

  inSnapshots(
    'willemt-118: an old append',
    'core/follower.ts',
    'if (index < log.committed) {',
    'if (member.term < 0) {',
  ),
  inSnapshots(
    'willemt-118: a snapshot was refused',
    'core/follower.ts',
    '} else if (log.term(index) === term) {',
    '} else if (log.lastIndex() >= index) {',
  ),
  inSnapshots(
    'etcd-18055',
    'storage/log-writer.ts',
    'if (index <= snapshot.index) this.#states.delete(index);',
    'this.#states.delete(index);',
  ),

  // Found here, by the test: the change overwrote the snapshot's configuration.
  inSnapshots(
    'a change of the group that waited',
    'applier.ts',
    'isCovered ? core.config() : core.applyConfigChange(change)',
    'core.applyConfigChange(change)',
  ),

  inDisks('hashicorp-503', 'driver.ts', 'if (this.#patience.shouldStepDown)', 'if (passed < 0)'),
  inDisks('hashicorp-666', 'driver.ts', 'if (this.#patience.shouldStepDown)', 'if (passed < 0)'),
  inDisks(
    'hashicorp-612',
    'core/leader.ts',
    "if (mayLag) replicate(member, replica, 'always');",
    'if (mayLag) {}',
  ),
  inDisks(
    'redisraft-43',
    'storage/log-reader.ts',
    'if (index !== expected) throw damaged(this.#directory, `entry ${expected} is missing`);',
    '',
  ),
  // A new snapshot is written over the old one.
  inDisks('redisraft-654', 'storage/level-storage.ts', 'const id = this.#nextSnapshotId++;', 'const id = 1;'),
];
