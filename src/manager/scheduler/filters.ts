/**
 * The filters that a node must pass to receive a task.
 *
 * Filters run in the order of {@link filters}; an explanation counts each node under the first one it fails. The
 * filters that Docker Swarm also has keep its messages.
 */
import { type Constraint, constraintsHold, parseConstraints } from '../../model/placement/constraint.ts';
import { engineRequirements, unmetRequirement } from '../../model/placement/engine-requirements.ts';
import { CLUSTER_IMAGES_LEVEL, clusterDigestsOf } from '../../model/images/reference.ts';
import type { Task } from '../../model/objects.ts';
import { platformMatches } from '../../model/placement/platform.ts';
import { hasEngineRuntime, newerTaskSetting } from '../../model/placement/worker-requirements.ts';
import { containersOf, earlySidecars, isPod } from '../../model/pod.ts';
import { HOST_IPS_LEVEL, isBound } from '../../model/network/port-addresses.ts';
import { claimFits, isEmptyClaim, resourceClaim } from '../../model/placement/resource-claims.ts';
import { localVolumes } from '../../model/placement/local-volumes.ts';
import { type FilterName, filterPhrases as phrases, unschedulableText } from '../../model/status/texts.ts';
import { reportedLevel } from '../state/feature-levels.ts';
import { prepareTerms, type PreparedTerm, type SchedulingContext } from './affinity.ts';
import { hostPortKeys, tasksOf, type NodeInfo } from './node-info.ts';
import { SHARING_LEVEL } from '../../model/placement/sharing.ts';
import { ROUTES_LEVEL } from '../../model/routes/route.ts';
import { unpublishedPorts } from '../../model/routes/task-ports.ts';

/** Whether a node passes a filter, for the task that the check was prepared for. */
export type NodeCheck = (info: NodeInfo) => boolean;

/** One placement requirement. */
export interface Filter {
  readonly name: FilterName;
  /**
   * Returns the check for this task, or null if the filter does not apply to it.
   * @param terms the affinity terms that apply to the task.
   * @param holders the nodes that its volumes restrict it to.
   */
  prepare(task: Task, terms?: readonly PreparedTerm[], holders?: ReadonlySet<NodeInfo>): NodeCheck | null;
  /** Describes the rejection of `count` nodes (at least 1). */
  explain(count: number, task: Task): string;
}

export function nodesText(count: number): string {
  return count === 1 ? '1 node' : `${count} nodes`;
}

const readyFilter: Filter = {
  name: 'ready',
  prepare: () => (info) => info.takesTasks,
  explain: (count) => `${nodesText(count)} ${phrases.ready}`,
};

const runtimeFilter: Filter = {
  name: 'runtime',
  prepare: (task) => (info) => info.node.description.runtimes.includes(task.spec.runtime),
  explain: (count, task) => `runtime ${task.spec.runtime} ${phrases.runtime} ${nodesText(count)}`,
};

/** A worker that predates pods would silently run only the main container, or wait for a sidecar to exit. */
const podFilter: Filter = {
  name: 'pods',
  prepare: ({ spec }) => {
    if (!isPod(spec)) return null;
    const ability = earlySidecars(spec).length > 0 ? 'runsEarlySidecars' : 'runsPods';
    return (info) => info.node.description[ability] === true;
  },
  explain: (count) => `swarmd is ${phrases.pods} and sidecars on ${nodesText(count)}`,
};

/** An older worker would ignore `hostIps` and publish the port on every address. */
const hostIpFilter: Filter = {
  name: 'host-ips',
  prepare: ({ endpointPorts }) =>
    endpointPorts.some(isBound) ? ({ node }) => reportedLevel(node) >= HOST_IPS_LEVEL : null,
  explain: (count) => `swarmd is ${phrases['host-ips']} on ${nodesText(count)}`,
};

/** An older worker would stop the task with requests in flight. */
const routesFilter: Filter = {
  name: 'settings',
  prepare: ({ endpointSpec }) =>
    endpointSpec === undefined || unpublishedPorts(endpointSpec).length === 0
      ? null
      : ({ node }) => reportedLevel(node) >= ROUTES_LEVEL,
  explain: (count) => `a route ${phrases.settings} on ${nodesText(count)}`,
};

/** An older worker would ignore the setting. */
const settingsFilter: Filter = {
  name: 'settings',
  prepare: ({ spec }) => {
    const setting = newerTaskSetting(spec);
    return setting === undefined ? null : ({ node }) => reportedLevel(node) >= setting.level;
  },
  explain: (count, { spec }) => `${newerTaskSetting(spec)?.name} ${phrases.settings} on ${nodesText(count)}`,
};

const engineRuntimeFilter: Filter = {
  name: 'engine-runtime',
  prepare: ({ spec: { engineRuntime } }) =>
    engineRuntime === undefined
      ? null
      : ({ node }) => hasEngineRuntime(node.description.engineRuntimes, engineRuntime),
  explain: (count, { spec }) => `${phrases['engine-runtime']} ${spec.engineRuntime} on ${nodesText(count)}`,
};

