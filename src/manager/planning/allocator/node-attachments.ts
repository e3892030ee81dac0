/**
 * Attaches nodes to the networks that their tasks use. On an overlay network the attachment holds the node's gateway
 * address; on other networks it has no address.
 * Invariants:
 * - A gateway never collides with a task's address.
 * - While containers are published through the routing mesh or routed, every overlay-capable node at which ports or routes
 *   enter is attached to the ingress network. So it is while any node {@link needsPeers}, and so is that node.
 * - A node on the network of a Kubernetes stack is also on those of the stacks that it reaches, or that reach it.
 * - Removed standalone containers hold no address.
 */
import type { AttachedContainer, ClusterNode, Network, NetworkAttachment } from '../../../model/objects.ts';
import type { Action } from '../../state/actions.ts';
import { isEntryNode } from '../../state/ingress-nodes.ts';
import type { Arrivals, PlanNote } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import type { NetworkPool } from './network-pools.ts';
import { isAllocated, isOverlay } from './network-allocation.ts';
import { dirtyNodes } from './dirty-nodes.ts';
import { reachIndex } from '../../state/reach-index.ts';
import { needsPeers } from '../../state/overlay-index.ts';

/** The attachments that a node keeps, and the networks that it must join. */
export interface AttachmentNeed {
  readonly node: ClusterNode;
  readonly keep: readonly NetworkAttachment[];
  readonly add: readonly Network[];
  /** The node's standalone containers, except removed ones. */
  readonly containers: readonly AttachedContainer[];
  /** Networks on which a standalone container waits for an address. */
  readonly waiting: readonly Network[];
}

/** The nodes whose attachments must change. `ingress` is null when nothing uses it. */
export function findAttachmentNeeds(
  view: StateView,
  networks: ReadonlyMap<string, Network>,
  ingress: Network | null,
  arrivals?: Arrivals,
): readonly AttachmentNeed[] {
  const needs: AttachmentNeed[] = [];
  const dirty = view.derived(dirtyNodes).ids(ingress?.id ?? null);
  for (const id of arrivals?.keys() ?? []) dirty.add(id);
  for (const id of dirty) {
    const node = view.get('node', id);
    const arriving = arrivals?.get(id);
    const isMember =
      node?.description.networkRung === 'overlay' && (isEntryNode(view, node) || needsPeers(node));
    const joins = ingress !== null && isMember ? [ingress.id] : [];
    const need = node === undefined ? null : needOf(view, node, networks, [...joins, ...(arriving ?? [])]);
    if (need !== null) needs.push(need);
    else if (arriving === undefined) dirty.delete(id);
  }
  return needs.sort((a, b) => (a.node.id < b.node.id ? -1 : 1));
}

/**
 * How the node's attachments must change, or null if they are correct. A missing network counts even if it is not
 * allocated yet. `joins` lists networks to join besides those of the node's tasks.
 */
function needOf(
  view: StateView,
  node: ClusterNode,
  networks: ReadonlyMap<string, Network>,
  joins: readonly string[],
): AttachmentNeed | null {
  const { goneContainers = [] } = node.description;
  const containers = (node.containers ?? []).filter(({ container }) => !goneContainers.includes(container));
  const desired = new Set(joins);
  for (const networkId of view.derived(dirtyNodes).networksOf(node.id)) desired.add(networkId);
  for (const { networkId } of containers) desired.add(networkId);
  for (const id of view.derived(reachIndex).linkedTo(node, desired)) desired.add(id);
  const keep = node.attachments.filter(({ networkId }) => desired.has(networkId));
  for (const { networkId } of keep) desired.delete(networkId);
  const waiting = containers.filter(({ address }) => address === '').map(({ networkId }) => networkId);
  const hasSurplus =
    keep.length < node.attachments.length || containers.length < (node.containers ?? []).length;
  if (desired.size + waiting.length === 0 && !hasSurplus) return null;
  const ready = (ids: readonly string[]): Network[] =>
    ids.flatMap((id) => networks.get(id) ?? []).filter(isAllocated);
  return { node, keep, add: ready([...desired].sort()), containers, waiting: ready(waiting) };
}

/** Allocates the nodes' gateways. An exhausted network is logged, and retried in the next plan. */
export function planAttachmentActions(
  needs: readonly AttachmentNeed[],
  pools: ReadonlyMap<string, NetworkPool>,
): { readonly actions: readonly Action[]; readonly notes: readonly PlanNote[] } {
  const actions: Action[] = [];
  const notes: PlanNote[] = [];
  for (const { node, keep, add, containers: left } of needs) {
    const attachments = [...keep];
    for (const network of add) {
      if (!isOverlay(network)) {
        attachments.push({ networkId: network.id, address: '' });
        continue;
      }
      const attachment = pools.get(network.id)?.allocateGateway(node.id);
      if (attachment?.ok !== true) {
        const fields = { network: network.spec.name, subnet: network.subnet, nodeId: node.id };
        notes.push({ message: 'no free address for a node on a network', fields });
        continue;
      }
      attachments.push(attachment.value);
    }
    const containers = left.map((one): AttachedContainer => {
      const allocated =
        one.address === '' ? pools.get(one.networkId)?.allocateForContainer(one.asked) : undefined;
      return allocated?.ok === true ? { ...one, ...allocated.value } : one;
    });
    const same =
      keep.length === node.attachments.length &&
      attachments.length === keep.length &&
      containers.length === (node.containers ?? []).length &&
      containers.every((one, index) => one === node.containers?.[index]);
    if (same) continue;
    const object: ClusterNode = {
      ...node,
      attachments,
      ...(node.containers === undefined ? {} : { containers }),
    };
    actions.push({ kind: 'update', table: 'node', object, expect: node.meta.version });
  }
  return { actions, notes };
}
