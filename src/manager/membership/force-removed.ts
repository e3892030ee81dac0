/**
 * The state's side of a group that was forced to go on without members: their nodes are managers no more.
 *
 * The leader does this whenever the group says that members were expelled, so that a crash between the two leaves
 * nothing half done. Services, tasks, networks and join secrets stay as they are.
 */
import type { ClusterNode } from '../../model/objects.ts';
import { type ApiContext, commitLatest } from '../api/commit.ts';
import type { Action } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';

/**
 * What makes workers of the managers among `expelled` member ids. Whether they are up is the dispatcher's to say: its
 * worker may have a session with this leader by now.
 */
export function retirements(view: StateView, expelled: readonly number[]): Action[] {
  const actions: Action[] = [];
  for (const node of view.all('node')) {
    if (node.manager === undefined || !expelled.includes(node.manager.raftId)) continue;
    const { manager: _lost, ...rest } = node;
    const object: ClusterNode = { ...rest, spec: { ...node.spec, role: 'worker' } };
    actions.push({ kind: 'update', table: 'node', object, expect: node.meta.version });
  }
  return actions;
}

/** Commits what {@link retirements} says, in one batch. */
export async function retireForceRemoved(
  context: ApiContext,
  expelled: readonly number[],
  signal: AbortSignal,
): Promise<void> {
  if (expelled.length === 0) return;
  await commitLatest(context, () => retirements(context.view, expelled), signal);
}
