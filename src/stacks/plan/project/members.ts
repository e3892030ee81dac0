/** Works out on which nodes each service of a project can run, and where its data is. */
import { asksForNodes, replicasOf } from '../../../model/placement/spreading.ts';
import { clusterDigest, clusterReference } from '../../../model/images/reference.ts';
import { type ClusterNode, isNodeUp, type Service, type Task } from '../../../model/objects.ts';
import { placementCheck } from '../../../model/placement/requirements.ts';
import { containersOf } from '../../../model/pod.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import {
  type NodeInventory,
  parseAnonymous,
  pinsOf,
  type StackInventory,
} from '../../../model/stack/project.ts';
import { isActive } from '../../../model/task-state.ts';
import { hostTies, nodeVolumes, hasHostPorts } from './ties.ts';
import { type HostPath, hostPaths } from '../../../model/placement/host-paths.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { asVolumes } from '../../../model/volumes/directories.ts';
import { isGlobal, isJob } from '../../../model/workload/service-mode.ts';

export interface ProjectFacts {
  readonly nodes: readonly ClusterNode[];
  readonly inventory: StackInventory;
  /** The stack's services and their tasks. */
  readonly deployed: readonly Service[];
  readonly tasks: readonly Task[];
  /** The node that stands for Compose's one machine. */
  readonly here: string;
  /** The services that mount files of the project's directory, which is on that node. */
  readonly bound: ReadonlySet<string>;
  /** The services of inactive profiles. */
  readonly inactive?: readonly ServiceSpec[];
}

/** Something that only some nodes have. */
export interface Location {
  readonly what: string;
  readonly nodeIds: readonly string[];
  /** Whether it is data that the service is known to have used there. */
  readonly isUsed?: boolean;
  /** The managers know it for each slot, and warn of any change that leaves it behind. */
  readonly isTracked?: boolean;
}

export interface Member {
  readonly spec: ServiceSpec;
  readonly volumes: readonly string[];
  readonly paths: readonly HostPath[];
  /** What it cannot run without. */
  readonly needs: readonly Location[];
  /** The data that it would leave behind on any other node. */
  readonly keeps: readonly Location[];
  /** Its images that no registry gave to any node, and that some nodes lack. */
  readonly images: readonly Location[];
  /** The node that an earlier deployment chose. */
  readonly pins: readonly string[];
  /** The nodes of its latest tasks. */
  readonly current: readonly string[];
  /** Whether it gets no single node: the file says so, or its replicas already have data on several. */
  readonly isSpread: boolean;
}

export function nodesWith({ nodes }: StackInventory, has: (node: NodeInventory) => boolean): string[] {
  return nodes.filter(has).map(({ nodeId }) => nodeId);
}

export function holdersOf(inventory: StackInventory, volume: string): string[] {
  return nodesWith(inventory, ({ volumes }) => volumes.some(({ name }) => name === volume));
}

function currentNodes(
  { tasks }: ProjectFacts,
  service: Service | undefined,
  { mode }: ServiceSpec,
): string[] {
  const own = tasks.filter(({ serviceId }) => serviceId === service?.id);
  // Scaling down to one task keeps the lowest slot if that runs.
  const [first] = own.filter(isActive).sort((a, b) => a.slot - b.slot);
  const isLast = mode.kind === 'replicated' && mode.replicas === 1 && first?.status.state === 'running';
  const started = own
    .filter(({ slot }) => !isLast || slot === first.slot)
    .filter(({ status }) => status.state === 'running' || status.container !== undefined)
    .toSorted((a, b) => a.meta.createdAt - b.meta.createdAt);
  return [...new Set(new Map(started.map(({ slot, nodeId }) => [slot, nodeId])).values())];
}

/** The nodes with the copies of a volume that the service has used. A record counts only if the node has the volume. */
function usedCopies(
  { inventory }: ProjectFacts,
  spec: ServiceSpec,
  volume: string,
  mountedOn: readonly string[],
): string[] {
  const recorded = inventory.records
    .filter(
      ({ name, service, slot }) =>
        name === volume && service === spec.name && slot <= Math.max(1, replicasOf(spec)),
    )
    .map(({ nodeId }) => nodeId);
  return holdersOf(inventory, volume).filter((id) =>
    (recorded.length > 0 ? recorded : mountedOn).includes(id),
  );
}

function keptData(
  { inventory, nodes }: ProjectFacts,
  spec: ServiceSpec,
  before: Service,
  current: readonly string[],
): Location[] {
  const last = current.length > 0 ? current : pinsOf(before.spec);
  const holders = (isLasting: boolean): string[] =>
    nodesWith(inventory, ({ volumes }) =>
      volumes.some(
        ({ name, anonymousOf }) => anonymousOf === before.id && (!isLasting || parseAnonymous(name) !== null),
      ),
    );
  // While it was no part of the project, the service may have run elsewhere, on volumes that end with their task.
  const left = traitsOf(before.spec).keepsAnonymousVolumes ? [] : holders(true);
  const written = hostPaths(before.spec).filter(
    ({ path, isWritten }) =>
      isWritten && hostPaths({ ...spec, task: asVolumes(spec.task) }).some((one) => one.path === path),
  );
  // During an upgrade, nodes cannot be asked.
  const unasked = nodesWith(
    inventory,
    ({ nodeId, isCurrent }) => !isCurrent && current.includes(nodeId),
  ).filter((id) => spec.task.runtime === 'docker' && nodes.some((node) => node.id === id && isNodeUp(node)));
  return [
    ...written.map(({ path }) => ({ what: `the files in ${path}`, nodeIds: last })),
    {
      what: 'its anonymous volumes',
      isTracked: left.length === 0 && holders(true).length > 0,
      isUsed: true,
      nodeIds: left.length > 0 ? left : holders(false).filter((id) => last.length === 0 || last.includes(id)),
    },
    { what: 'any anonymous volumes', nodeIds: unasked },
  ].filter(({ nodeIds }) => nodeIds.length > 0);
}

