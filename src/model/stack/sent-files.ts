/** What the cluster knows of the files that a remote `up` has sent (ADR 100). */
import { deepEqual } from '../../base/deep-equal.ts';
import { type Secret, type Service, STACK_LABEL, type Task } from '../objects.ts';
import { containersOf } from '../pod.ts';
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
/** Of all earlier revisions of a stack. Any two fit. */
export const SENT_HISTORY_BYTES_MAX = 2 * SENT_PACKED_BYTES_MAX;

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

/** A deployment that keeps a service's containers adds no blank volume, whose files some later task would delete. */
export function withoutLateDeletions(spec: ServiceSpec, deployed: ServiceSpec): ServiceSpec {
  const { [BLANK_LABEL]: blank, ...labels } = spec.labels;
  if (blank === undefined || !deepEqual(containersOf(spec.task), containersOf(deployed.task))) return spec;
  const kept = blankVolumes(spec).filter((volume) => blankVolumes(deployed).includes(volume));
  return { ...spec, labels: kept.length === 0 ? labels : { ...labels, [BLANK_LABEL]: kept.join() } };
}

/** `sharedBundles`, and '' for each blank volume. */
export function sentVersions(spec: Pick<ServiceSpec, 'labels' | 'task'>): Map<string, string> {
  return new Map([...blankVolumes(spec).map((volume) => [volume, ''] as const), ...sharedBundles(spec.task)]);
}

/** The services whose running tasks may see the files of a deployment that was undone. `tasks` has the oldest first. */
export function onUndoneFiles(services: readonly Service[], tasks: readonly Task[]): Set<string> {
  const uses = tasks
    .filter(({ status }) => status.container !== undefined)
    .flatMap((task) =>
      Array.from(sentVersions({ ...task.serviceAnnotations, task: task.spec }), ([volume, bundle]) => ({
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
