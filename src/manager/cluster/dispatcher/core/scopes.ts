/**
 * Which node learns which shared record, and which part of it (ADR 81).
 *
 * Records and nodes both have scopes, and a node gets a record if they have one in common. It sees only those of the
 * record's networks that these common scopes reveal.
 * Invariant: a record's scopes and a node's scopes are functions of the state.
 */
import { nodeSupports } from '../../../../base/feature-level.ts';
import type { NetworkId, NodeId, ServiceId } from '../../../../model/ids.ts';
import { allPorts } from '../../../../model/network/port-addresses.ts';
import type { ClusterNode, Service, Task } from '../../../../model/objects.ts';
import { hasRoutes, unpublishedPorts } from '../../../../model/routes/task-ports.ts';
import type { AssignmentItem, PeerRecord, ServiceRecord } from '../../../../model/session/messages.ts';
import type { PortConfig } from '../../../../model/spec.ts';
import { taskSpecsInUse } from '../../../../model/status/dependency-status.ts';
import { peerServices } from '../../../../model/network/network-policy.ts';
import { isEntryNode, servesPorts, servesRoutes } from '../../../state/ingress-nodes.ts';
import { selectorsOfTask } from '../../../state/selector-index.ts';
import type { StateView } from '../../../state/view.ts';
import { isDispatchable } from './assignments.ts';

export type Scope =
  /** The services, endpoints and members of an overlay network other than the ingress network. */
  | `network/${string}`
  /** Those behind published ports, and behind routes. */
  | 'ports'
  | 'routes'
  /** The records of a node's own tasks, as far as no network covers them. */
  | `node/${string}`
  /** A service's record, for the nodes of its tasks. */
  | `service/${string}`
  /** A selector service's record, by its name, for the nodes whose policies name it. */
  | `selector/${string}`
  /** Every service, endpoint and member. A node that has it has no scope from above, but may have `all-ports`. */
  | 'all'
  | 'all-ports'
  /** The nodes on a network, and those of them at which ports and routes enter. A node has at most one of the two. */
  | `peers/${string}`
  | `entries/${string}`
  /** A node's own peer item, where `entries` lacks it. By its address the node recognizes a peer that it has replaced. */
  | `self/${string}`;

/** A record with the scopes that it is published in. */
export interface Publication {
  readonly item: AssignmentItem;
  readonly scopes: readonly Scope[];
  /** The id of the ingress network, if the record names it. */
  readonly ingressId?: NetworkId | undefined;
}

/** The engine's own drivers have no names and no forwarding between nodes. */
export function kindOf(view: StateView, id: string): 'shared' | 'ingress' | 'local' {
  const spec = view.get('network', id)?.spec;
  if (spec?.ingress === true) return 'ingress';
  return spec === undefined || spec.driver === 'overlay' ? 'shared' : 'local';
}

function networkScopes(view: StateView, ids: readonly string[]): Scope[] {
  return ids.filter((id) => kindOf(view, id) === 'shared').map((id) => `network/${id}` as const);
}

function idsOf(attachments: readonly { readonly networkId: NetworkId }[]): NetworkId[] {
  return attachments.map(({ networkId }) => networkId);
}

function ingressAmong(view: StateView, ids: readonly NetworkId[]): NetworkId | undefined {
  return ids.find((id) => kindOf(view, id) === 'ingress');
}

const isIngressPort = ({ publishMode }: PortConfig): boolean => publishMode === 'ingress';

/** The scopes through which the service is reached from outside. */
export function frontScopes(service: Service | null | undefined): Scope[] {
  const scopes: Scope[] = [];
  if (service?.endpoint.ports.some(isIngressPort)) scopes.push('ports');
  // Routers may call a port that is exposed to the ingress network, for forward authentication.
  if (service && (hasRoutes(service.spec) || unpublishedPorts(service.spec.endpoint).length > 0))
    scopes.push('routes');
  return scopes;
}

/** The scopes of a task's endpoint, whether or not it has one now. */
export function taskScopes(view: StateView, task: Task): Scope[] {
  const networks = networkScopes(view, idsOf(task.networks));
  const isCovered = networks.length > 0 && networks.length === task.networks.length;
  const fronts = [view.get('service', task.serviceId), ...selectorsOfTask(view, task)].flatMap(frontScopes);
  const own: Scope[] = isCovered ? [] : [`node/${task.nodeId}`];
  return [...new Set<Scope>([...networks, ...fronts.sort(), ...own, 'all'])];
}

/** For an endpoint or a member. Policies apply to connections that the kernel forwards, which a router's are not. */
export function taskPublication(view: StateView, task: Task, item: AssignmentItem): Publication {
  const scopes = taskScopes(view, task).filter((scope) => item.kind !== 'member' || scope !== 'routes');
  return { item, scopes, ingressId: ingressAmong(view, idsOf(task.networks)) };
}

/** @param inUse the scopes that it takes from its endpoints. An update or a selector service makes them others than its spec has. */
export function servicePublication(
  view: StateView,
  service: Service,
  item: AssignmentItem,
  inUse: Iterable<Scope>,
): Publication {
  const { id, spec, endpoint } = service;
  const attached = taskSpecsInUse(service).flatMap(({ networks }) => networks.map(({ target }) => target));
  const virtual = idsOf(endpoint.virtualIps);
  const fronts = frontScopes(service);
  const scopes = new Set<Scope>([
    ...networkScopes(view, [...attached, ...virtual]),
    ...inUse,
    ...fronts,
    `service/${id}`,
    'all',
  ]);
  if (spec.selector !== undefined) scopes.add(`selector/${spec.name}`);
  if (fronts.includes('ports')) scopes.add('all-ports');
  return { item, scopes: [...scopes].sort(), ingressId: ingressAmong(view, virtual) };
}

