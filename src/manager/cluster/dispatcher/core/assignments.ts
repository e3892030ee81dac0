/**
 * Computes a node's assignments from the state.
 * Invariants:
 * - A task is assigned only to the node that it names.
 * - A task has an endpoint exactly while it is running, not unhealthy, meant to run, and on a node that is not down.
 *   A selector service with `includeUnready` gives it one earlier, which names no service of its own.
 * - A network is assigned to exactly the nodes attached to it.
 */
import { endpointNames } from '../../../../model/network/endpoint-names.ts';
import { containersOn } from '../../../../model/network/peers.ts';
import { registryOf } from '../../../../model/image-reference.ts';
import { containersOf } from '../../../../model/pod.ts';
import { recordPorts } from '../../../../model/network/port-addresses.ts';
import {
  compareTaskStates,
  hasEnded,
  holdsPlace,
  isLive,
  isRecallable,
  isReleased,
  isServing,
  taskStateRank,
} from '../../../../model/task-state.ts';
import { isEncrypted } from '../../../../model/defaults.ts';
import type { NetworkId, NodeId, ServiceId } from '../../../../model/ids.ts';
import { networkNamesOf } from '../../../../model/network/name-claims.ts';
import { STACK_LABEL, type ClusterNode, type Service, type Task } from '../../../../model/objects.ts';
import { configIdsOf, secretIdsOf } from '../../../../model/file-references.ts';
import type {
  AssignedFile,
  AssignmentItem,
  AssignmentKind,
  EndpointRecord,
  ManagerPeer,
  NetworkRecord,
  PeerRecord,
  ServiceRecord,
  AssignmentMessage,
} from '../../../../model/session/messages.ts';
import { PartsWriter } from '../../../../model/shared-parts.ts';
import { hasSameTarget } from '../../../../model/variables/node-ports.ts';
import { accessOf } from '../../../state/router-access.ts';
import type { StateView } from '../../../state/view.ts';
import { attachedNodes } from './attached-nodes.ts';
import { drainingOf, withRoutedPorts } from '../../../../model/routes/task-ports.ts';
import { markedEndpoint } from '../../../../model/canary/endpoints.ts';
import { isNamesOnly } from '../../../../model/network/names-only.ts';
import type { TaskInPlace } from '../../../../model/workload/in-place.ts';
import { inPlaceOf } from '../../../state/in-place.ts';
import { withKeptContainer } from '../../../state/kept-containers.ts';
import { isKeptUnhealthy, keepsUnhealthy } from '../../../../model/workload/unhealthy.ts';
import { UNREADY } from '../../../../model/network/selected-endpoints.ts';
import { includingSelectors, selectionsOf, selectorRecordOf } from './selections.ts';
import { withSelectorDraining } from '../../../state/selected-ports.ts';
import { managerNodes } from './manager-nodes.ts';
import type { TaskWithVolumes } from '../../../../model/placement/local-volumes.ts';
import { existingVolumes } from '../../../state/volume-index.ts';
import { prepullsOf } from '../../../state/prepulls.ts';
import { nodeSupports } from '../../../../base/feature-level.ts';
import { reachIndex } from '../../../state/reach-index.ts';
import { ownerRecordOf } from './reach-records.ts';
import { servesWhileStarting } from './starting-endpoints.ts';
import { stopTimeoutOf } from '../../../../model/stack/stop-timeout.ts';
import { traitsOf } from '../../../../model/workload/traits.ts';
import { hasAnonymousData } from '../../../state/anonymous-records.ts';
import { isServed, servesAsLast } from '../../../state/last-endpoints.ts';
import { runningState } from '../../../../model/workload/service-mode.ts';
import { hasOneAddress } from '../../../../model/network/lasting-addresses.ts';
import { boundData } from '../../../../model/volumes/written-data.ts';
import { servedEntrances } from '../../../state/task-entrances.ts';
import { specOnNode } from '../../../state/directories.ts';

/**
 * Whether the task is sent to its node. A task that may still run waits until the node is attached to all its
 * networks. An ended task needs no network, and must be sent: the node removes the container and logs of a
 * task that it does not get.
 */
