/**
 * Decides when a problem raises its alert, and when it has ended. The records in the state make both happen once,
 * whichever manager leads.
 */
import { NEW_META } from '../../../model/meta.ts';
import { OWN_ALERTS } from '../../../model/problems/codes.ts';
import {
  type ClusterProblem,
  isWrong,
  problemKey,
  type ProblemList,
  problemTitle,
} from '../../../model/problems/problem.ts';
import type { ProblemRecord } from '../../../model/problems/record.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';

/** How long a problem must be there to raise an alert, and away to have ended. */
export const SETTLE_MS = 30_000;
/** A problem that returns within this time is flapping. It then must stay away this long to end again. */
export const FLAPPING_MS = 30 * 60_000;
/** The others follow in the next round. */
const ACTIONS_MAX = 200;

interface Sighting {
  readonly firstMs: number;
  readonly lastMs: number;
  /** It began soon after it had ended. */
  readonly isFlapping: boolean;
}

/** What one leader has seen, by `problemKey`. */
export class Timeline {
  readonly #view: StateView;
  readonly #seen = new Map<string, Sighting>();
  readonly #endedAt = new Map<string, number>();

  constructor(view: StateView) {
    this.#view = view;
  }

  /** Whether time alone may bring an alert or an end. */
  get isWatching(): boolean {
    return this.#seen.size > 0;
  }

  since(problem: ClusterProblem): number | undefined {
    const key = problemKey(problem);
    return this.#view.get('problem', key)?.since ?? this.#seen.get(key)?.firstMs;
  }

  /** Notes the list, and returns the changes of the records. */
  advance({ problems, hasFailedCheck }: ProblemList, nowMs: number): Action[] {
    // The first of a key is its worst.
    const present = new Map(
      problems
        .filter(isWrong)
        .toReversed()
        .map((one) => [problemKey(one), one]),
    );
    for (const [key, atMs] of this.#endedAt) if (nowMs - atMs > FLAPPING_MS) this.#endedAt.delete(key);
    // A new leader does not know when a recorded problem was last there.
    for (const { id, since } of this.#view.all('problem'))
      this.#seen.getOrInsert(id, { firstMs: since, lastMs: nowMs, isFlapping: false });
    const actions = Array.from(present, ([key, problem]) => this.#present(key, problem, nowMs));
    // What could not be checked may still be there.
    for (const [key, sighting] of hasFailedCheck ? [] : this.#seen)
      if (!present.has(key)) actions.push(this.#absent(key, sighting, nowMs));
    return actions.filter((action) => action !== null).slice(0, ACTIONS_MAX);
  }

  #present(key: string, problem: ClusterProblem, nowMs: number): Action | null {
    const { firstMs = nowMs, isFlapping = this.#endedAt.has(key) } = this.#seen.get(key) ?? {};
    this.#seen.set(key, { firstMs, lastMs: nowMs, isFlapping });
    // The alert of the node stands for its effects.
    if (problem.cause !== undefined || this.#view.get('problem', key) !== undefined) return null;
    if (OWN_ALERTS[problem.code] === undefined && nowMs - firstMs < SETTLE_MS) return null;
    return { kind: 'create', table: 'problem', object: recordOf(key, problem, firstMs) };
  }

  #absent(key: string, sighting: Sighting, nowMs: number): Action | null {
    const record = this.#view.get('problem', key);
    if (nowMs - sighting.lastMs < (record && sighting.isFlapping ? FLAPPING_MS : SETTLE_MS)) return null;
    this.#seen.delete(key);
    if (record === undefined) return null;
    this.#endedAt.set(key, nowMs);
    return { kind: 'delete', table: 'problem', id: key, expect: record.meta.version };
  }
}

/** Only a service's cause is fit for an event. Others may quote a value, an address or another team's names. */
function recordOf(id: string, problem: ClusterProblem, since: number): ProblemRecord {
  const { code, subject, why } = problem;
  return {
    id,
    meta: NEW_META,
    code,
    subject,
    since,
    title: problemTitle(problem),
    why: subject.kind === 'service' ? why : '',
  };
}
