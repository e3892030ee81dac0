/**
 * Commits any number of actions atomically: stage, then switch (ADR 45).
 * Invariants: a chunk has no effect before its switch. The caller holds the write lock, so whoever holds it next knows
 * that all chunks are abandoned.
 */
import { type ErrorCode, SwarmdError } from '../../../base/errors.ts';
import { newId } from '../../../model/ids.ts';
import { NEW_META } from '../../../model/meta.ts';
import { admit } from '../../admission/admission.ts';
import { commit } from '../../calls/commit.ts';
import type { ApiContext, StackContext } from '../../calls/context.ts';
import { type Action, BATCH_BYTES_MAX } from '../../state/actions.ts';
import { encodeBatch } from '../../state/codec.ts';
import { payloadLength } from '../../state/payload-length.ts';

/** The size at which a chunk is full. A single action may exceed it, up to the size of an entry. */
const CHUNK_BYTES = 1_000_000;

interface Chunk {
  readonly actions: Action[];
  bytes: number;
}

/** Actions that are measured together. Measuring each alone would count the names of its fields every time. */
const GROUP_ACTIONS = 100;

/** Splits the actions, in order, into groups that each fit into a chunk. */
function measured(actions: readonly Action[]): Chunk[] {
  const payloads = actions.reduce((sum, one) => sum + ('object' in one ? payloadLength(one.object) : 0), 0);
  if (actions.length === 1 || (actions.length <= GROUP_ACTIONS && payloads <= CHUNK_BYTES)) {
    const bytes = encodeBatch({ at: 0, actions }).length;
    if (bytes <= CHUNK_BYTES || actions.length === 1) return [{ actions: [...actions], bytes }];
  }
  const half = actions.length >> 1;
  return [...measured(actions.slice(0, half)), ...measured(actions.slice(half))];
}

function inChunks(actions: readonly Action[]): Chunk[] {
  const chunks: Chunk[] = [];
  for (const group of measured(actions)) {
    const last = chunks.at(-1);
    if (last === undefined || last.bytes + group.bytes > CHUNK_BYTES) chunks.push(group);
    else {
      last.actions.push(...group.actions);
      last.bytes += group.bytes;
    }
  }
  return chunks;
}

/** Applies all actions or none. The first one is the subject of the call's idempotency key. */
export async function commitWhole(
  context: ApiContext,
  actions: readonly Action[],
  signal: AbortSignal,
): Promise<void> {
  const [first, ...rest] = actions;
  if (first === undefined) return;
  const chunks = inChunks(rest);
  const bytes = encodeBatch({ at: 0, actions: [first] }).length + (chunks[0]?.bytes ?? 0);
  if (chunks.length === 1 && bytes <= BATCH_BYTES_MAX) {
    await commit(context, actions, signal);
    return;
  }
  admit(context, actions);
  // Only the switch carries the key.
  const { call: _key, ...unkeyed } = context;
  const ids: string[] = [];
  for (const chunk of chunks) {
    if (signal.aborted)
      throw new SwarmdError('CANCELLED', 'the call was cancelled before the change was made');
    const object = { id: newId(context.random), meta: NEW_META, ...chunk };
    await commit(unkeyed, [{ kind: 'create', table: 'chunk', object }], signal);
    ids.push(object.id);
  }
  await commit(context, [first, { kind: 'switch', chunks: ids }], signal);
}

/** Deletes the chunks of changes that were never switched. */
export async function collectChunks(context: ApiContext, signal: AbortSignal): Promise<void> {
  const { call: _key, ...unkeyed } = context;
  const actions = Array.from(
    context.view.all('chunk'),
    ({ id }) => ({ kind: 'delete', table: 'chunk', id, expect: null }) as const,
  );
  if (actions.length > 0) await commit(unkeyed, actions, signal);
}

/** Attempts of a change whose services other writers keep changing. */
const ATTEMPTS_MAX = 10;
/** The errors of a commit whose objects were changed or deleted after it was prepared. */
const RACES: ReadonlySet<ErrorCode> = new Set(['CONFLICT', 'NOT_FOUND']);

export interface Prepared<T> {
  readonly actions: readonly Action[];
  result(): T;
}

/**
 * Commits what `prepare` derives from the current state. The control loop writes services too, and during a large
 * rolling update it would win every race, so it is held from the second attempt on.
 */
export async function commitPrepared<T extends object>(
  context: StackContext,
  prepare: () => Prepared<T>,
  signal: AbortSignal,
): Promise<T> {
  const attempt = async (isLast: boolean): Promise<T | null> => {
    await collectChunks(context, signal);
    const { actions, result } = prepare();
    try {
      await commitWhole(context, actions, signal);
      return result();
    } catch (error) {
      if (isLast || !(error instanceof SwarmdError) || !RACES.has(error.code)) throw error;
      return null;
    }
  };
  const retry = async (): Promise<T> => {
    for (let count = 2; ; count++) {
      const result = await attempt(count === ATTEMPTS_MAX);
      if (result !== null) return result;
    }
  };
  return (await attempt(false)) ?? (await context.withoutPlanning(retry));
}
