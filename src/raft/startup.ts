/**
 * Loads or initializes a member's storage.
 *
 * Invariant: an empty storage is used only with `bootstrap` or `join`, so a lost directory is never mistaken for a new
 * cluster.
 */
import { SwarmdError } from '../base/errors.ts';
import { encodeConfigChange } from './core/config-codec.ts';
import { StableLog } from './core/stable-log.ts';
import type { Entry, HardState } from './core/types.ts';
import { forcedStart, withBatch } from './force-new-cluster.ts';
import { encodePeerAddresses, isMemberId, MemberTable } from './members.ts';
import { type LogBatch, readSnapshotState, type StoredState } from './storage/interface.ts';
import type { RaftMember, RaftNodeOptions } from './types.ts';

/** The state that a driver starts from. */
export interface Started {
  readonly stable: StableLog;
  readonly members: MemberTable;
  readonly hardState: HardState;
  /** The size of the snapshot's state; absent without a snapshot. */
  readonly stateBytes?: number;
}

/** Restores the state machine from the snapshot at `index`. */
export type RestoreState = (state: Uint8Array, index: number) => void;

/** Loads the storage, initialises an empty one, and restores the state machine from the snapshot. */
export async function prepareStorage(options: RaftNodeOptions, restoreState: RestoreState): Promise<Started> {
  const { storage, memberId } = options;
  if (!isMemberId(memberId)) {
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      `invalid member id ${String(memberId)}: must be a positive integer below 2^48`,
    );
  }
  const stored = await storage.load();
  if (stored.memberId === null) {
    if (options.forceNewCluster !== true) return initialise(options);
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      'the raft directory is empty, so there is no cluster to recover; start a new one with "swarmd init"',
    );
  }
  if (stored.memberId !== memberId) {
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      `the raft directory belongs to member ${stored.memberId}, not ${memberId}; give this node its own data directory`,
    );
  }
  if (options.forceNewCluster !== true) return restore(options, stored, restoreState);
  const batch = forcedStart(stored, memberId);
  if (batch === null) return restore(options, stored, restoreState);
  await storage.append(batch);
  return restore(options, withBatch(stored, batch), restoreState);
}

async function initialise(options: RaftNodeOptions): Promise<Started> {
  const { storage, memberId, bootstrap } = options;
  if (bootstrap === undefined && options.join !== true) {
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      'the raft directory is empty; start a new cluster or join one (a lost directory cannot be replaced by an empty one)',
    );
  }
  const batch = bootstrap === undefined ? emptyBatch : firstBatch(bootstrap, memberId);
  await storage.initialise(memberId, batch);
  const stable = StableLog.empty();
  stable.append(batch.entries);
  const members = new MemberTable(stable.snapshotConfig(), []);
  return { stable, members, hardState: batch.hardState };
}

type FirstBatch = LogBatch & { readonly hardState: HardState };

const emptyBatch: FirstBatch = { hardState: { term: 0, vote: 0, commit: 0 }, entries: [] };

/** A new cluster's log begins with the entry that makes its first member a voter. */
function firstBatch(member: RaftMember, memberId: number): FirstBatch {
  if (member.id !== memberId) {
    throw new SwarmdError('INVALID_ARGUMENT', 'the first member of a new cluster must be this node');
  }
  const data = encodeConfigChange({
    transition: 'auto',
    steps: [{ kind: 'add-voter', id: member.id }],
    context: encodePeerAddresses([member]),
  });
  const entry: Entry = { term: 1, index: 1, kind: 'config', data };
  return { hardState: { term: 1, vote: 0, commit: 1 }, entries: [entry] };
}

async function restore(
  options: RaftNodeOptions,
  stored: StoredState,
  restoreState: RestoreState,
): Promise<Started> {
  const { snapshot } = stored;
  const stable = new StableLog(stored);
  const members = new MemberTable(stable.snapshotConfig(), []);
  if (snapshot === null) return { stable, members, hardState: stored.hardState };
  const state = await readSnapshotState(options.storage, snapshot.index, snapshot.term);
  if (state === null) {
    throw new SwarmdError(
      'CORRUPT',
      'the raft snapshot has no state; remove this node from the cluster, empty its data directory and join again',
    );
  }
  // The callback may transfer the buffer to another thread.
  const stateBytes = state.length;
  restoreState(state, snapshot.index);
  members.restore(snapshot.config, snapshot.data, snapshot.index);
  // The commit index is written lazily and may lag, but everything in a snapshot is committed.
  const commit = Math.max(stored.hardState.commit, snapshot.index);
  return { stable, members, hardState: { ...stored.hardState, commit }, stateBytes };
}
