/** Decides who asks a registry about a tag, and what its answer means for a service. */
import { nodeSupports } from '../../../../base/feature-level.ts';
import { ok, refuse, type Result } from '../../../../base/result.ts';
import {
  pinnedDigestOf,
  type PinnedImage,
  shortDigest,
  withPinnedImage,
} from '../../../../model/follow/auto-update.ts';
import type { NodeId, ServiceId } from '../../../../model/ids.ts';
import { registryOf, withoutDigest } from '../../../../model/image-reference.ts';
import { clusterReference, shownName } from '../../../../model/images/reference.ts';
import { nextPlatforms } from '../../../../model/images/resolve.ts';
import { type ClusterNode, type Service, STACK_LABEL } from '../../../../model/objects.ts';
import { platformMatches } from '../../../../model/placement/platform.ts';
import { isUpdating } from '../../../../model/status/service-status.ts';
import { isJob } from '../../../../model/workload/service-mode.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import { runsOnce } from '../../../state/dependency-index.ts';
import type { StateView } from '../../../state/view.ts';

/**
 * The nodes that may ask a registry, best first: managers, then nodes that run one of `services`, then the others.
 * Credentials go only to the first two kinds, which have them already.
 */
export function lookupNodes(
  view: StateView,
  services: readonly ServiceId[],
  hasCredentials: boolean,
): NodeId[] {
  const hosts = new Set(
    services.flatMap((id) =>
      [...view.tasksOfService(id)]
        .filter((task) => task.desiredState === 'running')
        .map((task) => task.nodeId),
    ),
  );
  const rank = (node: ClusterNode): number => (node.manager !== undefined ? 0 : hosts.has(node.id) ? 1 : 2);
  return [...view.all('node')]
    .filter((node) => node.description.engineVersion !== '' && nodeSupports(node, 'imageLookups'))
    .filter((node) => !hasCredentials || rank(node) < 2)
    .sort((a, b) => rank(a) - rank(b) || (a.id < b.id ? -1 : 1))
    .map(({ id }) => id);
}

/** The image that was last pushed to the cluster under the name in `reference`. No registry knows such a name. */
export function pushedImage(view: StateView, reference: string): Result<PinnedImage> {
  if (pinnedDigestOf(reference) !== '') return ok({ image: reference, platforms: [] });
  for (const { id, names, platform } of view.all('image')) {
    const image = names
      .map((name) => clusterReference(name, id))
      .find((one) => withoutDigest(one) === reference);
    if (image !== undefined) return ok({ image, platforms: [platform] });
  }
  return refuse(`no image named ${shownName(reference)} was pushed to the cluster`);
}

/** The credentials that are stored with the service for the registry of `image`. */
export function storedAuth(view: StateView, service: ServiceId, image: string): string | null {
  const { auths = {} } = view.get('credential', service) ?? {};
  return Object.hasOwn(auths, registryOf(image)) ? (auths[registryOf(image)] ?? null) : null;
}

export type AutoUpdateStep =
  | { readonly kind: 'update'; readonly spec: ServiceSpec }
  /** `problem` is empty if the service is up to date. */
  | { readonly kind: 'stay'; readonly problem: string };

/** Whether another update now would make an unproven version the target of a rollback, or interrupt a migration. */
function isChanging(view: StateView, service: Service): boolean {
  const { id, spec, updateStatus } = service;
  if (isUpdating(updateStatus)) return true;
  if (view.get('stack', spec.labels[STACK_LABEL] ?? '')?.atomic?.state === 'watching') return true;
  const completes = spec.schedule === undefined && (isJob(spec) || runsOnce(view, service));
  return completes && [...view.tasksOfService(id)].some(({ status }) => status.state === 'running');
}

/** The names of the services of one lookup that must wait, because one that they depend on gets its result later. */
export function waitingDependants(
  view: StateView,
  services: readonly Service[],
  found: Result<PinnedImage>,
): ReadonlySet<string> {
  if (!found.ok) return new Set();
  const dependants = new Map<string, string[]>();
  for (const { spec } of services)
    for (const { service } of spec.dependsOn ?? []) dependants.getOrInsert(service, []).push(spec.name);
  const isBehind = (service: Service): boolean =>
    pinnedDigestOf(service.spec.task.container.image) !== pinnedDigestOf(found.value.image) &&
    isChanging(view, service);
  const waiting = new Set(services.filter(isBehind).flatMap(({ spec }) => dependants.get(spec.name) ?? []));
  for (const name of waiting) for (const next of dependants.get(name) ?? []) waiting.add(next);
  return waiting;
}

/**
 * What to do with a service, given the lookup of its tag.
 * @param waiting see {@link waitingDependants}.
 */
export function decideAutoUpdate(
  view: StateView,
  service: Service,
  found: Result<PinnedImage>,
  waiting: ReadonlySet<string> = new Set(),
): AutoUpdateStep {
  const stay = (problem: string): AutoUpdateStep => ({ kind: 'stay', problem });
  if (!found.ok) return stay(`the lookup of its tag failed: ${found.reason}`);
  const { spec, autoUpdateStatus } = service;
  const digest = pinnedDigestOf(found.value.image);
  if (digest === pinnedDigestOf(spec.task.container.image)) return stay('');
  if (autoUpdateStatus?.rejected.includes(digest) === true)
    return stay(`its tag is at ${shortDigest(digest)}, which was rolled back`);
  if (isChanging(view, service) || waiting.has(spec.name))
    return stay(`${shortDigest(digest)} waits for the update in progress`);
  const platforms = narrowed(spec.task.placement.platforms, nextPlatforms(found.value.platforms, spec));
  if (platforms === null) return stay(`${shortDigest(digest)} has no image for the service's platforms`);
  return { kind: 'update', spec: withPinnedImage(spec, { ...found.value, platforms }) };
}

/** The platforms that both lists allow, because the user may have chosen the service's; an empty list allows any. Null if there are none. */
function narrowed(
  current: PinnedImage['platforms'],
  offered: PinnedImage['platforms'],
): PinnedImage['platforms'] | null {
  if (current.length === 0 || offered.length === 0) return current.length === 0 ? offered : current;
  const common = current.filter((one) => offered.some((other) => platformMatches(one, other)));
  return common.length === 0 ? null : common;
}
