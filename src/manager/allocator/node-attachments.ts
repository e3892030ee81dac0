/**
 * Attaches nodes to the networks that their tasks use. On an overlay network the attachment holds the node's gateway
 * address; on other networks it has no address.
 *
 * Invariants:
 * - A gateway never collides with a task's address.
 * - While containers are published through the routing mesh, every overlay-capable node is attached to the ingress
 *   network.
 * - Removed standalone containers hold no address.
 */
import type { AttachedContainer, ClusterNode, Network, NetworkAttachment } from '../../model/objects.ts';
import type { Action } from '../state/actions.ts';
import type { Arrivals, PlanNote } from '../state/planner.ts';
import type { StateView } from '../state/view.ts';
import type { NetworkPool } from './network-pools.ts';
import { isAllocated, isOverlay } from './network-allocation.ts';
import { needsGateways, dirtyNodes } from './dirty-nodes.ts';

/** The attachments that a node keeps, and the networks that it must join. */
export interface AttachmentNeed {
  readonly node: ClusterNode;
  readonly keep: readonly NetworkAttachment[];
  readonly gain: readonly Network[];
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
  const unchecked = view.derived(dirtyNodes).ids(ingress?.id ?? null);
  for (const id of arrivals?.keys() ?? []) unchecked.add(id);
  for (const id of unchecked) {
    const node = view.get('node', id);
    const arriving = arrivals?.get(id);
    const joins = ingress !== null && node?.description.networkRung === 'overlay' ? [ingress.id] : [];
    const need = node === undefined ? null : needOf(view, node, networks, [...joins, ...(arriving ?? [])]);
    if (need !== null) needs.push(need);
    else if (arriving === undefined) unchecked.delete(id);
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
  const wanted = new Set(joins);
  for (const task of view.tasksOfNode(node.id))
    if (needsGateways(task)) for (const { networkId } of task.networks) wanted.add(networkId);
  for (const { networkId } of containers) wanted.add(networkId);
  const keep = node.attachments.filter(({ networkId }) => wanted.has(networkId));
  for (const { networkId } of keep) wanted.delete(networkId);
  const waiting = containers.filter(({ address }) => address === '').map(({ networkId }) => networkId);
  const isLess = keep.length < node.attachments.length || containers.length < (node.containers ?? []).length;
  if (wanted.size + waiting.length === 0 && !isLess) return null;
  const ready = (ids: readonly string[]): Network[] =>
    ids.flatMap((id) => networks.get(id) ?? []).filter(isAllocated);
  return { node, keep, gain: ready([...wanted].sort()), containers, waiting: ready(waiting) };
}

/** Allocates the nodes' gateways. An exhausted network is logged, and retried in the next plan. */
export function planAttachmentActions(
  needs: readonly AttachmentNeed[],
  pools: ReadonlyMap<string, NetworkPool>,
): { readonly actions: readonly Action[]; readonly notes: readonly PlanNote[] } {
  const actions: Action[] = [];
  const notes: PlanNote[] = [];
  for (const { node, keep, gain, containers: left } of needs) {
    const attachments = [...keep];
    for (const network of gain) {
      if (!isOverlay(network)) {
        attachments.push({ networkId: network.id, address: '' });
        continue;
      }
      const attachment = pools.get(network.id)?.giveGateway(node.id);
      if (attachment?.ok !== true) {
        const fields = { network: network.spec.name, subnet: network.subnet, nodeId: node.id };
        notes.push({ message: 'no free address for a node on a network', fields });
        continue;
      }
      attachments.push(attachment.value);
    }
    const containers = left.map((one): AttachedContainer => {
      const given = one.address === '' ? pools.get(one.networkId)?.giveContainer(one.asked) : undefined;
      return given?.ok === true ? { ...one, ...given.value } : one;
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
