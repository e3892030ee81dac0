/**
 * Demotes the nodes of managers that a forced new cluster removed from Raft.
 *
 * The leader does this whenever Raft lists force-removed members, so a crash between the two steps leaves nothing half
 * done. Services, tasks, networks and join secrets are unchanged.
 */
import type { ClusterNode } from '../../../model/objects.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext } from '../../calls/context.ts';
import { recovering } from '../../planning/replacement/recovery.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';

/**
 * The actions that demote the managers with the given member ids. Node status is left to the dispatcher, since their
 * workers may already have sessions with this leader.
 */
export function retirements(view: StateView, memberIds: readonly number[]): Action[] {
  const actions: Action[] = [];
  for (const node of view.all('node')) {
    if (node.manager === undefined || !memberIds.includes(node.manager.raftId)) continue;
    const { manager: _lost, ...rest } = node;
    const object: ClusterNode = { ...rest, spec: { ...node.spec, role: 'worker' } };
    actions.push({ kind: 'update', table: 'node', object, expect: node.meta.version });
  }
  return actions;
}

/** Commits the {@link retirements} and the start of the recovery in one batch. */
export async function retireForceRemoved(
  context: ApiContext,
  memberIds: readonly number[],
  signal: AbortSignal,
): Promise<void> {
  if (memberIds.length === 0) return;
  const plan = (): Action[] => {
    const actions = retirements(context.view, memberIds);
    const [cluster] = context.view.all('cluster');
    if (actions.length > 0 && cluster !== undefined)
      actions.push({
        kind: 'update',
        table: 'cluster',
        object: recovering(cluster),
        expect: cluster.meta.version,
      });
    return actions;
  };
  await commitLatest(context, plan, signal);
}
