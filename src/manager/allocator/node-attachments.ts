/**
 * Gateway addresses of nodes: one a node and overlay network, kept while the node has a task on the network. On other
 * networks a node has none, and is noted as taking part.
 *
 * Invariants: a gateway never collides with a task's address; on the ingress network every node that can build
 * overlays has one as long as containers are published through the mesh; containers that are gone hold no address.
 */
import type { AttachedContainer, ClusterNode, Network, NetworkAttachment } from '../../model/objects.ts';
import { isTerminalState, taskStateRank } from '../../model/task-state.ts';
import type { Action } from '../state/actions.ts';
import type { Arrivals, PlanNote } from '../state/planner.ts';
import { networkedNodes } from '../state/networked-nodes.ts';
import type { StateView } from '../state/view.ts';
import type { NetworkPool } from './network-pools.ts';
import { isAllocated, isOverlay } from './network-allocation.ts';

/** Networks a node must gain, and the attachments it keeps. */
export interface AttachmentNeed {
  readonly node: ClusterNode;
  readonly keep: readonly NetworkAttachment[];
  readonly gain: readonly Network[];
  /** Containers that are no tasks, without those that are gone. */
  readonly containers: readonly AttachedContainer[];
  /** Networks on which one of them waits for an address. */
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
  const networked = view.derived(networkedNodes);
  for (const node of view.all('node')) {
    const joinsIngress = ingress !== null && node.description.networkRung === 'overlay';
    const arriving = arrivals?.get(node.id);
    const hasTasks = arriving !== undefined || networked.has(node.id);
    if (!joinsIngress && !hasTasks && (node.containers?.length ?? 0) + node.attachments.length === 0)
      continue;
    const { goneContainers = [] } = node.description;
    const containers = (node.containers ?? []).filter(({ container }) => !goneContainers.includes(container));
    const wanted = new Set<string>(joinsIngress ? [ingress.id] : []);
    for (const task of hasTasks ? view.tasksOfNode(node.id) : []) {
      const { state } = task.status;
      if (taskStateRank[state] < taskStateRank.assigned || isTerminalState(state)) continue;
      for (const { networkId } of task.networks) wanted.add(networkId);
    }
    for (const networkId of arriving ?? []) wanted.add(networkId);
    for (const { networkId } of containers) wanted.add(networkId);
    const waiting = containers.flatMap(({ address, networkId }) => {
      const network = address === '' ? networks.get(networkId) : undefined;
      return network !== undefined && isAllocated(network) ? [network] : [];
    });
    const keep = node.attachments.filter(({ networkId }) => wanted.has(networkId));
    const held = new Set<string>(keep.map(({ networkId }) => networkId));
    const gain = [...wanted].flatMap((id) => {
      const network = networks.get(id);
      return network !== undefined && isAllocated(network) && !held.has(id) ? [network] : [];
    });
    const isLess =
      keep.length < node.attachments.length || containers.length < (node.containers ?? []).length;
    if (gain.length + waiting.length > 0 || isLess) {
      needs.push({ node, keep, gain, containers, waiting });
    }
  }
  return needs;
}

/** Gives the nodes their gateways. A network without a free address is noted and tried again. */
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
      const given =
        one.address === ''
          ? pools.get(one.networkId)?.giveTask(one.asked === undefined ? {} : { ipv4Address: one.asked })
          : undefined;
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
