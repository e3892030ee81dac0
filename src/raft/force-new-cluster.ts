/**
 * Builds the log batch that turns one surviving member into a single-member cluster.
 *
 * Invariants:
 * - There is one atomic write, or none if the member is already alone, so a crash or a repeated start is harmless.
 * - Every other member is force-removed by id. Ids are never reused, so its messages are ignored from then on.
 * - The term jumps past any term that the other members can have reached.
 *
 * Unlike etcd, this keeps entries past the local commit index. The lost majority may have acknowledged any of them, and
 * one that it replaced had at most the outcome `unknown`, so applying it breaks no promise. Configuration changes among
 * them are applied and then undone, and every member that they name is force-removed too.
 */
import { SwarmdError } from '../base/errors.ts';
import { configChangeOf, encodeConfigChange, leaveJointChange } from './core/config-codec.ts';
import { applyChange, type ConfigChange, isJoint, loadConfig, soleVoter } from './core/membership.ts';
import { type ConfigState, EMPTY_CONFIG, type Entry, type HardState, NOBODY } from './core/types.ts';
import { type PeerAddress, decodePeerAddresses, encodePeerAddresses, MemberTable } from './members.ts';
import type { LogBatch, StoredState } from './storage/interface.ts';

/** How far the term jumps. At one election per second, other members would need twelve days to catch up. */
export const FORCED_TERM_LEAP = 2 ** 20;

/** The configuration and addresses obtained by replaying the log up to `commit`. */
interface Replay {
  config: ConfigState;
  commit: number;
  readonly contacts: Map<number, PeerAddress>;
}

function replayEntry(replay: Replay, entry: Entry): void {
  const change = configChangeOf(entry.data);
  for (const contact of decodePeerAddresses(change.context)) replay.contacts.set(contact.id, contact);
  replayChange(replay, change);
}

function replayChange(replay: Replay, change: ConfigChange): void {
  const result = applyChange(replay.config, change);
  // Every member skips an invalid change in the same way.
  if (result.ok) replay.config = result.value;
}

/** Whether `self` is a quorum by itself. */
function isSoleVoter(replay: Replay, self: number): boolean {
  return self !== NOBODY && soleVoter(replay.config) === self;
}

/** Replays the log up to the last entry known to be committed. */
function replayCommitted(
  stored: Pick<StoredState, 'snapshot' | 'hardState' | 'entries'>,
  self: number,
): Replay {
  const { snapshot, hardState } = stored;
  const from = snapshot?.index ?? 0;
  const contacts = snapshot === null ? [] : decodePeerAddresses(snapshot.data);
  const replay: Replay = {
    config: loadConfig(snapshot?.config ?? EMPTY_CONFIG),
    commit: Math.max(from, hardState.commit),
    contacts: new Map(contacts.map((contact) => [contact.id, contact])),
  };
  for (const entry of stored.entries) {
    if (entry.index <= from) continue;
    if (entry.index > replay.commit) {
      if (!isSoleVoter(replay, self)) break;
      replay.commit = entry.index;
    }
    if (entry.kind === 'config') replayEntry(replay, entry);
  }
  return replay;
}

/** The members as of the last entry that `stored` knows to be committed. */
export function committedMembers(
  stored: Pick<StoredState, 'snapshot' | 'hardState' | 'entries'>,
): MemberTable {
  const replay = replayCommitted(stored, NOBODY);
  return new MemberTable(replay.config, [...replay.contacts.values()]);
}

function idsOf(config: ConfigState): Set<number> {
  return new Set([...config.voters, ...config.votersOutgoing, ...config.learners, ...config.learnersNext]);
}

/** Replays the rest of the log. Returns every id except `self` in the committed configuration or a later change. */
function replayTail(replay: Replay, tail: readonly Entry[], self: number): number[] {
  const ids = idsOf(replay.config);
  for (const entry of tail) {
    replay.commit = entry.index;
    if (entry.kind !== 'config') continue;
    replayEntry(replay, entry);
    for (const step of configChangeOf(entry.data).steps) ids.add(step.id);
  }
  ids.delete(self);
  ids.delete(0);
  return [...ids].sort((a, b) => a - b);
}

/** The single-step changes that leave `self` as the only member. The first one lists the force-removed members. */
function changesTo(replay: Replay, self: number, expelled: readonly number[]): ConfigChange[] {
  const changes: ConfigChange[] = [];
  const add = (change: ConfigChange): void => {
    changes.push(change);
    replayChange(replay, change);
  };
  const step = (kind: 'add-voter' | 'remove' | 'update', id: number): void =>
    add({ transition: 'auto', steps: [{ kind, id }], context: leaveJointChange.context });
  if (isJoint(replay.config)) add(leaveJointChange);
  if (!replay.config.voters.includes(self)) step('add-voter', self);
  for (const id of idsOf(replay.config)) if (id !== self) step('remove', id);
  if (changes.length === 0) step('update', self);
  const rows = expelled.map(
    (id): PeerAddress => ({
      ...(replay.contacts.get(id) ?? { id, nodeId: '', address: '' }),
      expelled: true,
    }),
  );
  return changes.map((change, i) => (i === 0 ? { ...change, context: encodePeerAddresses(rows) } : change));
}

/**
 * The batch that makes `self` the only member; null if it already is. Throws FAILED_PRECONDITION if the member never
 * received a configuration.
 */
export function forcedStart(
  stored: StoredState,
  self: number,
): (LogBatch & { readonly hardState: HardState }) | null {
  const replay = replayCommitted(stored, self);
  if (replay.config.voters.length === 0) {
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      'this manager joined but never received the state of its cluster, so it cannot continue alone; force the new cluster on a manager that has the state',
    );
  }
  const tail = stored.entries.filter((entry) => entry.index > replay.commit);
  const expelled = replayTail(replay, tail, self);
  if (expelled.length === 0 && isSoleVoter(replay, self)) return null;
  const lastTerm = stored.entries.at(-1)?.term ?? stored.snapshot?.term ?? 0;
  const term = Math.max(stored.hardState.term, lastTerm) + FORCED_TERM_LEAP;
  const first = replay.commit + 1;
  const entries = changesTo(replay, self, expelled).map((change, i): Entry => {
    return { term, index: first + i, kind: 'config', data: encodeConfigChange(change) };
  });
  // Record a vote, so that no other member can be elected in this term.
  return { entries, hardState: { term, vote: self, commit: first + entries.length - 1 } };
}

/** The stored state after `batch` is written. */
export function withBatch(
  stored: StoredState,
  batch: LogBatch & { readonly hardState: HardState },
): StoredState {
  const first = batch.entries[0]?.index ?? Number.POSITIVE_INFINITY;
  const kept = stored.entries.filter((entry) => entry.index < first);
  return { ...stored, hardState: batch.hardState, entries: [...kept, ...batch.entries] };
}
