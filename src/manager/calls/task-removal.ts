/** Marks a task as removed, so that its orchestrator replaces it. */
import type { Task } from '../../model/objects.ts';
import { commit } from './commit.ts';
import type { ApiContext } from './context.ts';

export async function markRemoved(
  context: ApiContext,
  { id, removedAt }: Task,
  signal: AbortSignal,
): Promise<void> {
  if (removedAt !== undefined) return;
  const patch = { removedAt: context.nowMs() };
  await commit(context, [{ kind: 'patch-task', id, patch, expect: null }], signal);
}
