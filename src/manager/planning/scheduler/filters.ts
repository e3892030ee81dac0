/**
 * The filters that a node must pass to receive a task.
 *
 * Filters run in the order of {@link filters}; an explanation counts each node under the first one it fails. The
 * filters that Docker Swarm also has keep its messages.
 */
import { nodeSupports, reportedLevel } from '../../../base/feature-level.ts';
import { type Constraint, constraintsHold, parseConstraints } from '../../../model/placement/constraint.ts';
import { engineRequirements, unmetRequirement } from '../../../model/placement/engine-requirements.ts';
import { clusterDigestsOf } from '../../../model/images/reference.ts';
import type { Task } from '../../../model/objects.ts';
import { platformMatches } from '../../../model/placement/platform.ts';
import { hasEngineRuntime, newerTaskSetting } from '../../../model/placement/worker-requirements.ts';
import { allMounts, earlySidecars, podContainers } from '../../../model/pod.ts';
import { isBound } from '../../../model/network/port-addresses.ts';
import { claimFits, isEmptyClaim, resourceClaim } from '../../../model/placement/resource-claims.ts';
import { localVolumes } from '../../../model/placement/local-volumes.ts';
import { anonymousPrefix } from '../../../model/stack/project.ts';
import type { FilterName } from '../../../model/status/codes.ts';
import { filterPhrases as phrases } from '../../../model/status/texts.ts';
import type { PreparedTerm } from './affinity.ts';
import type { PreparedLimit } from './limits.ts';
import { hostPortKeys, tasksOf, type NodeInfo } from './node-info.ts';
import { enforcementProblem } from '../../../model/network/policy-members.ts';
import { isRequired, type NetworkPolicy } from '../../../model/network/network-policy.ts';
import { unpublishedPorts } from '../../../model/routes/task-ports.ts';
import { requiredConstraints } from '../../../model/placement/requirements.ts';
import { barringTaint, matchesExclusive, type Taint, taintText } from '../../../model/placement/taints.ts';
import { type OverlayNeeds, overlayProblem } from './overlay.ts';
import { homeOfFiles, withCopiesMounted } from '../../../model/stack/file-copies.ts';
import { isHome } from '../../../model/volumes/directories.ts';
import type { NewerObject } from './affinity.ts';

/** Whether a node passes a filter, for the task that the check was prepared for. */
export type NodeCheck = (info: NodeInfo) => boolean;

/** What filters need to know of the cluster. */
export interface FilterInputs {
  /** The affinity terms that apply to the task. */
  readonly terms?: readonly PreparedTerm[];
  /** The nodes that its volumes restrict it to. */
  readonly holders?: ReadonlySet<NodeInfo> | undefined;
  /** Whether a paused or drained node takes it all the same. */
  readonly mayReturn?: NodeCheck;
  /** That of the task's service, as it is now. */
  readonly policy?: NetworkPolicy | undefined;
  /** @see SchedulingContext.newerObjectOf */
  readonly newerObject?: NewerObject | undefined;
  readonly overlay?: OverlayNeeds | undefined;
  /** The distinct taints of all nodes. */
  readonly taints?: readonly Taint[];
  readonly replicaLimits?: readonly PreparedLimit[];
  readonly spreadLimits?: readonly PreparedLimit[];
}

/** One placement requirement. */
export interface Filter {
  readonly name: FilterName;
  /** Returns the check for this task, or null if the filter does not apply to it. */
  prepare(task: Task, inputs?: FilterInputs): NodeCheck | null;
  /** Describes the rejection of `count` nodes (at least 1). */
  explain(count: number, task: Task, inputs?: FilterInputs): string;
  /** Describes the rejection of one node, where that depends on other nodes. */
  describe?(info: NodeInfo, task: Task, inputs: FilterInputs): string;
}

export function nodesText(count: number): string {
  return count === 1 ? '1 node' : `${count} nodes`;
}

const readyFilter: Filter = {
  name: 'ready',
  prepare:
    (_task, { mayReturn } = {}) =>
    (info) =>
      info.takesTasks || mayReturn?.(info) === true,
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
    if (podContainers(spec).length === 0) return null;
    const ability = earlySidecars(spec).length > 0 ? 'runsEarlySidecars' : 'runsPods';
    return (info) => info.node.description[ability] === true;
  },
  explain: (count) => `swarmd is ${phrases.pods} and sidecars on ${nodesText(count)}`,
};

/** An older worker would ignore `hostIps` and publish the port on every address. */
const hostIpFilter: Filter = {
  name: 'host-ips',
  prepare: ({ endpointPorts }) =>
    endpointPorts.some(isBound) ? ({ node }) => nodeSupports(node, 'hostIps') : null,
  explain: (count) => `swarmd is ${phrases['host-ips']} on ${nodesText(count)}`,
};