/** An older worker would ignore `shares` and start the task with namespaces and volumes of its own. */
const sharingFilter: Filter = {
  name: 'sharing',
  prepare: ({ spec }) =>
    spec.shares === undefined ? null : ({ node }) => reportedLevel(node) >= SHARING_LEVEL,
  explain: (count) => `swarmd is ${phrases.sharing} on ${nodesText(count)}`,
};

/** An older worker would ask a registry for the image. */
const clusterImageFilter: Filter = {
  name: 'cluster-images',
  prepare: ({ spec }) =>
    clusterDigestsOf(spec).length > 0 ? ({ node }) => reportedLevel(node) >= CLUSTER_IMAGES_LEVEL : null,
  explain: (count) => `swarmd is ${phrases['cluster-images']} on ${nodesText(count)}`,
};

const engineFilter: Filter = {
  name: 'engine',
  prepare(task) {
    const needs = engineRequirements(task.spec);
    if (needs.length === 0) return null;
    const fewer = engineRequirements(task.spec, true);
    return ({ node: { description } }) =>
      unmetRequirement(description.mountsSubpaths ? fewer : needs, description.engineVersion) === undefined;
  },
  explain(count, task) {
    const newest = engineRequirements(task.spec).toSorted((a, b) => b.major - a.major)[0];
    return `${phrases.engine} ${newest?.major} (needed for ${newest?.what}) on ${nodesText(count)}`;
  },
};

const resourceFilter: Filter = {
  name: 'resources',
  prepare(task) {
    const claim = resourceClaim(task);
    return isEmptyClaim(claim) ? null : (info) => claimFits(info.available, claim);
  },
  explain: (count) => `${phrases.resources} on ${nodesText(count)}`,
};

/** Plugin names with and without the `:latest` tag are one plugin. */
function plainPluginName(name: string): string {
  return name.endsWith(':latest') ? name.slice(0, -':latest'.length) : name;
}

function offersPlugin(info: NodeInfo, type: string, name: string): boolean {
  return info.node.description.plugins.some(
    (plugin) => plugin.type === type && plainPluginName(plugin.name) === plainPluginName(name),
  );
}

const pluginFilter: Filter = {
  name: 'plugins',
  prepare(task) {
    const mounts = containersOf(task.spec).flatMap((container) => container.mounts);
    const volumeDrivers = mounts.flatMap((mount) => {
      const driver = mount.type === 'volume' ? (mount.volume?.driver ?? '') : '';
      return driver === '' || driver === 'local' ? [] : [driver];
    });
    const logDriver = task.spec.logDriver?.name ?? '';
    const needsLog = logDriver !== '' && logDriver !== 'none';
    if (volumeDrivers.length === 0 && !needsLog) return null;
    return (info) => {
      // An engine that lists no plugins (or no log plugins) may still have them.
      const { plugins } = info.node.description;
      if (plugins.length === 0) return true;
      if (!volumeDrivers.every((driver) => offersPlugin(info, 'Volume', driver))) return false;
      if (!needsLog || !plugins.some((plugin) => plugin.type === 'Log')) return true;
      return offersPlugin(info, 'Log', logDriver);
    };
  },
  explain: (count) => `${phrases.plugins} on ${nodesText(count)}`,
};

const constraintFilter: Filter = {
  name: 'constraints',
  prepare(task) {
    if (task.spec.placement.constraints.length === 0) return null;
    const parsed = parseConstraints(task.spec.placement.constraints);
    // Specs are validated on write. If a constraint is invalid anyway, match no node rather than all.
    if (!parsed.ok) return () => false;
    return (info) => constraintsHold(parsed.value, info.node);
  },
  explain: (count) => `${phrases.constraints} on ${nodesText(count)}`,
};

const platformFilter: Filter = {
  name: 'platform',
  prepare(task) {
    const { platforms } = task.spec.placement;
    if (platforms.length === 0) return null;
    return (info) => platforms.some((wanted) => platformMatches(wanted, info.node.description.platform));
  },
  explain: (count) => `${phrases.platform} on ${nodesText(count)}`,
};

const hostPortFilter: Filter = {
  name: 'host-port',
  prepare(task) {
    const keys = hostPortKeys(task);
    return keys.length === 0 ? null : (info) => keys.every((key) => !info.hostPorts.has(key));
  },
  explain: (count) => `${phrases['host-port']} on ${nodesText(count)}`,
};

const maxReplicasFilter: Filter = {
  name: 'max-replicas',
  prepare(task) {
    const limit = task.spec.placement.maxReplicasPerNode;
    return limit === 0 ? null : (info) => tasksOf(info, task.serviceId) < limit;
  },
  explain: () => `${phrases['max-replicas']} exceed`,
};

const affinityFilter: Filter = {
  name: 'affinity',
  prepare(_task, terms = []) {
    const required = terms.filter(({ term }) => term.required);
    return required.length === 0 ? null : (info) => required.every((term) => term.holds(info));
  },
  explain: (count) => `${phrases.affinity} on ${nodesText(count)}`,
};

