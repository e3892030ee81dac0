/**
 * The Raft state machine: applies log entries to this replica's store.
 * Invariants: listeners are notified after every applied batch, in order. Once the cluster's feature level exceeds what
 * this program supports, nothing more is applied or written to a snapshot.
 */
import { AssertionError } from '../../base/assert.ts';
import { errorMessage, failedPrecondition, SwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { SnapshotInPieces } from '../../model/api.ts';
import type { RaftStatus } from '../../raft/types.ts';
import { type ApplyResult, type Change, outputsIn } from './actions.ts';
import { checkpointPieces, decodeBatch, decodeCheckpoint } from './codec.ts';
import { clusterLevel, type FeatureTable, featureTable, rejectNewerLevel } from './feature-levels.ts';
import { payloadLength, payloadsLength } from './payload-length.ts';
import { Store } from './store.ts';

/** Called after each applied batch. `changes` is null if a snapshot replaced the whole state. */
export type ChangeListener = (changes: readonly Change[] | null) => void;

/** Limit on the total size of configs and secrets in an exported state. Base64 encoding adds a third to it. */
export const CHECKPOINT_BYTES_MAX = 180 * 1024 * 1024;

/** A copy of the state with its log position. Throws RESOURCE_EXHAUSTED above {@link CHECKPOINT_BYTES_MAX}. */
export function takeCheckpoint(
  { store }: StoreStateMachine,
  { appliedIndex, term, members }: RaftStatus,
): SnapshotInPieces {
  const [cluster] = store.all('cluster');
  if (cluster === undefined) throw failedPrecondition('the cluster is still starting; try again');
  const bytes = payloadsLength(store);
  if (bytes > CHECKPOINT_BYTES_MAX) {
    throw new SwarmdError(
      'RESOURCE_EXHAUSTED',
      `configs and secrets take ${bytes} bytes of the state, over the limit of ${CHECKPOINT_BYTES_MAX}; stop a manager and copy its data directory instead`,
    );
  }
  return {
    clusterId: cluster.id,
    index: Math.max(appliedIndex, store.index),
    term,
    members,
    state: checkpointPieces(store.contents()),
  };
}

/** Applies committed entries to a {@link Store}. */
export class StoreStateMachine {
  readonly store: Store;
  readonly features: FeatureTable;
  /** @see StateMachine.removedBytes */
  removedBytes = 0;
  /** The leader's wall-clock timestamp on the last applied entry; null before the first. */
  lastEntryAt: number | null = null;
  /** While listeners are notified of an entry: the outputs of failed tasks that it carries, by task. */
  outputs: ReadonlyMap<string, readonly string[]> | undefined;
  /** The last entry that the last restored snapshot had applied. Entries of Raft's own may lie between it and the snapshot. */
  restoredIndex = 0;
  /** @see StateMachine.flush */
  flush?: () => Promise<void>;
  readonly #log: Logger;
  readonly #listeners = new Set<ChangeListener>();
  /** The highest feature level seen in an entry. */
  #level = 0;

  constructor(log: Logger, features: FeatureTable = featureTable) {
    this.store = new Store(features);
    this.features = features;
    this.#log = log;
  }

  /** Makes each snapshot wait for `flush`, which must not reject. */
  beforeSnapshot(flush: () => Promise<void>): void {
    const earlier = this.flush;
    this.flush = async () => {
      await Promise.all([earlier?.(), flush()]);
    };
  }

  subscribe(listener: ChangeListener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Throws FAILED_PRECONDITION at and after the entry that raises the feature level beyond this program. */
  apply(index: number, data: Uint8Array): ApplyResult {
    this.#requireSupportedLevel();
    const batch = decodeBatch(data);
    if (!batch.ok) {
      this.#log.error('log entry refused', { index, reason: batch.reason });
      this.store.skip(index);
      return { ok: false, refusal: { kind: 'undecodable', message: batch.reason } };
    }
    this.lastEntryAt = batch.value.at;
    const { result, changes } = this.store.apply(index, batch.value);
    if (!result.ok && result.refusal.kind === 'undecodable') {
      this.#log.error('log entry refused', { index, reason: result.refusal.message });
    }
    for (const { table, before, after } of changes) {
      if (table === 'cluster') this.#level = clusterLevel(this.store);
      if (before !== null && after === null) this.removedBytes += payloadLength(before);
    }
    this.#requireSupportedLevel();
    this.outputs = outputsIn(batch.value.actions);
    if (changes.length > 0) this.#notify(changes);
    this.outputs = undefined;
    return result;
  }

  snapshot(): Iterable<Uint8Array> {
    this.#requireSupportedLevel();
    return checkpointPieces(this.store.contents());
  }

  restore(data: Uint8Array, index: number): void {
    const contents = decodeCheckpoint(data, this.features);
    if (!contents.ok) {
      throw new SwarmdError(
        'CORRUPT',
        `the snapshot at entry ${index} cannot be used (${contents.reason}); remove this manager from the cluster and join it again`,
      );
    }
    this.store.load({ ...contents.value, index });
    this.restoredIndex = contents.value.index;
    this.#notify(null);
  }

  #requireSupportedLevel(): void {
    rejectNewerLevel(this.#level, this.features.supported);
  }

  #notify(changes: readonly Change[] | null): void {
    for (const listener of [...this.#listeners]) {
      try {
        listener(changes);
      } catch (error) {
        // The state is correct and only the listener failed, which must not be mistaken for a corrupt log.
        if (error instanceof AssertionError) throw error;
        const stack = error instanceof Error ? error.stack : undefined;
        this.#log.error('state listener failed', { error: errorMessage(error), stack });
      }
    }
  }
}
