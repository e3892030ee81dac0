/** Proposes an API call's actions to Raft and maps the outcome to a result or an error. */
import { assertNever } from '../../base/assert.ts';
import { failedPrecondition, hasCode, SwarmdError } from '../../base/errors.ts';
import { type Action, BATCH_BYTES_MAX, type Refusal } from '../state/actions.ts';
import type { ApiContext } from './context.ts';
import { nameTaken } from './lookup.ts';
import { AppliedBefore } from './idempotency.ts';

/** Proposes actions and resolves with their log index. Throws a SwarmdError for any other outcome. */
export async function commit(
  context: ApiContext,
  actions: readonly Action[],
  signal: AbortSignal,
): Promise<number> {
  const { call } = context;
  const once = call === undefined || call.used ? undefined : call.key;
  const result = await context.proposer.propose(actions, signal, once);
  switch (result.kind) {
    case 'applied':
      if (call !== undefined) call.used = true;
      if (result.before !== undefined) throw new AppliedBefore(result.before);
      return result.index;
    case 'refused':
      throw rejectionError(result.refusal);
    case 'not-leader':
      throw new SwarmdError('NO_LEADER', 'this manager is not the leader any more; try again');
    case 'too-large':
      throw new SwarmdError(
        'RESOURCE_EXHAUSTED',
        `the change takes ${result.bytes} bytes in the log, over the limit of ${BATCH_BYTES_MAX}; make the object smaller (a service keeps its previous spec beside the new one)`,
        { details: { bytes: result.bytes, limit: BATCH_BYTES_MAX } },
      );
    case 'unavailable':
      throw new SwarmdError('RESOURCE_EXHAUSTED', `the change was not made: ${result.reason}`, {
        details: { reason: 'busy' },
      });
    case 'unknown':
      throw new SwarmdError(
        'OUTCOME_UNKNOWN',
        `the change may or may not have been made (${result.reason}); inspect the object before trying again`,
      );
    default:
      return assertNever(result);
  }
}

/** Attempts of a read-modify-write that keeps conflicting with other writers. */
const ATTEMPTS_MAX = 20;

/** Commits the actions that `build` derives from the current state, again if another writer was faster. */
export async function commitLatest(
  context: ApiContext,
  build: () => readonly Action[],
  signal: AbortSignal,
): Promise<void> {
  const isCreated = (action: Action): boolean =>
    action.kind === 'create' && context.view.get(action.table, action.object.id) !== undefined;
  for (let attempt = 1; ; attempt++) {
    const actions = build();
    if (actions.length === 0) return;
    try {
      await commit(context, actions, signal);
      return;
    } catch (error) {
      const raced =
        hasCode(error, 'CONFLICT') || (hasCode(error, 'ALREADY_EXISTS') && actions.some(isCreated));
      if (!raced || attempt === ATTEMPTS_MAX) throw error;
    }
  }
}

/** Maps a rejected batch to an API error. */
export function rejectionError(refusal: Refusal): SwarmdError {
  switch (refusal.kind) {
    case 'version':
      return outOfSequence(refusal.table, refusal.id, refusal.expected, refusal.actual);
    case 'missing':
      return new SwarmdError(
        'NOT_FOUND',
        `${refusal.table} ${refusal.id} not found; it was removed meanwhile`,
      );
    case 'exists':
      return new SwarmdError('ALREADY_EXISTS', `${refusal.table} ${refusal.id} already exists`);
    case 'name-taken':
      return new SwarmdError(
        'ALREADY_EXISTS',
        `${nameTaken(refusal.table, refusal.name)}; choose another name`,
      );
    case 'feature-level':
      return failedPrecondition(refusal.message);
    case 'undecodable':
      return new SwarmdError('INTERNAL', `the change could not be read back: ${refusal.message}`);
    default:
      return assertNever(refusal);
  }
}

/** The error for an update based on a stale version. */
export function outOfSequence(kind: string, id: string, expected: number, actual: number): SwarmdError {
  return new SwarmdError(
    'CONFLICT',
    `update out of sequence: ${kind} ${id} is at version ${actual}, the update was based on ${expected}; read it again and repeat the change`,
    { details: { expected, actual } },
  );
}