export function isDispatchable(view: StateView, task: Task): boolean {
  if (task.nodeId === '' || compareTaskStates(task.status.state, 'assigned') < 0) return false;
  if (task.status.state === 'orphaned') return false;
  if (hasEnded(task)) return true;
  const node = view.get('node', task.nodeId);
  return (
    node !== undefined && isAttachedFor(task, (id) => node.attachments.some((own) => own.networkId === id))
  );
}

/** Whether a node has the networks that the task waits for. */
export function isAttachedFor(task: Task, isOn: (id: NetworkId) => boolean): boolean {
  return task.networks.every(({ networkId }) => isOn(networkId));
}

/** Whether two versions of a task are the same assignment, ignoring the status that the node itself reported. */
export function sameAssignment(a: Task, b: Task): boolean {
  return (
    a.desiredState === b.desiredState &&
    isRecallable(a) === isRecallable(b) &&
    a.nodeId === b.nodeId &&
    a.spec === b.spec &&
    a.networks === b.networks &&
    a.endpointPorts === b.endpointPorts &&
    a.genericResources === b.genericResources &&
    a.genericNames === b.genericNames
  );
}

/** The endpoint of a task, or null while it must not receive traffic. */
export function endpointOf(view: StateView, task: Task): EndpointRecord | null {
  const isLast = servesAsLast(view, task);
  if (!(isLast || isLive(task)) || task.nodeId === '') return null;
  const isReady = isLast || isServing(task) || servesWhileStarting(view, task) || isKeptUnhealthy(task);
  const selectors = includingSelectors(view, task, isReady).filter((one) => !isLast || !isServed(view, one));
  // A replacement that waits for its predecessor has the same host name, and must not answer for it yet.
  const hasBegun = isReleased(task) && holdsPlace(task);
  const isKnown = isReady || (hasBegun && (selectors.length > 0 || isNamedEarly(view, task)));
  // Routers name the fault of a task that waits for its routed port in vain.
  if (!isKnown && !(hasBegun && task.status.portFaults !== undefined)) return null;
  const node = view.get('node', task.nodeId);
  if (node === undefined || (node.status.state === 'down' && !isLast)) return null;
  const record: EndpointRecord = {
    taskId: task.id,
    serviceId: task.serviceId,
    slot: task.slot,
    nodeId: task.nodeId,
    nodeAddress: node.status.address,
    // A process has its own addresses only on an overlay-capable node. Elsewhere it is reached at the node's address.
    networks:
      task.spec.runtime === 'docker' || node.description.networkRung === 'overlay'
        ? task.networks
        : task.networks.map(({ networkId, aliases }) => ({ networkId, aliases, address: '' })),
    ports: withHostNetworkPorts(view, task),
    ...(isKnown && endpointNames(task, node)),
    ...(task.status.portFaults && { portFaults: task.status.portFaults }),
  };
  const service = view.get('service', task.serviceId);
  const entrances = service && servedEntrances(service, task);
  const own = isReady
    ? markedEndpoint(entrances ? { ...record, entrances } : record, service, task)
    : { ...record, serviceId: `${task.serviceId}${UNREADY}` as ServiceId };
  return selectors.length === 0 ? own : { ...own, selectedBy: selectionsOf(view, task, record, selectors) };
}

/** Tasks with a stable identity must find each other by their host names before they are ready. */
function isNamedEarly(view: StateView, { serviceId, spec, networks }: Task): boolean {
  const hasName = spec.container.hostname !== undefined && networks.length > 0;
  return hasName && view.get('service', serviceId)?.spec.identity !== undefined;
}

/**
 * A container on its node's own network has no port mappings, and listens on its routed ports themselves. With a network
 * for names only, its published ports are listed too, so that its node opens them to that network.
 */
function hostNetworkPorts(
  view: StateView,
  { endpointSpec, endpointPorts, networks, spec }: Task,
): EndpointRecord['ports'] {
  const routed = withRoutedPorts([], endpointSpec);
  const published = spec.networks.some(isNamesOnly)
    ? endpointPorts.filter(({ publishMode, dynamic }) => publishMode === 'host' && dynamic !== true)
    : [];
  if (!networks.some(({ networkId }) => view.get('network', networkId)?.spec.driver === 'host')) return [];
  return [...routed, ...published].map(({ protocol, targetPort }) => ({
    protocol,
    targetPort,
    hostPort: targetPort,
  }));
}

