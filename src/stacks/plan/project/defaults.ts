/**
 * The defaults that only a project's new services get: start-first updates, and one node for data (ADR 143).
 * Invariant: the spec of a service that was deployed without them does not change.
 */
import { asksForNodes, replicasOf } from '../../../model/placement/spreading.ts';
import { supports } from '../../../base/feature-level.ts';
import type { ClusterNode } from '../../../model/objects.ts';
import { hostPaths } from '../../../model/placement/host-paths.ts';
import { providerNames } from '../../../model/placement/sharing.ts';
import { containersOf } from '../../../model/pod.ts';
import { hasRoutes } from '../../../model/routes/task-ports.ts';
import type { Mount, ServiceSpec } from '../../../model/spec.ts';
import { HOME_LABEL, PIN, pinsOf } from '../../../model/stack/project.ts';
import { sharedBundles } from '../../../model/stack/sent-files.ts';
import { classifyMount } from '../../../model/volumes/mounts.ts';
import { overlapObstacle } from '../../../model/workload/exclusivity.ts';
import { SAFE_UPDATE_LABEL, updatesSafely, PAUSE_LABEL } from '../../../model/workload/safe-update.ts';
import { policyFor } from '../../../model/workload/update-policy.ts';
import { copiesIn } from './local-images.ts';
import { type Member, memberOf, type ProjectFacts } from './members.ts';
import { takes } from './stay-with-data.ts';
import { usesHostNetwork } from './ties.ts';

/** @param services as `stayWithData` has placed them. */
export function withNewDefaults(
  services: readonly ServiceSpec[],
  facts: ProjectFacts,
  level: number,
): ServiceSpec[] {
  if (!supports(level, 'safeUpdates')) return services.map(withoutSafeUpdate);
  const deployed = new Map(facts.deployed.map(({ spec }) => [spec.name, spec]));
  const providers = new Set(
    [...services, ...(facts.inactive ?? [])].flatMap(({ task }) => providerNames(task)),
  );
  const withData = services.filter((spec) => hasData(facts, spec) && !asksForNodes(spec));
  const home = commonNode(facts, withData);
  return services.map((spec) => {
    const before = deployed.get(spec.name);
    const placed = withData.includes(spec) ? withPreference(spec, before, home) : spec;
    return withOrder(placed, before, providers.has(spec.name));
  });
}

function withoutSafeUpdate(spec: ServiceSpec): ServiceSpec {
  const { [SAFE_UPDATE_LABEL]: _label, [PAUSE_LABEL]: _pause, ...labels } = spec.labels;
  return { ...spec, labels };
}

/** The label stays as `false` while something is in the way, so that the service still counts as new later. */
function withOrder(spec: ServiceSpec, before: ServiceSpec | undefined, isProvider: boolean): ServiceSpec {
  const asked = spec.labels[SAFE_UPDATE_LABEL];
  if (asked === undefined) return spec;
  const isNew = before === undefined || !hasRoutes(before) || SAFE_UPDATE_LABEL in before.labels;
  if (!isNew && !updatesSafely(spec)) return withoutSafeUpdate(spec);
  const isSafe = asked !== 'false' && !isProvider && !hasOwnStrategy(spec) && !hasExclusiveUse(spec);
  const labelled = { ...spec, labels: { ...spec.labels, [SAFE_UPDATE_LABEL]: String(isSafe) } };
  if (!isSafe) return labelled;
  const order = 'start-first';
  return { ...labelled, update: { ...spec.update, order }, rollback: { ...spec.rollback, order } };
}

/** `parallelism: 0` is how a file asks that two versions never run together. */
function hasOwnStrategy(spec: ServiceSpec): boolean {
  const { pacing, parallelism } = policyFor(spec, 'update');
  return pacing !== 'parallelism' || parallelism === 0 || spec.canary !== undefined;
}

/** Whether two tasks of one replica could get in each other's way. The managers see to an image's volumes. */
function hasExclusiveUse(spec: ServiceSpec): boolean {
  const { task, endpoint } = spec;
  return (
    overlapObstacle(spec) !== null ||
    usesHostNetwork(spec) ||
    endpoint.ports.some(({ publishMode, publishedPort }) => publishMode === 'host' && publishedPort !== 0) ||
    providerNames(task).length + sharedBundles(task).size > 0 ||
    hostPaths(spec).some(({ path }) => /^\/dev(\/|$)|\.sock$/.test(path)) ||
    Object.keys(task.resources.reservations?.generic ?? {}).length > 0 ||
    containersOf(task).some(
      ({ mounts, devices = [], deviceRequests = [], privileged }) =>
        mounts.some(storesData) || devices.length + deviceRequests.length > 0 || privileged === true,
    )
  );
}

function storesData(mount: Mount): boolean {
  const { isWritten, lifetime, locality } = classifyMount(mount);
  return isWritten && lifetime !== 'task' && locality !== 'none';
}

/** Whether the service stores data on its node, or is tied to one anyway. */
function hasData({ inventory }: ProjectFacts, spec: ServiceSpec): boolean {
  return (
    pinsOf(spec).length > 0 ||
    containersOf(spec.task).some(
      ({ image, mounts }) =>
        mounts.some((one) => storesData(one) && classifyMount(one).locality === 'node') ||
        copiesIn(inventory).some(({ name, hasVolumes }) => name === image && hasVolumes === true),
    )
  );
}

/** The node that suits the most of the services; this node among equals. Undefined if there is no choice. */
function commonNode(facts: ProjectFacts, services: readonly ServiceSpec[]): string | undefined {
  if (services.length < 2 || facts.nodes.length < 2) return undefined;
  const members = services.map((spec) => memberOf(facts, spec));
  const suits = (node: ClusterNode, { spec, needs, current }: Member): boolean =>
    takes(node, spec) &&
    needs.every(({ nodeIds }) => nodeIds.includes(node.id)) &&
    (current.length === 0 || current.includes(node.id));
  return facts.nodes
    .map((node) => ({ id: node.id, count: members.filter((one) => suits(node, one)).length }))
    .toSorted((a, b) => b.count - a.count || Number(b.id === facts.here) - Number(a.id === facts.here))[0]
    ?.id;
}

/** A deployed service keeps the default that it got: from its first start, its volumes decide. */
function withPreference(
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
  home: string | undefined,
): ServiceSpec {
  const { placement } = spec.task;
  const { preferredConstraints: own = [], affinities = [], preferences, strategy } = placement;
  const isPlaced = own.length + affinities.length + preferences.length + pinsOf(spec).length > 0;
  if (isPlaced || strategy !== undefined || replicasOf(spec) > 1) return spec;
  const nodeId = before === undefined ? home : before.labels[HOME_LABEL];
  if (nodeId === undefined) return spec;
  return {
    ...spec,
    labels: { ...spec.labels, [HOME_LABEL]: nodeId },
    task: { ...spec.task, placement: { ...placement, preferredConstraints: [PIN + nodeId] } },
  };
}
