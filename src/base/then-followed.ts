/** Follows logs after a search (ADR 186). */
import { hasCode } from './errors.ts';

interface Batch {
  readonly taskId: string;
  /** A search gives it only with a task's last batch. */
  readonly position?: string;
}

/** Yields what a search has found. With `follow`, it then goes on from where each present task's log has ended. */
export async function* thenFollowed<B extends Batch, Params extends { readonly follow: boolean }>(
  found: AsyncIterable<B>,
  params: Params,
  live: (params: Params) => AsyncIterable<B>,
): AsyncGenerator<B> {
  const after: Record<string, string> = {};
  for await (const batch of found) {
    if (batch.position) after[batch.taskId] = batch.position;
    yield batch;
  }
  if (!params.follow) return;
  try {
    yield* live({ ...params, tail: null, after });
  } catch (error) {
    // A removed service has nothing to follow.
    if (!hasCode(error, 'NOT_FOUND')) throw error;
  }
}
