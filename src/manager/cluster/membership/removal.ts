/** The write that removes a node. */
import type { NodeId } from '../../../model/ids.ts';
import type { Cluster, ClusterNode } from '../../../model/objects.ts';
import { nodeCertificateLifetimeMs } from '../../../pki/certificate-authority.ts';
import { removeNodeVolumes } from '../../planning/volumes/records.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';

/** The latest removals stay blocked for good: a clock may be wrong, and a former manager can sign itself a certificate. */
export const BLOCKED_KEPT = 256;

/** Deletes the node and blocks its certificate. */
export function nodeRemoval(view: StateView, id: NodeId, nowMs: number): Action[] {
  const current = view.get('node', id);
  const [cluster] = view.all('cluster');
  if (current === undefined || cluster === undefined) return [];
  return [
    // A worker may be promoted meanwhile.
    {
      kind: 'delete',
      table: 'node',
      id,
      expect: current.manager === undefined ? current.meta.version : null,
    },
    ...removeNodeVolumes(view, current).actions,
    blockNode(cluster, current, nowMs),
  ];
}

/** Blocks a removed node's certificate at least until it would have expired anyway. */
function blockNode(cluster: Cluster, node: ClusterNode, nowMs: number): Action {
  const blockedNodes = cluster.blockedNodes.filter(
    ({ until }, index, all) => until > nowMs || all.length - index < BLOCKED_KEPT,
  );
  const object = {
    ...cluster,
    blockedNodes: [...blockedNodes, { id: node.id, until: nowMs + nodeCertificateLifetimeMs }],
  };
  return { kind: 'update', table: 'cluster', object, expect: cluster.meta.version };
}