/** The mappings that the task reports, which on the node's network are only those that were settled early, and the rest. */
function withHostNetworkPorts(view: StateView, task: Task): EndpointRecord['ports'] {
  const { ports: mapped = [] } = task.status;
  const others = hostNetworkPorts(view, task).filter(
    (port) => !mapped.some((one) => hasSameTarget(one, port)),
  );
  return others.length === 0 ? mapped : [...mapped, ...others];
}

export function serviceItem(view: StateView, service: Service): AssignmentItem {
  const value = { ...serviceRecordOf(service), ...ownerRecordOf(view, service.spec.name) };
  return { kind: 'service', id: service.id, value };
}

/** A service as DNS and ingress see it. */
function serviceRecordOf(service: Service): ServiceRecord {
  const { sessionAffinity } = service.spec.endpoint;
  const { networkPolicy } = service.spec;
  const stopTimeout = stopTimeoutOf(service.spec);
  const networkNames = networkNamesOf(service);
  const draining = drainingOf(service.spec);
  const { own, spare } = Object.groupBy(service.lastingAddresses ?? [], (one) =>
    one.isSpare ? 'spare' : 'own',
  );
  return {
    id: service.id,
    name: service.spec.name,
    stack: service.spec.labels[STACK_LABEL] ?? '',
    mode: service.spec.endpoint.mode,
    ...recordPorts(service.endpoint.ports),
    virtualIps: service.endpoint.virtualIps,
    ...(own && hasOneAddress(service.spec) && { ownAddresses: own }),
    ...(spare && { spareAddresses: spare }),
    ...(sessionAffinity === undefined ? {} : { sessionAffinity }),
    images: imagesOf(service),
    ...(networkPolicy && { networkPolicy }),
    ...(stopTimeout && { stopTimeout }),
    ...(keepsUnhealthy(service.spec) && { keepsUnhealthy: true }),
    ...(draining === null ? {} : { draining }),
    ...(networkNames.length > 0 && { networkNames }),
    ...selectorRecordOf(service.spec),
  };
}

/** The images of a spec's containers and mounts. */
export function imagesIn(spec: Task['spec']): string[] {
  return containersOf(spec)
    .flatMap(({ image, mounts }) => [
      image,
      ...mounts.flatMap(({ type, source = '' }) => (type === 'image' ? source : [])),
    ])
    .filter((image) => image !== '');
}

export function imagesOf({ spec, previousSpec }: Service): readonly string[] {
  return [...new Set([spec, previousSpec].flatMap((one) => (one === undefined ? [] : imagesIn(one.task))))];
}

/** The node's record for its network peers; null if it has no attachment or no address. */
export function peerOf(node: ClusterNode | null): PeerRecord | null {
  if (node === null || node.attachments.length === 0 || node.status.address === '') return null;
  const { wireguardKey, overlay } = node.description;
  const { containers = [] } = node;
  return {
    nodeId: node.id,
    address: node.status.address,
    attachments: node.attachments,
    ...(containers.length === 0 ? {} : { containers }),
    ...(wireguardKey === undefined ? {} : { wireguardKey }),
    ...(overlay && { overlay }),
    ...(node.status.state === 'down' ? { down: true } : {}),
  };
}

export function peersOf(view: StateView, id: NetworkId): PeerRecord[] {
  return [...attachedNodes(view, id)].flatMap((nodeId) => peerOf(view.get('node', nodeId) ?? null) ?? []);
}

