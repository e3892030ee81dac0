/**
 * Idempotency keys: a call that is retried after an unknown outcome is applied at most once.
 *
 * Every mutating method takes the key as its parameter `once`, and the key is logged with the call's first change. A
 * repeated call returns the current state of the object that the first one changed.
 */
import { invalidArgument } from '../../base/errors.ts';
import type { Outcome } from '../state/actions.ts';
import { isOutcomeKey } from '../state/idempotency-keys.ts';
import type { StateView } from '../state/view.ts';

/** The idempotency key of one call. The call's first change consumes it. */
export interface IdempotencyKey {
  readonly key: string;
  used: boolean;
}

/**
 * Thrown by `commit` if a change with the call's key was already applied; {@link atMostOnce} turns it into a result.
 */
export class AppliedBefore extends Error {
  override readonly name = 'AppliedBefore';
  readonly outcome: Outcome;

  constructor(outcome: Outcome) {
    super(`the change was made before, by entry ${outcome.index}`);
    this.outcome = outcome;
  }
}

/** Parses the parameter `once`; null if it is absent. Throws INVALID_ARGUMENT if it is malformed. */
export function idempotencyKey(once: unknown): IdempotencyKey | null {
  if (once === null || once === undefined) return null;
  if (isOutcomeKey(once)) return { key: once, used: false };
  throw invalidArgument('invalid parameter once: must be 16 to 64 characters of 0-9, A-Z, a-z, _ and -');
}

/**
 * Runs a call, unless a call with the same key was already applied.
 * @param resultFor builds the result of a repeated call from the outcome of the first.
 */
export async function atMostOnce(
  view: StateView,
  { key }: IdempotencyKey,
  kind: string,
  run: () => Promise<unknown>,
  resultFor: (outcome: Outcome) => unknown,
): Promise<unknown> {
  const earlier = view.outcome(key);
  if (earlier !== undefined) return replay(earlier, kind, resultFor);
  try {
    return await run();
  } catch (error) {
    // The first call may have been applied while this one was being validated.
    const outcome = error instanceof AppliedBefore ? error.outcome : view.outcome(key);
    if (outcome === undefined) throw error;
    return replay(outcome, kind, resultFor);
  }
}

function replay(outcome: Outcome, kind: string, resultFor: (outcome: Outcome) => unknown): unknown {
  if (outcome.table !== kind) {
    throw invalidArgument(
      `the key of this call was used for a change of a ${outcome.table}; every change needs a key of its own`,
    );
  }
  return resultFor(outcome);
}
