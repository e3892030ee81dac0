/**
 * Managers that are being taken out of the consensus group, which its upkeep must not bring back meanwhile.
 *
 * Data owned: how many callers are at each member. Invariant: a member counts as leaving until the last of them is done:
 * one that fails must not give free what another is still removing.
 */
export class PendingRemovals {
  readonly #callers = new Map<number, number>();

  has(memberId: number): boolean {
    return this.#callers.has(memberId);
  }

  /** Runs what takes the member out. */
  async during<T>(memberId: number, run: () => Promise<T>): Promise<T> {
    this.#callers.set(memberId, (this.#callers.get(memberId) ?? 0) + 1);
    try {
      return await run();
    } finally {
      const left = (this.#callers.get(memberId) ?? 1) - 1;
      if (left === 0) this.#callers.delete(memberId);
      else this.#callers.set(memberId, left);
    }
  }
}