/** A network as `node` sees it, or null when the node is not attached to it. */
export function assignedNetworkOf(view: StateView, id: NetworkId, node: ClusterNode): NetworkRecord | null {
  const network = view.get('network', id);
  const own = node.attachments.find((attachment) => attachment.networkId === id);
  if (network === undefined || own === undefined) return null;
  const { driver, driverOptions, attachable, configFrom, defaultBridge } = network.spec;
  const encrypted = isEncrypted(network.spec);
  if (driver === 'overlay' && network.subnet === '') return null;
  const containers = containersOn(id, node.containers);
  const reach = view.derived(reachIndex).networks.get(id)?.reach;
  return {
    id,
    name: network.spec.name,
    subnet: network.subnet,
    vni: network.vni,
    internal: network.spec.internal,
    ingress: network.spec.ingress,
    ...(attachable && { attachable }),
    ...(configFrom !== undefined && { configFrom }),
    ...(defaultBridge && { defaultBridge }),
    ...(traitsOf(network.spec).actsAsBridge && { project: true as const }),
    ...(reach && { reach }),
    ...(encrypted ? { encrypted: true as const } : {}),
    // Networks other than overlays route through an external gateway.
    gateway: driver === 'overlay' ? own.address : (network.spec.gateway ?? ''),
    ...(driver === 'overlay' ? {} : { driver }),
    ...(Object.keys(driverOptions).length === 0 ? {} : { options: driverOptions }),
    ...(network.subnet6 === undefined ? {} : { subnet6: network.subnet6 }),
    ...(own.address6 === undefined ? {} : { gateway6: own.address6 }),
    ...(containers.length === 0 ? {} : { containers }),
    ...(driver === 'overlay' && accessOf(view, node)),
  };
}

/** Sensitive items: sent only to nodes with a task that uses them, and kept there in memory. */
type FileKind = 'secret' | 'config' | 'credential';

/** What a node gets of a secret, config or credential. */
interface SentFile {
  readonly version: number;
  /** Of a credential: the registries that the node's tasks pull from. It also has those of the service's earlier images. */
  readonly registries?: readonly string[];
}

/** By `kind/id`. */
export type SentFiles = ReadonlyMap<string, SentFile>;

/** The assignment item of a secret, config or credential; null if it was deleted. */
function fileItem(
  view: StateView,
  kind: FileKind,
  id: string,
  { registries }: SentFile,
): AssignmentItem | null {
  if (kind === 'credential') {
    const object = view.get('credential', id);
    if (object === undefined) return null;
    const used = Object.entries(object.auths).filter(([registry]) => registries?.includes(registry));
    return { kind, id: object.id, value: { auths: Object.fromEntries(used) } };
  }
  const object = view.get(kind, id);
  if (object === undefined) return null;
  const { name, data, templating } = object.spec;
  const value: AssignedFile = { name, data, ...(templating === undefined ? {} : { templating }) };
  return { kind, id: object.id, value } as AssignmentItem;
}

/** The secrets, configs and credentials that the live tasks of a node use. */
export function sentFiles(view: StateView, nodeId: NodeId): SentFiles {
  const files = new Map<string, SentFile>();
  const add = (kind: 'secret' | 'config', id: string): void => {
    const object = view.get(kind, id);
    if (object !== undefined) files.set(`${kind}/${id}`, { version: object.meta.version });
  };
  const addCredential = ({ serviceId, spec }: Task): void => {
    const object = view.get('credential', serviceId);
    if (object === undefined) return;
    const key = `credential/${serviceId}`;
    const used = containersOf(spec).map(({ image }) => registryOf(image));
    const registries = [...new Set([...(files.get(key)?.registries ?? []), ...used])].sort();
    files.set(key, { version: object.meta.version, registries });
  };
  for (const task of view.tasksOfNode(nodeId)) {
    if (taskStateRank[task.status.state] > taskStateRank.running || !isDispatchable(view, task)) continue;
    for (const id of secretIdsOf(specOnNode(view, task))) add('secret', id);
    for (const id of configIdsOf(task.spec)) add('config', id);
    addCredential(task);
  }
  for (const task of prepullsOf(view, nodeId)) addCredential(task);
  return files;
}

/** The changes that take a node from the files `sent` to the files `next`; see {@link sentFiles}. */
export function fileChanges(
  view: StateView,
  sent: SentFiles,
  next: SentFiles,
): {
  readonly put: AssignmentItem[];
  readonly remove: { kind: AssignmentKind; id: string }[];
} {
  const named = (key: string): { kind: FileKind; id: string } => {
    const [kind, id] = key.split('/') as [FileKind, string];
    return { kind, id };
  };
  const changed = [...next].filter(([key, { version, registries }]) => {
    const before = sent.get(key);
    return before?.version !== version || before.registries?.join() !== registries?.join();
  });
  return {
    put: changed.flatMap(([key, file]) => {
      const { kind, id } = named(key);
      return fileItem(view, kind, id, file) ?? [];
    }),
    remove: [...sent.keys()].filter((key) => !next.has(key)).map(named),
  };
}

