/** What the cluster knows of the files that a remote `up` has sent (ADR 100). */
import { deepEqual } from '../../base/deep-equal.ts';
import { type Secret, type Service, STACK_LABEL, type Task } from '../objects.ts';
import { allMounts, containersOf, mapContainers } from '../pod.ts';
import type { ServiceSpec, TaskSpec } from '../spec.ts';
import { isTaskVolume } from '../volumes/mounts.ts';
import { bundleOf, SENT_PACKED_BYTES_MAX } from './bundle.ts';

/** On the secrets that hold them. */
export const SENT_LABEL = 'swarmd.sent';
/**
 * On a service: the volumes that began empty and have no committed files in this version, with commas between them.
 * It acts as an empty bundle, so a rollback removes the first committed file. Unlike a bundle, it restarts no task.
 */
export const BLANK_LABEL = 'swarmd.blank-volumes';
/**
 * On a service: the volumes that began empty and keep what commits put there, as after a laptop's `up`.
 * It tells such a version from a version of 0.3.0, which had no committed files.
 */
export const INHERITED_LABEL = 'swarmd.inherited-volumes';
/** Of all earlier revisions of a stack. Any two fit. */
export const SENT_HISTORY_BYTES_MAX = 2 * SENT_PACKED_BYTES_MAX;

/** Stands for the file's name in the secrets that copy a read-only bind to other nodes. */
export const COPY_HINT = 'copy';

/** For display: `nginx.conf` of the secret `shop_0123456789ab-nginx.conf.v2`; null if the name has another form. */
export function sentFileHint(secretName: string): string | null {
  return /_[0-9a-f]{12}-(.+?)(?:\.v\d+)?$/.exec(secretName)?.[1] ?? null;
}

export function isSentTo(stack: string, { labels }: Secret['spec']): boolean {
  return labels[STACK_LABEL] === stack && Object.hasOwn(labels, SENT_LABEL);
}

/** The shared volumes that change when a task is created, each with a text that identifies its bundle. */
export function sharedBundles(spec: TaskSpec, key: 'id' | 'name' = 'id'): Map<string, string> {
  const bundles = new Map<string, string>();
  for (const { secrets, mounts } of containersOf(spec))
    for (const [volume, parts] of Map.groupBy(secrets, bundleOf))
      if (volume !== null && mounts.some((one) => one.source === volume && !isTaskVolume(one)))
        bundles.set(volume, parts.map((part) => part[key]).join());
  return bundles;
}

export function blankVolumes({ labels }: Pick<ServiceSpec, 'labels'>): string[] {
  return labels[BLANK_LABEL]?.split(',') ?? [];
}

export function inheritedVolumes({ labels }: Pick<ServiceSpec, 'labels'>): string[] {
  return labels[INHERITED_LABEL]?.split(',') ?? [];
}

/** Adds volumes to one of the two labels. */
export function withVolumes(spec: ServiceSpec, label: string, volumes: readonly string[]): ServiceSpec {
  if (volumes.length === 0) return spec;
  const all = new Set([...(spec.labels[label]?.split(',') ?? []), ...volumes]);
  return { ...spec, labels: { ...spec.labels, [label]: [...all].sort().join() } };
}

/** The service without the files that it would put into a volume of `others`, or remove from it. */
export function withoutSharedFiles(spec: ServiceSpec, others: readonly ServiceSpec[]): ServiceSpec {
  const mounts = others.flatMap(({ task }) => allMounts(task));
  const isShared = (volume: string | null): boolean =>
    mounts.some((one) => one.source === volume && !isTaskVolume(one));
  const task = mapContainers(spec.task, (container) => ({
    ...container,
    secrets: container.secrets.filter((one) => !isShared(bundleOf(one))),
  }));
  const { [BLANK_LABEL]: _blank, ...labels } = spec.labels;
  const blank = blankVolumes(spec).filter((volume) => !isShared(volume));
  return withVolumes({ ...spec, labels, task }, BLANK_LABEL, blank);
}

/** A deployment that keeps a service's containers adds no blank volume, whose files some later task would delete. */
export function withoutLateDeletions(spec: ServiceSpec, deployed: ServiceSpec): ServiceSpec {
  const { [BLANK_LABEL]: blank, ...labels } = spec.labels;
  if (blank === undefined || !deepEqual(containersOf(spec.task), containersOf(deployed.task))) return spec;
  const kept = blankVolumes(spec).filter((volume) => blankVolumes(deployed).includes(volume));
  const next = { ...spec, labels: kept.length === 0 ? labels : { ...labels, [BLANK_LABEL]: kept.join() } };
  return withVolumes(next, INHERITED_LABEL, inheritedVolumes(deployed));
}

/** `sharedBundles`, and '' for each blank volume. */
export function sentVersions(spec: Pick<ServiceSpec, 'labels' | 'task'>): Map<string, string> {
  return new Map([...blankVolumes(spec).map((volume) => [volume, ''] as const), ...sharedBundles(spec.task)]);
}

/** The services whose running tasks may see the files of a deployment that was undone. `tasks` has the oldest first. */
export function onUndoneFiles(services: readonly Service[], tasks: readonly Task[]): Set<string> {
  const blank = new Map(services.map(({ id, spec }) => [id, blankVolumes(spec)]));
  // A task of 0.3.0 lacks the label that the rollback gave its service.
  const versionsOf = ({ serviceId, serviceAnnotations, spec }: Task): Map<string, string> =>
    new Map([
      ...(blank.get(serviceId) ?? []).map((volume) => [volume, ''] as const),
      ...sentVersions({ ...serviceAnnotations, task: spec }),
    ]);
  const uses = tasks
    .filter(({ status }) => status.container !== undefined)
    .flatMap((task) =>
      Array.from(versionsOf(task), ([volume, bundle]) => ({
        task,
        volume,
        bundle,
      })),
    );
  const latest = new Map(uses.map((use) => [`${use.task.nodeId}/${use.volume}`, use]));
  const affected = uses.filter((use) => {
    if (use.task.status.state !== 'running' || use.task.desiredState !== 'running') return false;
    const { task, volume, bundle } = latest.get(`${use.task.nodeId}/${use.volume}`) ?? use;
    const users = services.filter(({ spec }) => sentVersions(spec).get(volume) === bundle);
    if (users.length === 0) return bundle !== use.bundle;
    // The task has outlived other files, and whichever task unpacked them may be deleted by now.
    return users.some(
      ({ id, spec, previousSpec = spec, previousSpecVersion = 0, dependencyStatus }) =>
        id === task.serviceId &&
        task.specVersion < previousSpecVersion &&
        dependencyStatus?.withdrawnVersion !== previousSpecVersion &&
        (sentVersions(previousSpec).get(volume) ?? bundle) !== bundle,
    );
  });
  return new Set(affected.map(({ task }) => task.serviceAnnotations.name));
}