const tooOldFor = (name: string | undefined): string => `has a swarmd that is too old for ${name}`;

/** An older worker would stop the task with requests in flight. */
const routesFilter: Filter = {
  name: 'settings',
  prepare: ({ endpointSpec }) =>
    endpointSpec === undefined || unpublishedPorts(endpointSpec).length === 0
      ? null
      : ({ node }) => nodeSupports(node, 'routes'),
  explain: (count) => `a route ${phrases.settings} on ${nodesText(count)}`,
  describe: () => tooOldFor('a route'),
};

/** An older worker would ignore the setting. */
const settingsFilter: Filter = {
  name: 'settings',
  prepare: ({ spec, endpointPorts }) => {
    const setting = newerTaskSetting(spec, endpointPorts);
    return setting === undefined ? null : ({ node }) => reportedLevel(node) >= setting.level;
  },
  explain: (count, { spec, endpointPorts }) =>
    `${newerTaskSetting(spec, endpointPorts)?.name} ${phrases.settings} on ${nodesText(count)}`,
  describe: (_info, { spec, endpointPorts }) => tooOldFor(newerTaskSetting(spec, endpointPorts)?.name),
};

/** An older worker would miss the selector service's names, fail at the template, or build another network. */
const newerObjectFilter: Filter = {
  name: 'settings',
  prepare: (_task, { newerObject } = {}) =>
    newerObject === undefined ? null : ({ node }) => reportedLevel(node) >= newerObject.level,
  explain: (count, _task, { newerObject } = {}) =>
    `${newerObject?.name ?? 'a setting'} ${phrases.settings} on ${nodesText(count)}`,
  describe: (_info, _task, { newerObject }) => tooOldFor(newerObject?.name),
};

/** A task returns to its data all the same: it can run nowhere else, and its node's own clients still reach it. */
const overlayFilter: Filter = {
  name: 'overlay',
  prepare: (_task, { overlay, holders } = {}) => {
    if (overlay === undefined) return null;
    const needs = holders?.size === 1 ? { ...overlay, paths: [] } : overlay;
    return (info) => overlayProblem(needs, info) === null;
  },
  explain: (count) => `${phrases.overlay} on ${nodesText(count)}`,
  describe: (info, _task, { overlay }) => `${phrases.overlay}: ${overlay && overlayProblem(overlay, info)}`,
};

const policyFilter: Filter = {
  name: 'network-policy',
  prepare: (_task, { policy } = {}) =>
    isRequired(policy) ? ({ node }) => enforcementProblem(node.description) === null : null,
  explain: (count) => `${phrases['network-policy']} on ${nodesText(count)}`,
  describe: ({ node }) => `${phrases['network-policy']}: ${enforcementProblem(node.description)}`,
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
  prepare: ({ spec }) => (spec.shares === undefined ? null : ({ node }) => nodeSupports(node, 'sharing')),
  explain: (count) => `swarmd is ${phrases.sharing} on ${nodesText(count)}`,
};

/** An older worker would ask a registry for the image. */
const clusterImageFilter: Filter = {
  name: 'cluster-images',
  prepare: ({ spec }) =>
    clusterDigestsOf(spec).length > 0 ? ({ node }) => nodeSupports(node, 'clusterImages') : null,
  explain: (count) => `swarmd is ${phrases['cluster-images']} on ${nodesText(count)}`,
};

function engineCheck(spec: Task['spec']): ReturnType<Filter['prepare']> {
  const needs = engineRequirements(spec);
  if (needs.length === 0) return null;
  const fewer = engineRequirements(spec, true);
  return ({ node: { description } }) =>
    unmetRequirement(description.mountsSubpaths ? fewer : needs, description.engineVersion) === undefined;
}

const engineFilter: Filter = {
  name: 'engine',
  prepare(task) {
    const [own, home] = [engineCheck(task.spec), homeOfFiles(task.spec)];
    if (home === undefined) return own;
    const away = engineCheck(withCopiesMounted(task.spec, undefined));
    return (info) => (isHome(home, info.node) ? own : away)?.(info) ?? true;
  },
  explain(count, task) {
    const newest = engineRequirements(withCopiesMounted(task.spec, undefined)).toSorted(
      (a, b) => b.major - a.major,
    )[0];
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
    const mounts = allMounts(task.spec);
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
    const parsed = requiredConstraints(task.spec.placement);
    // Specs are validated on write. If a constraint is invalid anyway, match no node rather than all.
    if (!parsed.ok) return () => false;
    return parsed.value.length === 0 ? null : (info) => constraintsHold(parsed.value, info.node);
  },
  explain: (count) => `${phrases.constraints} on ${nodesText(count)}`,
};

