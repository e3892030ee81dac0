/**
 * Proposes many actions as a sequence of batches that fit into log entries.
 * Order is preserved: a batch is proposed only after the previous ones are applied.
 */
import { type Action, BATCH_ACTIONS_MAX, type Proposer, type ProposeResult } from './actions.ts';

/** The batch size to aim for after a batch was too large. */
const BATCH_BYTES_TARGET = 1_000_000;

/** The result that stopped a sequence of proposals. */
export interface Interruption {
  readonly result: ProposeResult;
  /** The actions that are not known to be applied. */
  readonly rest: readonly Action[];
}

/**
 * Proposes all actions. Resolves with null once all are applied.
 * @param joined actions that must be in the same batch as the one before them.
 */
export async function proposeAll(
  proposer: Proposer,
  actions: readonly Action[],
  signal: AbortSignal,
  joined: ReadonlySet<Action> = new Set(),
): Promise<Interruption | null> {
  let size = BATCH_ACTIONS_MAX;
  for (let from = 0; from < actions.length;) {
    const isJoined = (index: number): boolean => joined.has(actions[index] as Action);
    let least = from + 1;
    while (isJoined(least)) least++;
    let end = Math.max(least, from + size);
    while (isJoined(end)) end--;
    const batch = actions.slice(from, end);
    const result = await proposer.propose(batch, signal);
    if (result.kind === 'applied') from += batch.length;
    else if (result.kind === 'too-large' && batch.length > least - from)
      size = Math.max(1, Math.floor((batch.length * BATCH_BYTES_TARGET) / result.bytes));
    else return { result, rest: actions.slice(from) };
  }
  return null;
}
