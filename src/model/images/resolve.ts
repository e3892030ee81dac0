/** Resolves the names of pushed images to exact references. */
import { imageReferenceProblem } from '../image-reference.ts';
import { containersOf, mapContainers } from '../pod.ts';
import type { Placement, ServiceSpec, TaskSpec } from '../spec.ts';
import type { ClusterImage } from './objects.ts';
import { clusterDigest, clusterReference, imageName } from './reference.ts';

/** What resolving needs to know of an image. */
export type NamedImage = Pick<ClusterImage, 'id' | 'names' | 'platform'>;

/** The images of the services' containers. */
export function imagesOfServices(services: readonly ServiceSpec[]): string[] {
  return [...new Set(services.flatMap(({ task }) => containersOf(task).map(({ image }) => image)))];
}

/** The sources of the task's image mounts. */
export function mountedImages(task: TaskSpec): string[] {
  return containersOf(task).flatMap(({ mounts }) =>
    mounts.flatMap(({ type, source = '' }) => (type === 'image' ? source : [])),
  );
}

/** Gives image mounts their exact references. A name that the service is `deployed` with stays as it is. */
export function withExactMounts(
  spec: ServiceSpec,
  images: readonly NamedImage[],
  deployed?: ServiceSpec,
): ServiceSpec {
  const kept = deployed === undefined ? [] : mountedImages(deployed.task);
  const task = mapContainers(spec.task, (container) => ({
    ...container,
    mounts: container.mounts.map((mount) => {
      const { type, source = '' } = mount;
      const found = type === 'image' && !kept.includes(source) ? exactImage(images, source) : null;
      return found === null ? mount : { ...mount, source: found.image };
    }),
  }));
  return { ...spec, task };
}

/** A reference with a digest is no name. */
function isName(image: string): boolean {
  return !image.includes('@') && imageReferenceProblem(image) === null;
}

/** The image that has this name. */
export function imageNamed<T extends NamedImage>(images: Iterable<T>, image: string): T | undefined {
  if (!isName(image)) return undefined;
  const name = imageName(image);
  for (const one of images) if (one.names.includes(name)) return one;
  return undefined;
}

/** The exact reference and the platform for a name or a cluster reference; null for an image of a registry. */
export function exactImage(
  images: readonly NamedImage[],
  image: string,
): { readonly image: string; readonly platforms: readonly ClusterImage['platform'][] } | null {
  const digest = clusterDigest(image);
  if (digest !== null)
    return { image, platforms: images.flatMap(({ id, platform }) => (id === digest ? [platform] : [])) };
  const found = imageNamed(images, image);
  return found === undefined
    ? null
    : { image: clusterReference(image, found.id), platforms: [found.platform] };
}

/** The service that a new spec replaces. */
export interface RunningService {
  readonly spec: ServiceSpec;
  /** Whether a name means the build that the service runs, even if a later push has taken the name. */
  readonly keepsBuilds: boolean;
}

/**
 * Decides which build each container runs. The first case that applies wins:
 * 1. An image that the running service has, spelled the same, stays as it is. So scaling a service that
 *    pulls `app:1` from a registry does not move it to an `app:1` that was pushed since.
 * 2. With `keepsBuilds`, a name means the build that the service runs under that name, while it is stored.
 * 3. A name means the pushed image that has the name now.
 *
 * In cases 2 and 3 the container gets the exact reference, and a service without platforms gets the image's.
 */
export function withExactImages(
  spec: ServiceSpec,
  images: readonly NamedImage[],
  running?: RunningService,
): ServiceSpec {
  const references = running === undefined ? [] : imagesOfServices([running.spec]);
  let { platforms } = spec.task.placement;
  const task = mapContainers(spec.task, (container) => {
    if (references.includes(container.image)) return container;
    const kept = running?.keepsBuilds === true ? buildNamed(container.image, references, images) : undefined;
    const found = exactImage(images, kept ?? container.image);
    if (found === null) return container;
    if (platforms.length === 0) platforms = found.platforms;
    return { ...container, image: found.image };
  });
  return { ...spec, task: { ...task, placement: { ...task.placement, platforms } } };
}

/** The one of `references` that is a stored build and was pushed as `image`. */
function buildNamed(
  image: string,
  references: readonly string[],
  images: readonly NamedImage[],
): string | undefined {
  if (!isName(image)) return undefined;
  return references.find((reference) => {
    const digest = clusterDigest(reference);
    if (digest === null || clusterReference(image, digest) !== reference) return false;
    return images.some(({ id }) => id === digest);
  });
}

/**
 * The platforms of a service that gets an image for `found`. A service that runs a pinned image without a platform may
 * use an emulator that no node can see. Only its node can tell, and checks each new image (ADR 176).
 */
export function nextPlatforms(
  found: Placement['platforms'],
  before: ServiceSpec | undefined,
): Placement['platforms'] {
  if (found.length !== 1 || before?.task.placement.platforms.length !== 0) return found;
  const { image } = before.task.container;
  return image.includes('@') && clusterDigest(image) === null ? [] : found;
}