const taintFilter: Filter = {
  name: 'taints',
  prepare({ spec: { placement } }, { taints = [] } = {}) {
    if (taints.length === 0) return null;
    const { tolerations } = placement;
    const isExclusive = matchesExclusive(taints, tolerations);
    if (!isExclusive && barringTaint(taints, tolerations) === undefined) return null;
    return ({ node: { spec } }) =>
      barringTaint(spec.taints, tolerations) === undefined &&
      (!isExclusive || matchesExclusive(spec.taints, tolerations));
  },
  explain: (count) => `${nodesText(count)} ${phrases.taints}`,
  describe({ node }, { spec }) {
    const taint = barringTaint(node.spec.taints, spec.placement.tolerations);
    return taint === undefined
      ? 'lacks the taint of an exclusive toleration'
      : `has the taint ${taintText(taint)}`;
  },
};

function limitFilter(name: FilterName, list: 'replicaLimits' | 'spreadLimits'): Filter {
  return {
    name,
    prepare: (_task, { [list]: limits = [] } = {}) =>
      limits.length === 0 ? null : (info) => limits.every((limit) => limit.holds(info)),
    explain: (count) => `${phrases[name]} on ${nodesText(count)}`,
    describe: (info, _task, { [list]: limits = [] }) =>
      limits.flatMap((limit) => (limit.holds(info) ? [] : limit.describe(info))).join('; '),
  };
}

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
  prepare(_task, { terms = [] } = {}) {
    const required = terms.filter(({ term }) => term.required);
    return required.length === 0 ? null : (info) => required.every((term) => term.holds(info));
  },
  explain: (count) => `${phrases.affinity} on ${nodesText(count)}`,
};

/** Keeps a task on the nodes that hold the data of its local volumes (volumes/binding.ts). */
const volumeFilter: Filter = {
  name: 'volumes',
  prepare: (_task, { holders } = {}) => (holders === undefined ? null : (info) => holders.has(info)),
  explain(count, task) {
    return `${phrases.volumes} ${volumeNames(task)} on ${nodesText(count)}`;
  },
};

/** A task without named volumes can be bound only by anonymous ones. */
export function volumeNames(task: Task): string {
  return (
    localVolumes(task)
      .map(({ name }) => name)
      .join(', ') || `${anonymousPrefix(task)}-*`
  );
}

/** Every filter, in the order nodes are checked. */
export const filters: readonly Filter[] = [
  readyFilter,
  runtimeFilter,
  podFilter,
  hostIpFilter,
  clusterImageFilter,
  settingsFilter,
  routesFilter,
  newerObjectFilter,
  policyFilter,
  overlayFilter,
  sharingFilter,
  engineFilter,
  engineRuntimeFilter,
  resourceFilter,
  pluginFilter,
  constraintFilter,
  taintFilter,
  platformFilter,
  hostPortFilter,
  maxReplicasFilter,
  limitFilter('replica-limit', 'replicaLimits'),
  limitFilter('spread-limit', 'spreadLimits'),
  affinityFilter,
  volumeFilter,
];

/** Filters that reject only nodes of an older version. They take a quarter of a small service's placement. */
const levelFilters = [
  hostIpFilter,
  clusterImageFilter,
  settingsFilter,
  routesFilter,
  newerObjectFilter,
  sharingFilter,
];

/** The filters of a cluster without older nodes. */
export const currentFilters: readonly Filter[] = filters.filter((one) => !levelFilters.includes(one));

/** Filters that read only a node's class. */
const ofClass = [
  taintFilter,
  runtimeFilter,
  podFilter,
  engineFilter,
  engineRuntimeFilter,
  pluginFilter,
  platformFilter,
];

/** Filters whose result is the same for all nodes of a class, except those that an affinity term singles out. */
export const classFilters: ReadonlySet<Filter> = new Set([...ofClass, affinityFilter]);

/** Filters whose result for a node stays the same, whatever tasks are placed. */
export const steadyFilters: ReadonlySet<Filter> = new Set([...levelFilters, ...ofClass, constraintFilter]);

/** Filters that decide which nodes a spread limit waits for: those that could run the task if they had room. */
export const eligibilityFilters: readonly Filter[] = [
  readyFilter,
  runtimeFilter,
  overlayFilter,
  constraintFilter,
  taintFilter,
  platformFilter,
];

/** Parses constraints; empty if any is invalid. */
export function constraintsOf(texts: readonly string[]): readonly Constraint[] {
  if (texts.length === 0) return [];
  const parsed = parseConstraints(texts);
  return parsed.ok ? parsed.value : [];
}