/** Keeps a task on the nodes that hold the data of its local volumes (volume-affinity.ts). */
const volumeFilter: Filter = {
  name: 'volumes',
  prepare: (_task, _terms, holders) => (holders === undefined ? null : (info) => holders.has(info)),
  explain(count, task) {
    const names = localVolumes(task).map(({ name }) => name);
    return `${phrases.volumes} ${names.join(', ')} on ${nodesText(count)}`;
  },
};

/** Every filter, in the order nodes are checked. */
export const filters: readonly Filter[] = [
  readyFilter,
  runtimeFilter,
  podFilter,
  hostIpFilter,
  clusterImageFilter,
  settingsFilter,
  routesFilter,
  sharingFilter,
  engineFilter,
  engineRuntimeFilter,
  resourceFilter,
  pluginFilter,
  constraintFilter,
  platformFilter,
  hostPortFilter,
  maxReplicasFilter,
  affinityFilter,
  volumeFilter,
];

/** Filters whose result is the same for all nodes of a class, except those that an affinity term singles out. */
const classFilters: ReadonlySet<Filter> = new Set([
  runtimeFilter,
  podFilter,
  engineFilter,
  engineRuntimeFilter,
  pluginFilter,
  platformFilter,
  affinityFilter,
]);

/** Parses constraints; empty if any is invalid. */
export function constraintsOf(texts: readonly string[]): readonly Constraint[] {
  if (texts.length === 0) return [];
  const parsed = parseConstraints(texts);
  return parsed.ok ? parsed.value : [];
}

/** The filters and preferences of one task, prepared once and evaluated for many nodes. */
export interface Pipeline {
  accepts(info: NodeInfo): boolean;
  /** Given a node that is not singled out: whether all such nodes of its class are rejected. */
  rejectsClass(info: NodeInfo): boolean;
  /** Counts the preferred constraints and affinities that a node does not meet. Null if the task has none. */
  readonly unmet: ((info: NodeInfo) => number) | null;
  /** The affinity terms. If there are any, placing one task can change where others may go. */
  readonly terms: readonly PreparedTerm[];
  /** Records that such a task was placed. Returns true if that changes the result for other nodes. */
  placed(info: NodeInfo): boolean;
  /** Explains why no node accepts the task: `no suitable node (...)`, most frequent reason first. */
  explain(nodes: Iterable<NodeInfo>): string;
  /** The filters the node does not pass, in order. */
  failedFilters(info: NodeInfo): readonly Filter[];
}

/** Prepares the filters for a task, or a group of tasks with the same spec. For `replaced` see {@link prepareTerms}. */
export function preparePipeline(
  task: Task,
  context: SchedulingContext,
  replaced?: ReadonlyMap<string, number>,
  holders?: ReadonlySet<NodeInfo>,
): Pipeline {
  const terms = prepareTerms(task, context, replaced);
  const own = terms.filter((term) => term.isOwn);
  const active: ActiveFilter[] = [];
  for (const filter of filters) {
    const check = filter.prepare(task, terms, holders);
    if (check !== null) active.push({ filter, check });
  }
  const checks = active.map((entry) => entry.check);
  return {
    accepts: (info) => {
      for (const check of checks) if (!check(info)) return false;
      return true;
    },
    rejectsClass: (info) =>
      active.some(({ filter, check }) => classFilters.has(filter) && !check(info)) ||
      constraintsOf(task.spec.placement.constraints).some(
        (one) => !one.identifiesNode && !one.holds(info.node),
      ),
    unmet: preparePreferences(task, terms),
    terms,
    placed: (info) => {
      let changed = false;
      for (const term of own) if (term.placed(info)) changed = true;
      return changed;
    },
    explain: (nodes) => explainNodes(active, nodes, task),
    failedFilters: (info) => active.flatMap(({ filter, check }) => (check(info) ? [] : [filter])),
  };
}

function preparePreferences(task: Task, terms: readonly PreparedTerm[]): Pipeline['unmet'] {
  const { preferredConstraints = [] } = task.spec.placement;
  if (terms.length + preferredConstraints.length === 0) return null;
  const preferred = terms.filter(({ term }) => !term.required);
  const preferences = [
    ...preferred.map((term) => term.holds),
    ...constraintsOf(preferredConstraints).map(
      (constraint) => (info: NodeInfo) => constraint.holds(info.node),
    ),
  ];
  if (preferences.length === 0) return null;
  return (info) => {
    let unmet = 0;
    for (const isMet of preferences) if (!isMet(info)) unmet++;
    return unmet;
  };
}

type ActiveFilter = { readonly filter: Filter; readonly check: NodeCheck };

function explainNodes(active: readonly ActiveFilter[], nodes: Iterable<NodeInfo>, task: Task): string {
  const counts = active.map(() => 0);
  for (const info of nodes) {
    const failed = active.findIndex(({ check }) => !check(info));
    if (failed >= 0) counts[failed] = (counts[failed] ?? 0) + 1;
  }
  const reasons = active
    .map(({ filter }, index) => ({ filter, count: counts[index] ?? 0 }))
    .filter(({ count }) => count > 0)
    .toSorted((a, b) => b.count - a.count)
    .map(({ filter, count }) => filter.explain(count, task));
  return unschedulableText(reasons);
}
