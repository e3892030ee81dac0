/**
 * Automatic image updates: a service follows the digest of its image's tag.
 * Invariant: a digest that was rolled back is recorded in the same write as the rollback, so no leader tries it again.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { withoutDigest } from '../image-reference.ts';
import type { Service } from '../objects.ts';
import { mapContainers } from '../pod.ts';
import type { Placement, ServiceSpec } from '../spec.ts';

/** The default interval. Some registries count each lookup against a limit of pulls. */
export const AUTO_UPDATE_INTERVAL_MS = 900_000;
/** The range of the intervals at which the leader polls a registry or a repository. */
export const POLL_INTERVAL_MS_MIN = 1_000;
export const POLL_INTERVAL_MS_MAX = 7 * 24 * 3_600_000;

/** Rolled-back digests that a service remembers. */
export const REJECTED_DIGESTS_MAX = 10;

/** An image with its digest, and the platforms that it runs on. */
export interface PinnedImage {
  readonly image: string;
  readonly platforms: Placement['platforms'];
}

/** The digest of a reference; '' if it has none. */
export function pinnedDigestOf(image: string): string {
  return image.slice(withoutDigest(image).length + 1);
}

/** The first 12 hexadecimal digits of a digest. */
export function shortDigest(digest: string): string {
  return digest.replace(/^.*:/, '').slice(0, 12);
}

export function pinnedImageOf({ task }: ServiceSpec): PinnedImage {
  return { image: task.container.image, platforms: task.placement.platforms };
}

/** The spec with this image in every container that has its tag, so that a pod never mixes two versions of it. */
export function withPinnedImage(spec: ServiceSpec, { image, platforms }: PinnedImage): ServiceSpec {
  const task = mapContainers(spec.task, (one) =>
    withoutDigest(one.image) === withoutDigest(image) ? { ...one, image } : one,
  );
  return { ...spec, task: { ...task, placement: { ...task.placement, platforms } } };
}

/** The spec without what automatic updates change, for comparisons that must not see them. */
export function withoutAutoUpdates(spec: ServiceSpec): ServiceSpec {
  if (spec.autoUpdate === undefined) return spec;
  return withPinnedImage(spec, { image: withoutDigest(spec.task.container.image), platforms: [] });
}

/**
 * The spec to deploy over `current`. If the digest is all that would change in the tasks, a deployment neither unpins
 * the image nor returns to a digest that was rolled back. With other changes it may: they may be the fix.
 */
export function keepAutoUpdatedImage(spec: ServiceSpec, current: Service): ServiceSpec {
  const running = pinnedImageOf(current.spec);
  const { image } = spec.task.container;
  if (spec.autoUpdate === undefined || withoutDigest(image) !== withoutDigest(running.image)) return spec;
  const kept = withPinnedImage(spec, running);
  const isRejected = current.autoUpdateStatus?.rejected.includes(pinnedDigestOf(image)) === true;
  if (pinnedDigestOf(image) !== '')
    return isRejected && deepEqual(kept.task, current.spec.task) ? kept : spec;
  // Without a digest, any platforms are the user's own.
  const { platforms } = spec.task.placement;
  return platforms.length === 0 ? kept : withPinnedImage(spec, { ...running, platforms });
}

/** `after`, the result of rolling back `before`, with a record of the digest that it left. */
export function withRejectedDigest(before: Service, after: Service): Service {
  const left = before.spec.task.container.image;
  const restored = after.spec.task.container.image;
  if (after.spec.autoUpdate === undefined || pinnedDigestOf(left) === '' || left === restored) return after;
  const earlier = (after.autoUpdateStatus?.rejected ?? []).filter(
    (digest) => digest !== pinnedDigestOf(left) && digest !== pinnedDigestOf(restored),
  );
  const rejected = [...earlier, pinnedDigestOf(left)].slice(-REJECTED_DIGESTS_MAX);
  return { ...after, autoUpdateStatus: { problem: '', ...after.autoUpdateStatus, rejected } };
}
