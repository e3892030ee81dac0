/**
 * The Raft members whose removal is in progress, which the leader must not add back meanwhile. They are reference
 * counted, so that one failed removal does not unmark a member that another call is still removing.
 */
import { tally } from '../../base/tally.ts';
export class PendingRemovals {
  readonly #callers = new Map<number, number>();

  has(memberId: number): boolean {
    return this.#callers.has(memberId);
  }

  /** Marks the member while `run` removes it. */
  async during<T>(memberId: number, run: () => Promise<T>): Promise<T> {
    this.#callers.set(memberId, (this.#callers.get(memberId) ?? 0) + 1);
    try {
      return await run();
    } finally {
      tally(this.#callers, memberId, -1);
    }
  }
}
