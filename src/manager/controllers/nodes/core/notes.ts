/** Plans the writes to nodes from which events derive: an election, and a fault that outlasts a flap. */
import type { ClusterNode } from '../../../../model/objects.ts';
import { hasJustReturned, isFlapping } from '../../../../model/status/node-status.ts';
import { type Election, EPISODE_MS } from '../../../../model/status/slowness.ts';
import type { RaftStatus } from '../../../../raft/types.ts';
import type { Action } from '../../../state/actions.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import type { StateView } from '../../../state/view.ts';
import { managerNodes } from '../../../cluster/dispatcher/core/manager-nodes.ts';

/** A flapping node that is down for this long is lost, and alerts again. */
export const FLAP_MS_MAX = 60_000;
/** The others follow in the next round. */
const ACTIONS_MAX = 20;

function update(object: ClusterNode): Action {
  return { kind: 'update', table: 'node', object, expect: object.meta.version };
}

export function planElection(
  view: StateView,
  { term, memberId, succession }: Pick<RaftStatus, 'term' | 'memberId' | 'succession'>,
  nowMs: number,
): Action[] {
  const managers = [...managerNodes(view)];
  const nodeOf = (id: number): ClusterNode | undefined =>
    managers.find(({ manager }) => manager?.raftId === id);
  const node = nodeOf(memberId);
  if (node === undefined || succession === undefined || !clusterSupports(view, 'electionNotes')) return [];
  const last = node.election;
  if (last?.term === term) return [];
  const earlier = last !== undefined && nowMs - last.at < EPISODE_MS ? last.count : 0;
  const former = nodeOf(succession.formerId)?.description.hostname;
  const count = succession.isHandover ? 0 : earlier + 1;
  const election: Election = { term, at: nowMs, count, ...(former && { former }) };
  return [update({ ...node, election })];
}

/** Whether the node is down, or its overlay is dead, and the alert waits because that may be a flap. */
export function hasDeferredAlert(node: ClusterNode): boolean {
  const { status, description, meta } = node;
  if (status.state !== 'ready') return isFlapping(node);
  const isDead = description.conditions?.some(({ type }) => type === 'NetworkUnavailable') === true;
  return isDead && hasJustReturned(node, meta.updatedAt);
}

/** `waitMs` is Infinity if no alert is deferred. */
export function planLosses(view: StateView, nowMs: number): { actions: Action[]; waitMs: number } {
  const actions: Action[] = [];
  let waitMs = Infinity;
  for (const node of view.all('node')) {
    if (!hasDeferredAlert(node)) continue;
    // A clock that went back must not put off the alert.
    const leftMs = FLAP_MS_MAX - Math.abs(nowMs - (node.status.since ?? 0));
    waitMs = Math.min(waitMs, leftMs);
    const { returnedAt: _, ...lost } = node;
    if (leftMs <= 0) actions.push(update(lost));
  }
  return { actions: actions.slice(0, ACTIONS_MAX), waitMs };
}
