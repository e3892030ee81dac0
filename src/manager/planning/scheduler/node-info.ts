/**
 * The scheduler's per-node accounting: task counts, free resources, host ports and recent failures.
 *
 * - A task holds its reservations and host ports until it has ended, whatever its desired state.
 * - Only tasks that are not being stopped count as load.
 * - Removing a task undoes exactly what adding it did.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { tally } from '../../../base/tally.ts';
import type { ServiceId } from '../../../model/ids.ts';
import { type ClusterNode, isNodeReady, type Task } from '../../../model/objects.ts';
import {
  offeredResources,
  resourceClaim,
  takeClaim,
  type AvailableResources,
} from '../../../model/placement/resource-claims.ts';
import type { PlacementStrategy } from '../../../model/spec.ts';
import { isDesired } from '../../../model/task-state.ts';
import { pressureOf } from '../../../model/status/node-conditions.ts';

/** How long a failure of a service version counts against a node. */
export const FAILURE_WINDOW_MS = 5 * 60_000;

/** A node and what its tasks use of it. */
export interface NodeInfo {
  /** The start of the node's id as a number, for fast comparison; see {@link compareIds}. */
  readonly idPrefix: number;
  /** The equivalence class: equal for nodes that differ only in name, address, size and tasks. */
  className: string;
  /** Dirty flag: the node changed and the sorted indexes have not been updated yet. */
  isDirty: boolean;
  node: ClusterNode;
  /** See {@link pressureOf}. */
  pressure: number;
  /** Whether the node is ready and active, and so accepts new tasks. */
  takesTasks: boolean;
  activeTasks: number;
  readonly activeByService: Map<ServiceId, number>;
  /** Those of `activeByService` that are not assigned yet: the plan in progress only keeps their room. */
  readonly keptByService: Map<ServiceId, number>;
  available: AvailableResources;
  /** The number of tasks that hold each host-mode port, keyed like `tcp/8080`. */
  readonly hostPorts: Map<string, number>;
  /** Named generic resources in use, as `gpu/UUID1`. */
  readonly namesTaken: Set<string>;
  /** Failed tasks still in the state, by {@link versionKey}. */
  readonly failures: Map<string, Map<Task['id'], Task>>;
}

/** The key of one spec version of one service. */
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

function isSchedulable(node: ClusterNode): boolean {
  return isNodeReady(node) && node.spec.availability === 'active';
}

/** Serializes every node attribute that class-wide filters, spread keys and topologies read. */
function classNameOf({ spec, description }: ClusterNode): string {
  const { engineLabels, platform, runtimes, runsPods, runsEarlySidecars, engineVersion, plugins } =
    description;
  return JSON.stringify([
    spec.role,
    spec.labels,
    spec.taints,
    engineLabels,
    platform,
    runtimes,
    runsPods,
    runsEarlySidecars,
    engineVersion,
    description.engineRuntimes,
    description.mountsSubpaths,
    plugins,
  ]);
}

/** A double represents seven ASCII characters exactly. */
function prefixOf(id: string): number {
  let prefix = 0;
  for (let at = 0; at < 7; at++) prefix = prefix * 128 + (id.charCodeAt(at) || 0);
  return prefix;
}

/** Orders nodes by id: the final tie-break. */
export function compareIds(a: NodeInfo, b: NodeInfo): number {
  return a.idPrefix - b.idPrefix || Number(a.node.id > b.node.id) - Number(a.node.id < b.node.id);
}

/**
 * Scores the node's reserved share (the mean of CPU and memory) for a strategy. Lower is better; `spread` ignores it.
 */
export function reservationScore({ node, available }: NodeInfo, strategy: PlacementStrategy): number {
  if (strategy === 'spread') return 0;
  const { nanoCpus, memoryBytes } = node.description.resources;
  const cpu = nanoCpus > 0 ? 1 - available.nanoCpus / nanoCpus : 0;
  const memory = memoryBytes > 0 ? 1 - available.memoryBytes / memoryBytes : 0;
  return (cpu + memory) / (strategy === 'binpack' ? -2 : 2);
}

/** Scores the node's task count, less `replaced` tasks, for a strategy. Lower is better. */
export function loadScore({ activeTasks }: NodeInfo, strategy: PlacementStrategy, replaced = 0): number {
  return strategy === 'binpack' ? replaced - activeTasks : activeTasks - replaced;
}

/** The accounting of a node without tasks. */
export function newNodeInfo(node: ClusterNode): NodeInfo {
  return {
    idPrefix: prefixOf(node.id),
    className: classNameOf(node),
    isDirty: false,
    node,
    pressure: pressureOf(node.description),
    takesTasks: isSchedulable(node),
    activeTasks: 0,
    activeByService: new Map(),
    keptByService: new Map(),
    available: offeredResources(node),
    hostPorts: new Map(),
    namesTaken: new Set(),
    failures: new Map(),
  };
}

/** Updates `info` to a new spec, description or status of the node. `tasks` are those that hold resources on it. */
export function updateNodeInfo(info: NodeInfo, node: ClusterNode, tasks: Iterable<Task>): void {
  const offersSame = deepEqual(info.node.description.resources, node.description.resources);
  info.node = node;
  info.className = classNameOf(node);
  info.pressure = pressureOf(node.description);
  info.takesTasks = isSchedulable(node);
  if (offersSame) return;
  info.available = offeredResources(node);
  for (const task of tasks) takeClaim(info.available, resourceClaim(task));
}

function countNames({ namesTaken }: NodeInfo, named: NonNullable<Task['genericNames']>, by: 1 | -1): void {
  for (const [kind, names] of Object.entries(named)) {
    for (const name of names) {
      if (by === 1) namesTaken.add(`${kind}/${name}`);
      else namesTaken.delete(`${kind}/${name}`);
    }
  }
}

/** Adds an assigned task to its node's accounting (`by` 1) or removes it (-1). */
export function countTask(info: NodeInfo, task: Task, by: 1 | -1): void {
  takeClaim(info.available, resourceClaim(task), by);
  if (task.endpointPorts.length > 0) for (const key of hostPortKeys(task)) tally(info.hostPorts, key, by);
  if (task.genericNames !== undefined) countNames(info, task.genericNames, by);
  if (!isDesired(task)) return;
  info.activeTasks += by;
  tally(info.activeByService, task.serviceId, by);
}

/** The number of the service's active tasks on the node. */
export function tasksOf(info: NodeInfo, serviceId: ServiceId): number {
  return info.activeByService.get(serviceId) ?? 0;
}

/** Counts the failures of a service version on the node within the failure window. */
export function recentFailures(info: NodeInfo, version: string, nowMs: number): number {
  if (info.failures.size === 0) return 0;
  let recent = 0;
  for (const task of info.failures.get(version)?.values() ?? []) {
    if (task.status.at > nowMs - FAILURE_WINDOW_MS) recent++;
  }
  return recent;
}

/** Picks the first free names for the task's generic resources, if the node names them. */
export function chooseNames(info: NodeInfo, task: Task): NonNullable<Task['genericNames']> | undefined {
  const names = info.node.description.resources.genericNames;
  const requested = task.spec.resources.reservations?.generic;
  if (names === undefined || requested === undefined) return undefined;
  const chosen = Object.entries(requested).flatMap(([kind, amount]) => {
    const free = (names[kind] ?? []).filter((name) => !info.namesTaken.has(`${kind}/${name}`));
    return free.length === 0 ? [] : [[kind, free.slice(0, amount)] as const];
  });
  return chosen.length === 0 ? undefined : Object.fromEntries(chosen);
}
