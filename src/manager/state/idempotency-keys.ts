/**
 * Records the applied batches that carried an idempotency key, so that a retried batch applies at most once.
 *
 * The records are part of the replicated state: they change only with the log and by its timestamps, and checkpoints
 * include them. They are bounded in number and age; once a record is evicted, its key would apply again.
 */
import type { Action, Outcome } from './actions.ts';

/** Limit on recorded keys; the oldest is evicted first. */
export const OUTCOMES_MAX = 10_000;
/** How long a key is kept. */
export const OUTCOME_TTL_MS = 3_600_000;
/** Log entries for which a key is kept at any age, since a clock that jumps ahead makes all keys look old. */
export const OUTCOME_ENTRIES_MIN = 10_000;

const KEY = /^[0-9A-Za-z_-]{16,64}$/;

/** Whether `text` is a valid idempotency key: 16 to 64 characters of 0-9, A-Z, a-z, _ and -. */
export function isOutcomeKey(text: unknown): text is string {
  return typeof text === 'string' && KEY.test(text);
}

export class Outcomes {
  readonly #rows = new Map<string, Outcome>();

  get(key: string): Outcome | undefined {
    return this.#rows.get(key);
  }

  /** Rows by key, oldest first. */
  get rows(): ReadonlyMap<string, Outcome> {
    return this.#rows;
  }

  /** Evicts the keys that have expired as of log index `now` and its timestamp `nowMs`. */
  expire(now: number, nowMs: number): void {
    for (const { id, at, index } of this.#rows.values()) {
      // Eviction is FIFO, even if a leader's clock was behind its predecessor's and later rows look older.
      if (at > nowMs - OUTCOME_TTL_MS || index > now - OUTCOME_ENTRIES_MIN) return;
      this.#rows.delete(id);
    }
  }

  /** Records the outcome of the batch with key `id`. */
  record(id: string, index: number, at: number, actions: readonly Action[]): void {
    const [first] = actions;
    if (first === undefined) return;
    this.#rows.set(id, { id, index, at, ...subjectOf(first) });
    for (const oldest of this.#rows.keys()) {
      if (this.#rows.size <= OUTCOMES_MAX) return;
      this.#rows.delete(oldest);
    }
  }

  /** Replaces all rows with those of a checkpoint. */
  load(rows: readonly Outcome[]): void {
    this.#rows.clear();
    for (const row of rows) this.#rows.set(row.id, row);
  }
}

function subjectOf(action: Action): Pick<Outcome, 'table' | 'objectId'> {
  switch (action.kind) {
    case 'create':
    case 'update':
      return { table: action.table, objectId: action.object.id };
    case 'delete':
      return { table: action.table, objectId: action.id };
    case 'check':
    case 'raise-level':
    case 'switch':
      return { table: 'cluster', objectId: '' };
    case 'patch-task':
    case 'report-task':
      return { table: 'task', objectId: action.id };
  }
}