/** The id of the item that describes a node on one network. */
export function peerId(nodeId: NodeId, networkId: NetworkId): string {
  return `${nodeId}/${networkId}`;
}

/** One record for each of the node's overlay networks, so that all who get it get the same. */
export function peerPublications(view: StateView, node: ClusterNode, peer: PeerRecord): Publication[] {
  const { containers: all = [], attachments, ...common } = peer;
  return attachments.flatMap((attachment) => {
    const { networkId } = attachment;
    const kind = kindOf(view, networkId);
    if (kind === 'local') return [];
    const containers = all.filter((one) => one.networkId === networkId);
    const value = { ...common, attachments: [attachment], ...(containers.length > 0 && { containers }) };
    const id = peerId(node.id, networkId);
    const scopes: Scope[] = [`peers/${networkId}`];
    if (kind === 'ingress') scopes.push(isEntryNode(view, node) ? `entries/${networkId}` : `self/${id}`);
    return { item: { kind: 'peer', id, value }, scopes };
  });
}

/** The host's DNS listener answers for the whole cluster, and an older node does not say whether it has one. */
function needsAll(node: ClusterNode): boolean {
  return node.description.servesHostDns === true || !nodeSupports(node, 'scheduling');
}

/** @param takesPeers false for a node that gets its peers inside its networks. */
export function nodeScopes(view: StateView, node: ClusterNode, takesPeers = true): Set<Scope> {
  const scopes = new Set<Scope>();
  const networks = idsOf(node.attachments);
  for (const id of takesPeers ? networks : []) {
    const kind = kindOf(view, id);
    if (kind === 'ingress' && !isEntryNode(view, node))
      scopes.add(`entries/${id}`).add(`self/${peerId(node.id, id)}`);
    else if (kind !== 'local') scopes.add(`peers/${id}`);
  }
  if (needsAll(node)) return servesPorts(view, node) ? scopes.add('all').add('all-ports') : scopes.add('all');
  for (const scope of networkScopes(view, networks)) scopes.add(scope);
  if (servesPorts(view, node)) scopes.add('ports');
  if (servesRoutes(view, node)) scopes.add('routes');
  const services = new Set<ServiceId>();
  for (const task of view.tasksOfNode(node.id))
    if (!services.has(task.serviceId) && isDispatchable(view, task)) services.add(task.serviceId);
  for (const id of services) {
    scopes.add(`service/${id}`);
    const policy = view.get('service', id)?.spec.networkPolicy;
    for (const name of policy === undefined ? [] : peerServices(policy)) scopes.add(`selector/${name}`);
  }
  return scopes.add(`node/${node.id}`);
}

/** Whether the scope has only a few records, or only those of one node. */
export function isNarrow(scope: Scope): boolean {
  return /^(node|service|selector|self)\//.test(scope);
}

/** Whether a node that has `scope` can have no other scope of the record. All such nodes see it alike. */
export function isOnlyScope({ item, scopes }: Publication, scope: Scope): boolean {
  if (item.kind === 'service') return false;
  return item.kind === 'peer' || scope === 'all' || scopes.length === 2;
}

/** The record as a node sees it that has the scopes `common` of it. */
export function visiblePart({ item, ingressId }: Publication, common: readonly Scope[]): AssignmentItem {
  const has = (scope: Scope): boolean => common.includes(scope);
  const visible = <T extends { readonly networkId: NetworkId }>(list: readonly T[]): readonly T[] =>
    list.filter(({ networkId }) =>
      networkId === ingressId ? has('ports') || has('routes') : has(`network/${networkId}`),
    );
  if (item.kind === 'service') {
    const open = has('ports') || has('all-ports') ? item.value : withPortsClosed(item.value);
    if (has('all')) return { ...item, value: open };
    const selector = open.selector && { ...open.selector, networks: visible(open.selector.networks) };
    return {
      ...item,
      value: {
        ...open,
        virtualIps: visible(open.virtualIps),
        ...(open.ownAddresses && { ownAddresses: visible(open.ownAddresses) }),
        ...(open.spareAddresses && { spareAddresses: visible(open.spareAddresses) }),
        ...(selector && { selector }),
        ...(open.networkNames && { networkNames: visible(open.networkNames) }),
      },
    };
  }
  if (item.kind !== 'endpoint' && item.kind !== 'member') return item;
  if (has('all') || has(`node/${item.value.nodeId}`)) return item;
  const networks = visible(item.value.networks);
  if (networks.length === item.value.networks.length) return item;
  return { ...item, value: { ...item.value, networks } } as AssignmentItem;
}

/** Nodes of every version open no port with the number 0, but still use its target for SRV records and filters. */
function withPortsClosed(record: ServiceRecord): ServiceRecord {
  if (!allPorts(record).some(isIngressPort)) return record;
  const closed = (ports: readonly PortConfig[]): PortConfig[] =>
    ports.map((port) => (isIngressPort(port) ? { ...port, publishedPort: 0 } : port));
  const { ports, boundPorts } = record;
  return { ...record, ports: closed(ports), ...(boundPorts && { boundPorts: closed(boundPorts) }) };
}
