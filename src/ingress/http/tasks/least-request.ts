/** Chooses the least loaded of a group of targets, in constant time while they accept connections. */

export interface Candidate {
  readonly load: number;
  /** Monotonic time before which it is not chosen. */
  readonly ejectedUntilMs: number;
}

/** Larger groups are sampled. @see Mitzenmacher, The Power of Two Choices in Randomized Load Balancing */
const SCANNED_MAX = 8;

export class LeastRequest<T extends Candidate> {
  members: readonly T[] = [];
  /** Where the next search starts, so that equally loaded members take turns. */
  #cursor = 0;

  /** Null if every member is ejected or is `avoided`. */
  choose(nowMs: number, avoided: T | null): T | null {
    const { members } = this;
    const count = members.length;
    if (count === 0) return null;
    const start = (this.#cursor = (this.#cursor + 1) % count);
    if (count > SCANNED_MAX) {
      const inTurn = better(null, members[start] as T, nowMs, avoided);
      const sampled = better(inTurn, members[Math.floor(Math.random() * count)] as T, nowMs, avoided);
      if (sampled !== null) return sampled;
    }
    let best: T | null = null;
    for (let i = 0; i < count; i++) best = better(best, members[(start + i) % count] as T, nowMs, avoided);
    return best;
  }
}

function better<T extends Candidate>(best: T | null, other: T, nowMs: number, avoided: T | null): T | null {
  if (other === avoided || other.ejectedUntilMs > nowMs) return best;
  return best === null || other.load < best.load ? other : best;
}