/** The assignments specific to this node: files first, then networks, then tasks. */
export function ownSet(view: StateView, node: ClusterNode): AssignmentItem[] {
  const items = fileChanges(view, new Map(), sentFiles(view, node.id)).put;
  for (const attachment of node.attachments) {
    const network = assignedNetworkOf(view, attachment.networkId, node);
    if (network !== null) items.push({ kind: 'network', id: network.id, value: network });
  }
  for (const task of view.tasksOfNode(node.id)) {
    if (isDispatchable(view, task))
      items.push({ kind: 'task', id: task.id, value: assignedTask(view, task) });
  }
  if (nodeSupports(node, 'peerRecords'))
    for (const task of prepullsOf(view, node.id)) items.push({ kind: 'prepull', id: task.id, value: task });
  return items;
}

/** The managers that workers may connect to, in a stable order. */
export function managerPeers(view: StateView): ManagerPeer[] {
  const peers: ManagerPeer[] = [];
  for (const node of managerNodes(view)) {
    if (node.manager !== undefined) peers.push({ nodeId: node.id, address: node.manager.address });
  }
  return peers.sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
}

/** Deduplicates the parts that a message's tasks have in common. A message without tasks is returned as is. */
export function sharingParts(message: AssignmentMessage): AssignmentMessage {
  if (!message.put.some(({ kind }) => kind === 'task')) return message;
  const writer = new PartsWriter();
  const put = message.put.map((item) =>
    item.kind === 'task' ? ({ ...item, value: writer.write(item.value) } as unknown as AssignmentItem) : item,
  );
  return { ...message, put, parts: writer.parts };
}

/** The task as its node gets it. */
export function assignedTask(view: StateView, task: Task): TaskWithVolumes {
  // The node keeps a recallable task until the planners have decided.
  const service = isRecallable(task) ? view.get('service', task.serviceId) : undefined;
  const desired = service === undefined ? task : { ...task, desiredState: runningState(service) };
  const assigned = withSelectorDraining(
    view,
    withDefaultUser(view, withHostname(withInPlace(view, withKeptContainer(view, desired)))),
  );
  const spec = specOnNode(view, assigned);
  const local = spec === assigned.spec ? assigned : { ...assigned, spec };
  const names = existingVolumes(view, task);
  const guarded = withStackAge(view, names.length === 0 ? local : { ...local, existingVolumes: names });
  return hasAnonymousData(view, task) ? { ...guarded, hasAnonymousData: true } : guarded;
}

function withStackAge(view: StateView, task: TaskWithVolumes): TaskWithVolumes {
  if (boundData(task).length === 0) return task;
  const stack = view.get('stack', task.serviceAnnotations.labels[STACK_LABEL] ?? '');
  return stack === undefined ? task : { ...task, stackCreatedAt: stack.meta.createdAt };
}

function withInPlace(view: StateView, task: Task): TaskInPlace {
  const inPlace = inPlaceOf(view, task);
  return inPlace === undefined ? task : { ...task, inPlace };
}

/** Puts the slot's host name into the spec, where workers of any version find it. */
function withHostname(task: Task): Task {
  const { hostname, spec } = task;
  return hostname === undefined
    ? task
    : { ...task, spec: { ...spec, container: { ...spec.container, hostname } } };
}

/**
 * Applies the cluster's default user to a process task. This is done on dispatch, so that workers of any version honor
 * it. A node reads the user once, when it creates the task.
 */
function withDefaultUser(view: StateView, task: Task): Task {
  const { runtime, container } = task.spec;
  if (runtime !== 'process' || (container.user ?? '') !== '') return task;
  const [cluster] = view.all('cluster');
  const user = cluster?.spec.defaultProcessUser;
  return user === undefined ? task : { ...task, spec: { ...task.spec, container: { ...container, user } } };
}
