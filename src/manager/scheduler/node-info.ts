/**
 * What the scheduler knows of a node: its tasks counted, its resources left, its host ports, its failures.
 *
 * Invariants: reservations and host ports are held until a task leaves RUNNING, whatever is desired of it; only tasks
 * that are wanted count as load; taking a task away restores exactly what adding it changed.
 */
import { tally } from '../../base/tally.ts';
import type { ServiceId } from '../../model/ids.ts';
import type { ClusterNode, Task } from '../../model/objects.ts';
import {
  offeredResources,
  resourceClaim,
  takeClaim,
  type AvailableResources,
} from '../../model/placement/resource-claims.ts';
import type { PlacementStrategy } from '../../model/spec.ts';

/** Time in which failures of a service version on a node count against the node. */
export const FAILURE_WINDOW_MS = 5 * 60_000;

/** A node and what tasks take of it. */
export interface NodeInfo {
  /** The beginning of its id as a number, which compares faster; see {@link compareIds}. */
  readonly idPrefix: number;
  /** The same for nodes that differ only in name, address, size and tasks. */
  className: string;
  /** It changed, and the orders of nodes do not know yet. */
  isTouched: boolean;
  node: ClusterNode;
  /** READY and active: may take new tasks. */
  takesTasks: boolean;
  activeTasks: number;
  readonly activeByService: Map<ServiceId, number>;
  available: AvailableResources;
  /** How many tasks hold a host-mode port, by `tcp/8080`. */
  readonly hostPorts: Map<string, number>;
  /** Named generic resources in use, as `gpu/UUID1`. */
  readonly namesTaken: Set<string>;
  /** Failed tasks still in the state, by {@link versionKey}. */
  readonly failures: Map<string, Task[]>;
}

/** Names one spec version of one service. */
export function versionKey(task: Pick<Task, 'serviceId' | 'specVersion'>): string {
  return `${task.serviceId}/${task.specVersion}`;
}

/** The host-mode ports with a fixed number that a task needs on its node. */
export function hostPortKeys(task: Pick<Task, 'endpointPorts'>): readonly string[] {
  if (task.endpointPorts.length === 0) return [];
  return task.endpointPorts
    .filter((port) => port.publishMode === 'host' && port.publishedPort !== 0)
    .map((port) => `${port.protocol}/${port.publishedPort}`);
}

function isOpen(node: ClusterNode): boolean {
  return node.status.state === 'ready' && node.spec.availability === 'active';
}

/** All that is read of a node by the filters that judge a whole class, by spread keys and by topologies. */
function classNameOf({ spec, description }: ClusterNode): string {
  const { engineLabels, platform, runtimes, runsPods, runsEarlySidecars, engineVersion, plugins } =
    description;
  return JSON.stringify([
    spec.role,
    spec.labels,
    engineLabels,
    platform,
    runtimes,
    runsPods,
    runsEarlySidecars,
    engineVersion,
    plugins,
  ]);
}

/** Seven ASCII characters are what a number holds exactly. */
function prefixOf(id: string): number {
  let prefix = 0;
  for (let at = 0; at < 7; at++) prefix = prefix * 128 + (id.charCodeAt(at) || 0);
  return prefix;
}

/** Lowest id first: the last tie-break. */
export function compareIds(a: NodeInfo, b: NodeInfo): number {
  return a.idPrefix - b.idPrefix || Number(a.node.id > b.node.id) - Number(a.node.id < b.node.id);
}

/** How a strategy likes the node's reserved share (the mean of processors and memory), lower better; spread does not care. */
export function reservationScore({ node, available }: NodeInfo, strategy: PlacementStrategy): number {
  if (strategy === 'spread') return 0;
  const { nanoCpus, memoryBytes } = node.description.resources;
  const cpu = nanoCpus > 0 ? 1 - available.nanoCpus / nanoCpus : 0;
  const memory = memoryBytes > 0 ? 1 - available.memoryBytes / memoryBytes : 0;
  return (cpu + memory) / (strategy === 'binpack' ? -2 : 2);
}

/** How a strategy likes the number of the node's tasks, but for `replaced` of them; lower better. */
export function loadScore({ activeTasks }: NodeInfo, strategy: PlacementStrategy, replaced = 0): number {
  return strategy === 'binpack' ? replaced - activeTasks : activeTasks - replaced;
}

/** A node without tasks. */
export function newNodeInfo(node: ClusterNode): NodeInfo {
  return {
    idPrefix: prefixOf(node.id),
    className: classNameOf(node),
    isTouched: false,
    node,
    takesTasks: isOpen(node),
    activeTasks: 0,
    activeByService: new Map(),
    available: offeredResources(node),
    hostPorts: new Map(),
    namesTaken: new Set(),
    failures: new Map(),
  };
}

/** Takes over another version of the node; `tasks` are those that hold something there. */
export function renewNode(info: NodeInfo, node: ClusterNode, tasks: Iterable<Task>): void {
  info.node = node;
  info.className = classNameOf(node);
  info.takesTasks = isOpen(node);
  info.available = offeredResources(node);
  for (const task of tasks) takeClaim(info.available, resourceClaim(task));
}

/** Whether the task still counts as load of its service: not asked to shut down or to go. */
export function isWanted(task: Task): boolean {
  return task.desiredState !== 'shutdown' && task.desiredState !== 'remove';
}

function countNames({ namesTaken }: NodeInfo, named: NonNullable<Task['genericNames']>, by: 1 | -1): void {
  for (const [kind, names] of Object.entries(named)) {
    for (const name of names) {
      if (by === 1) namesTaken.add(`${kind}/${name}`);
      else namesTaken.delete(`${kind}/${name}`);
    }
  }
}

/** Adds an assigned task to its node (`by` 1), or takes it away (-1). */
export function countTask(info: NodeInfo, task: Task, by: 1 | -1): void {
  takeClaim(info.available, resourceClaim(task), by);
  if (task.endpointPorts.length > 0) for (const key of hostPortKeys(task)) tally(info.hostPorts, key, by);
  if (task.genericNames !== undefined) countNames(info, task.genericNames, by);
  if (!isWanted(task)) return;
  info.activeTasks += by;
  tally(info.activeByService, task.serviceId, by);
}

/** Wanted tasks of the service on the node. */
export function tasksOf(info: NodeInfo, serviceId: ServiceId): number {
  return info.activeByService.get(serviceId) ?? 0;
}

/** Failures of a service version on the node that still count. */
export function recentFailures(info: NodeInfo, version: string, nowMs: number): number {
  if (info.failures.size === 0) return 0;
  let recent = 0;
  for (const task of info.failures.get(version) ?? []) {
    if (task.status.at > nowMs - FAILURE_WINDOW_MS) recent++;
  }
  return recent;
}

/** Names for the generic resources the task asks for, where the node's have names: the first free ones. */
export function chooseNames(info: NodeInfo, task: Task): NonNullable<Task['genericNames']> | undefined {
  const names = info.node.description.resources.genericNames;
  const wanted = task.spec.resources.reservations?.generic;
  if (names === undefined || wanted === undefined) return undefined;
  const chosen = Object.entries(wanted).flatMap(([kind, amount]) => {
    const free = (names[kind] ?? []).filter((name) => !info.namesTaken.has(`${kind}/${name}`));
    return free.length === 0 ? [] : [[kind, free.slice(0, amount)] as const];
  });
  return chosen.length === 0 ? undefined : Object.fromEntries(chosen);
}