/** The nodes that have an image which the others cannot be expected to pull; empty if any node will do. */
export function onlyHoldersOf(inventory: StackInventory, image: string): string[] {
  const copies = inventory.nodes
    .filter(({ isCurrent }) => isCurrent)
    .map(({ images }) => images.find(({ name }) => name === image));
  if (!copies.includes(undefined) || copies.some((one) => one?.isLocal === false)) return [];
  return nodesWith(inventory, ({ images }) => images.some(({ name }) => name === image));
}

/**
 * Whether the service needs the project's directory. Copies free it, but a deployed service keeps its pin
 * where a job would run again without it, or a global service start on further nodes.
 */
export function isBoundHere({ bound, deployed, here }: ProjectFacts, spec: ServiceSpec): boolean {
  if (bound.has(spec.name)) return true;
  const keepsPin = isGlobal({ spec }) || (isJob(spec) && spec.schedule === undefined);
  return (
    keepsPin &&
    spec.task.placement.copies !== undefined &&
    deployed.some((one) => one.spec.name === spec.name && pinsOf(one.spec).includes(here))
  );
}

export function memberOf(facts: ProjectFacts, spec: ServiceSpec): Member {
  const { inventory, nodes } = facts;
  const before = facts.deployed.find((one) => one.spec.name === spec.name);
  const current = currentNodes(facts, before, spec);
  // An external volume may turn out to be on shared storage.
  const isEverywhere = (volume: string): boolean =>
    inventory.nodes.every((node) =>
      node.volumes.some(({ name, isLocal, owner }) => name === volume && !isLocal && owner === ''),
    );
  const volumes = [...new Set(nodeVolumes(spec))].filter((name) => !isEverywhere(name));
  const copies = volumes.map((name) => {
    const isMounted = before !== undefined && nodeVolumes(before.spec).includes(name);
    const used = usedCopies(facts, spec, name, isMounted ? current : []);
    return {
      what: `volume ${name}`,
      used,
      isUsed: used.length > 0,
      nodeIds: used.length > 0 ? used : holdersOf(inventory, name),
    };
  });
  const allowed = nodes.filter(placementCheck(spec.task.placement)).map(({ id }) => id);
  const keeps = before === undefined ? [] : keptData(facts, spec, before, current);
  const isScattered =
    replicasOf(spec) > 1 &&
    (copies.some(({ used }) => used.length > 1) || keeps.some(({ nodeIds }) => nodeIds.length > 1));
  // A deployment that shares no image keeps the cluster image that runs.
  const running = before?.spec.task.container.image ?? '';
  const isBound = isBoundHere(facts, spec);
  // So far, a spec names only the directories that have moved.
  const moved = (inventory.directories ?? [])
    .filter(({ directory }) => spec.task.placement.directories?.some(({ name }) => name === directory.name))
    .map(({ directory, nodeId }) => ({ what: `volume ${directory.name}`, nodeIds: [nodeId] }));
  const isSpread = asksForNodes(spec) || isScattered || allowed.length === 0;
  return {
    spec,
    volumes,
    paths: hostPaths(spec),
    needs: [
      ...moved,
      ...(isBound ? [{ what: "the project's directory", nodeIds: [facts.here] }] : []),
      ...(allowed.length < nodes.length
        ? [{ what: 'a node that its placement allows', nodeIds: allowed }]
        : []),
      ...(asksForNodes(spec) ? [] : copies.filter(({ what }) => !moved.some((one) => one.what === what))),
    ].filter(({ nodeIds }) => nodeIds.length > 0),
    keeps,
    images: containersOf(spec.task)
      .filter(({ image }) => running !== clusterReference(image, clusterDigest(running) ?? ''))
      .map(({ image }) => ({ what: `image ${image}`, nodeIds: onlyHoldersOf(inventory, image) }))
      .filter(({ nodeIds }) => nodeIds.length > 0),
    pins: before === undefined ? [] : pinsOf(before.spec),
    current,
    isSpread: isSpread && !isBound && moved.length === 0,
  };
}

/** All that keeps the service on a node, in words. */
export function tiesOf({ spec, volumes, images }: Member): string[] {
  return [
    ...hostTies(spec),
    ...volumes.map((name) => `volume ${name}`),
    ...images.map(({ what }) => what),
    ...(spec.task.placement.copies && hasHostPorts(spec) ? ['ports in host mode'] : []),
  ];
}
